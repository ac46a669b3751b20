"""Random changes on three mounts, through S3 and by commands, during faults. Three followers keep
copies from the events (event_followers.py), which are compared with the tree after each round.

A name that has been removed returns only in a later round, and an open file gets only new names.
So a follower that is late can still tell a false event from a true one.

    events.py WORK BUILD DEV-CLUSTER-COMMAND...
"""
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import boto3
import botocore.config

from event_changes import Changes, chance, content, journal, numbers
from event_followers import END, Inotify, Watch, Webhook, scan
from forms import sized

work, build = map(Path, sys.argv[1:3])
N_CHANGES = int(os.environ.get("CHANGES", sized(1300, 100000)))
ROUND_CHANGES = sized(100, 500)
PATIENCE_S = 120
mounts = [work / "mnt", work / "listener", work / "other"]
trees = [mount / "buckets/bucket" for mount in mounts]


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, timeout=300,
                          **options).stdout


def cluster(*words):
    return run(*sys.argv[3:], *words).decode()


def gabion(*words, **options):
    return run(build / "ctl/gabion", *words, **options)


def start_gateway():
    lines = cluster("--set-s3", f"config={work}/s3.conf", "s3").splitlines()
    settings = dict(line[7:].split("=", 1) for line in lines if line.startswith("export "))
    return boto3.client("s3", endpoint_url=settings["AWS_ENDPOINT_URL"],
                        aws_access_key_id=settings["AWS_ACCESS_KEY_ID"],
                        aws_secret_access_key=settings["AWS_SECRET_ACCESS_KEY"],
                        config=botocore.config.Config(proxies={}))


# ---------------------------------------------------------------------------------- faults

def client_of(mount):
    return int((work / "cluster/mounts" / str(mount).replace("/", "%2F")).read_text())


def crash_mount():
    mount = chance.choice(mounts)
    pid = client_of(mount)
    os.kill(pid, signal.SIGKILL)
    os.statvfs(mount)
    wait_until(lambda: client_of(mount) != pid, lambda: "no new client")


def upgrade_mount():
    run(build / "fusefs/gabion-fusefs", "--upgrade", chance.choice(mounts))


def pause_listener():
    pid = client_of(mounts[1])
    os.kill(pid, signal.SIGSTOP)
    try:
        (trees[0] / f"while-paused-{next(numbers)}").write_bytes(content())
        time.sleep(chance.uniform(0, 2))
    finally:
        os.kill(pid, signal.SIGCONT)


def crash_node():
    node = str(chance.randint(1, 3))
    cluster("kill", node)
    cluster("start", node)


def crash_gateway():
    global s3
    cluster("kill", "s3")
    s3 = start_gateway()


def crash_watch():
    watch.crash()


# -------------------------------------------------------------------------------- commands

def snapshot(path):
    name = f"s{next(numbers)}"
    gabion("snapshot", "create", path, name)
    return name


def delete_snapshots(path, kept=None):
    for name in os.listdir(mounts[0] / path[1:] / ".snapshots"):
        if name != kept:
            gabion("snapshot", "delete", f"{path}@{name}")


def roll_back():
    name = snapshot("/buckets/bucket/rolled")
    rolled.run(30)
    compare()
    gabion("snapshot", "rollback", f"/buckets/bucket/rolled@{name}")
    delete_snapshots("/buckets/bucket/rolled")
    rolled.reload()


def clear(path):
    run("rm", "-rf", trees[0] / path)
    compare()


def restore():
    clear("restored")
    name = snapshot("/source")
    gabion("snapshot", "restore", f"/source@{name}", "/buckets/bucket/restored")
    gabion("snapshot", "delete", f"/source@{name}")


def convert():
    path = f"converted-{next(numbers)}"
    (trees[0] / path).mkdir()
    changes = Changes(path, trees)
    changes.run(20)
    compare()
    gabion("volume", "convert", f"/buckets/bucket/{path}", "--yes", stderr=subprocess.DEVNULL)
    changes.run(10)
    compare()
    run("find", trees[0] / path, "-mindepth", "1", "-delete")


def receive():
    global base
    source.run(30)
    name = snapshot("/source")
    stream = gabion("send", f"/source@{name}", *["--since", base] * bool(base))
    gabion("receive", "/buckets/bucket/received", input=stream)
    base = name
    delete_snapshots("/source", base)
    delete_snapshots("/buckets/bucket/received", base)


def pull_mirror():
    remote.run(30)
    gabion("snapshot", "create", "/source", f"s{next(numbers)}", "--cluster", os.environ["REMOTE"],
           "--identity", work / "site/identities/admin.pem")
    gabion("mirror", "run", "/buckets/bucket/mirrored", "--once", stderr=subprocess.DEVNULL)


# -------------------------------------------------------------------------------- checking

def wait_until(condition, explain):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, explain()
        time.sleep(0.05)


def describe(follower, paths):
    names = {name for path in paths[:3] for name in path.split("/")[-2:]}
    with follower.lock:
        events = [line for line in sorted(follower.history + list(journal))
                  if line.endswith(("gap ", "fault"))
                  or names & {word.split("/")[-1] for word in line.split()}]
    shown = {path: path in follower.copy for path in paths[:10]}
    return f"{type(follower).__name__}, which has {shown}, after {events[-40:]}"


def compare():
    tree = scan(trees[0])
    for follower in followers:
        wait_until(lambda: follower.faults or not follower.differences(tree),
                   lambda: "the copy differs in " + describe(follower, follower.differences(tree)))
        with follower.lock:
            assert not follower.faults, (follower.faults[:5], describe(
                follower, [word for word in follower.faults[0].split() if "/" in word]))
            false = sorted(follower.deleted & tree.keys() - gone)
            assert not false, "deleted what exists in " + describe(follower, false)
            follower.deleted.clear()
            del follower.history[:-20000]
    # A late follower may still get the deletions of these, before they return.
    gone.update(last_tree.keys() - tree.keys())
    last_tree.clear()
    last_tree.update(tree)


(work / "s3.conf").write_text("")
s3 = start_gateway()
s3.create_bucket(Bucket="bucket")
hook = Webhook(trees[0])
(work / "s3.conf").write_text("[webhook hook]\nquiet = 1h\n"
                              f"url = http://127.0.0.1:{hook.server.server_port}/\n")
crash_gateway()
s3.put_bucket_notification_configuration(Bucket="bucket", NotificationConfiguration={
    "QueueConfigurations": [{"QueueArn": "arn:gabion:sqs:::hook",
                             "Events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}]})
watch = Watch(trees[0], [build / "ctl/gabion", "watch", "/buckets/bucket", "--json",
                         "--cursor", work / "cursor"])
followers = [Inotify(trees[1]), watch, hook]
last_tree, gone, base = {}, set(), None
try:
    for directory in trees[0] / "work", trees[0] / "rolled", mounts[0] / "source", \
            work / "remote/source":
        directory.mkdir()
    (trees[0] / "work").chmod(0o777)
    (trees[0] / "work/kept").write_bytes(END)
    main, rolled = Changes("work", trees, lambda: s3), Changes("rolled", trees)
    main.files.remove("work/kept")
    source, remote = Changes("source", mounts[:1]), Changes("source", [work / "remote"])
    gabion("mirror", "add", os.environ["REMOTE"] + ":/source", "/buckets/bucket/mirrored",
           "--source-identity", work / "mirror.pem")
    faults = [crash_mount, upgrade_mount, pause_listener, crash_node, crash_gateway, crash_watch]
    commands = [receive, roll_back, pull_mirror, restore, receive, convert, pull_mirror]
    n_rounds = -(-N_CHANGES // ROUND_CHANGES)
    for number in range(n_rounds):
        fault, command = faults[number % len(faults)], commands[number % len(commands)]
        print(f"round {number}: {fault.__name__}, {command.__name__}", flush=True)
        main.run(ROUND_CHANGES, fault)
        command()
        compare()
    print(f"{n_rounds * ROUND_CHANGES} changes;", ", ".join(
        f"{type(follower).__name__} had {follower.n_events} events and {follower.n_gaps} gaps"
        for follower in followers))
finally:
    watch.process.kill()
