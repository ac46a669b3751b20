"""Random changes of a tree: each diff equals that of two walks, and applying it gives the
snapshot, forwards and backwards, also after it was killed in the middle.

usage: snapshot_restore.py GABION MOUNT SEED ROUNDS
"""
import json
import os
import subprocess
import sys

from random_tree import change_many, differences, paths, rng, walk

GABION, MOUNT = sys.argv[1:3]
ROOT, OUTSIDE = f"{MOUNT}/tree", f"{MOUNT}/outside"
rng.seed(int(sys.argv[3]))


def snapshot(*words):
    return json.loads(subprocess.check_output([GABION, "snapshot", *words, "--json"]))


def check_diff(trees, old, new):
    def only_in(a, b):
        entries = {entry[:3] for entry in b.values()}
        return sorted(path for path, entry in a.items() if entry[:3] not in entries)

    def listed(kind, key="path"):
        return [line[key] for line in lines if line["change"] == kind]

    a, b = trees[old], trees[new]
    lines = snapshot("diff", f"{ROOT}@{old}", f"{ROOT}@{new}")["changes"]
    assert sorted(listed("removed") + listed("renamed", "old_path")) == only_in(a, b), lines
    assert sorted(listed("added") + listed("renamed")) == only_in(b, a), lines
    assert [a[path].ino for path in listed("renamed", "old_path")] == \
        [b[path].ino for path in listed("renamed")]
    assert not {a[path].ino for path in listed("removed")} & \
        {b[path].ino for path in listed("added")}
    before = {entry.ino: entry.content for entry in a.values()}
    modified = {path for path, entry in b.items()
                if before.get(entry.ino, entry.content) != entry.content}
    assert modified <= set(listed("modified")), (old, new, modified, lines)


def kill_rollback(name):
    """Kills a rollback as soon as it has changed one of a few inodes."""
    def read_times():
        return [os.lstat(path).st_ctime_ns for path in watched]

    watched = rng.choices(paths(ROOT), k=rng.randint(1, 4))
    times = read_times()
    with subprocess.Popen([GABION, "snapshot", "rollback", f"{ROOT}@{name}"],
                          stdout=subprocess.DEVNULL) as process:
        try:
            while process.poll() is None and times == read_times():
                os.sched_yield()
        except OSError:
            pass
        process.kill()


def roll_back(trees, name):
    snapshot("rollback", f"{ROOT}@{name}")
    assert not differences(ROOT, trees[name]), (name, differences(ROOT, trees[name]))


def main():
    os.mkdir(ROOT)
    os.mkdir(OUTSIDE)
    trees = {}
    for number in range(int(sys.argv[4]) + 1):
        change_many(MOUNT, 30 if trees else 60)
        name = f"s{number}"
        snapshot("create", ROOT, name)
        older = list(trees)[-3:]
        trees[name] = walk(ROOT)
        if not older:
            continue
        other = rng.choice(older)
        check_diff(trees, other, name)
        check_diff(trees, name, other)
        if number % 2 == 0:
            kill_rollback(other)
        roll_back(trees, other)
        if rng.random() < 0.5:
            roll_back(trees, name)
    for name in list(trees)[:1] + list(trees)[-1:]:
        snapshot("restore", f"{ROOT}@{name}", f"{MOUNT}/{name}")
        for top in f"{MOUNT}/{name}", f"{ROOT}/.snapshots/{name}":
            assert not differences(top, trees[name]), (top, differences(top, trees[name]))


main()
