"""Backups of the root after random changes: each restored subtree equals its original.

    stored_random.py GABION SEED ROUNDS MOUNT FOLDER
"""
import os
import subprocess
import sys

from random_tree import change_many, rng

GABION, SEED, ROUNDS, MOUNT, FOLDER = sys.argv[1:]
STORE = f"{FOLDER}/random"


def output(*command):
    return subprocess.check_output(command, timeout=240)


def check(name, copy, *options):
    output(GABION, "receive", copy, "--from", STORE, "--snapshot", name, "--path", "/tree",
           *options)
    changes = output("rsync", "-aHAXcni", "--modify-window=-1", "--delete",
                     f"{MOUNT}/.snapshots/{name}/tree/", copy)
    assert not changes, (copy, changes)


rng.seed(SEED)
names = [f"random{number}" for number in range(int(ROUNDS))]
for directory in "tree", "outside":
    os.mkdir(f"{MOUNT}/{directory}")
for name in names:
    change_many(MOUNT, 40)
    output(GABION, "snapshot", "create", MOUNT, name)
    output(GABION, "send", f"{MOUNT}@{name}", "--to", STORE)
    check(name, f"{FOLDER}/{name}", "--local")
output(GABION, "verify", STORE)
for name in names[::-3]:
    check(name, f"{MOUNT}/{name}")
