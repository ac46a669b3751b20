"""Random changes of a tree: after each incremental transfer the copy equals it, also if the
sender, the receiver or a node was killed in the middle.

usage: send_random.py BUILD SEED ROUNDS MOUNT CLUSTER-FOLDER MOUNT CLUSTER-FOLDER
"""
import os
import subprocess
import sys
import time

from random_tree import change_many, differences, paths, rng, walk

BUILD, SEED, ROUNDS, SOURCE_MOUNT, SOURCE_CLUSTER, COPY_MOUNT, COPY_CLUSTER = sys.argv[1:]
GABION = f"{BUILD}/ctl/gabion"
DEV_CLUSTER = [f"{os.path.dirname(__file__)}/../../../scripts/dev-cluster",
               "--build", BUILD, "--dir"]
RECEIVE = [GABION, "receive", "--identity", f"{COPY_CLUSTER}/identities/admin.pem"]
SOURCE, COPY = f"{SOURCE_MOUNT}/tree", f"{COPY_MOUNT}/copy"
FAULTS = ["receiver", "sender", "receiver", SOURCE_CLUSTER, "receiver", COPY_CLUSTER, "sender", ""]


def output(*words):
    return subprocess.check_output(words, text=True, timeout=300).strip()


def await_change(receiver, watched):
    """Returns when the receiver has changed one of the inodes, or has ended."""
    try:
        while receiver.poll() is None and all(os.lstat(path).st_ctime_ns == ctime
                                              for path, ctime in watched.items()):
            time.sleep(0.001)
    except OSError:
        pass


def transfer(arguments, fault):
    """Returns the receiver's messages."""
    watched = {path: os.lstat(path).st_ctime_ns for path in rng.choices(paths(COPY), k=3)}
    node, delay_s = str(rng.randint(1, 3)), rng.choice([0, 0.05, 0.3]) * rng.random()
    if fault != "receiver":
        watched[COPY] = os.lstat(COPY).st_ctime_ns
    sender = subprocess.Popen([GABION, "send", *arguments], stdout=subprocess.PIPE)
    receiver = subprocess.Popen([*RECEIVE, COPY], stdin=sender.stdout, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    sender.stdout.close()
    try:
        if fault:
            await_change(receiver, watched)
        if fault == "sender":
            sender.kill()
        elif fault == "receiver":
            time.sleep(delay_s)
            receiver.kill()
        elif fault:
            output(*DEV_CLUSTER, fault, "kill", node)
            output(*DEV_CLUSTER, fault, "start", node)
        return receiver.communicate(timeout=300)[0].strip()
    finally:
        for process in sender, receiver:
            process.kill()
            process.wait()


def abort_at_the_end(arguments):
    stream = subprocess.check_output([GABION, "send", *arguments], timeout=300)
    said = subprocess.run([*RECEIVE, COPY], input=stream[:-1], capture_output=True,
                          timeout=300).stderr
    assert b"is truncated" in said, said
    output(*RECEIVE, COPY, "--abort")


def add_large_file():
    """Makes the stream longer than the pipe, so that the sender can be killed in its middle."""
    fd = os.open(f"{SOURCE}/large{rng.randrange(1 << 30)}", os.O_WRONLY | os.O_CREAT)
    os.pwrite(fd, rng.randbytes(3 << 20), rng.randrange(2 << 20))
    os.close(fd)


def check(name):
    source = f"{SOURCE}/.snapshots/{name}"
    tree = walk(source)
    for copy in COPY, f"{COPY}/.snapshots/{name}":
        assert not differences(copy, tree), (copy, differences(copy, tree))
    changes = output("rsync", "-aHAXcni", "--delete", f"{SOURCE}/", f"{COPY}/")
    assert not changes, changes


def main():
    rng.seed(int(SEED))
    for path in SOURCE, f"{SOURCE_MOUNT}/outside", COPY:
        os.mkdir(path)
    since = []
    for number in range(int(ROUNDS)):
        name, fault = f"s{number}", FAULTS[number % len(FAULTS)]
        change_many(SOURCE_MOUNT, 30 if since else 60)
        if fault == "sender":
            add_large_file()
        output(GABION, "snapshot", "create", SOURCE, name)
        arguments = [f"{SOURCE}@{name}", *since]
        if number % 4 == 3:
            abort_at_the_end(arguments)
        said = transfer(arguments, fault)
        print(name, os.path.basename(fault), said, flush=True)
        assert fault or "received" in said
        if rng.random() < 0.5:
            arguments += ["--resume", output(*RECEIVE, COPY, "--token")]
        said = transfer(arguments, "")
        assert "received" in said or "already has the snapshot" in said, said
        check(name)
        since = ["--since", name]
    assert len(os.listdir(f"{COPY}/.snapshots")) == int(ROUNDS), "a temporary snapshot remains"
    assert not os.listxattr(COPY_MOUNT), "a token remains"


main()
