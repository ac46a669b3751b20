"""The checks of evict.sh.

usage: evict.py GABION CLUSTER OTHER-MOUNT RUNNING-MOUNT FROZEN-MOUNT
"""
import errno
import fcntl
import json
import multiprocessing
import os
import signal
import socket
import subprocess
import sys
import time

GABION, CLUSTER, OTHER, RUNNING, FROZEN = sys.argv[1:]


# A child of this process would close the victim's files, which commits their data.
runner = multiprocessing.get_context("fork").Pool(1)


def gabion(*words):
    return runner.apply(subprocess.run, [[GABION, *words, "--cluster", CLUSTER]],
                        {"capture_output": True, "text": True})


def read(path):
    with open(path, "rb") as file:
        return file.read()


def listed():
    result = gabion("mounts", "--json")
    return json.loads(result.stdout)["mounts"] if result.returncode == 0 else []


def wait_for(what, find):
    deadline = time.monotonic() + 120
    while not (found := find()):
        assert time.monotonic() < deadline, f"{what}: {listed()}"
        time.sleep(0.2)
    return found


def entry(location):
    return next((mount for mount in listed() if mount["location"] == location), None)


def fails(call, *arguments):
    """Whether the call fails. The error is EACCES until the mount has learned of its eviction."""
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno in (errno.EIO, errno.EACCES), error
        return True
    return False


def can_lock(path):
    with open(path, "rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


class Victim:
    """A mount with a lock, a leased directory, and data that it has not committed."""

    def __init__(self, mount):
        self.mount = mount
        self.name = os.path.basename(mount)
        self.entry = wait_for(f"{mount} is not listed", lambda: entry(mount))
        os.mkdir(f"{mount}/{self.name}")
        self.locked = self.create("locked")
        self.plain = self.create("plain")
        fcntl.flock(self.locked, fcntl.LOCK_EX)
        assert not can_lock(self.seen("locked"))
        os.mkdir(f"{mount}/{self.name}/leased")
        os.fsync(self.plain)
        os.pwrite(self.plain, b"too late!", 0)

    def create(self, name):
        fd = os.open(f"{self.mount}/{self.name}/{name}", os.O_RDWR | os.O_CREAT)
        os.write(fd, b"committed")
        os.fsync(fd)
        return fd

    def seen(self, name):
        return f"{OTHER}/{self.name}/{name}"

    def evict(self):
        result = gabion("mounts", "evict", str(self.entry["id"]))
        assert result.returncode == 0, result.stderr
        assert entry(self.mount) is None
        wait_for("the lock is not released", lambda: can_lock(self.seen("locked")))
        os.mkdir(self.seen("leased/other"))
        self.content = read(self.seen("plain"))
        print(f"  the other mount sees {self.content}")

    def check_fenced(self):
        assert fails(os.fsync, self.plain), "fsync conceals the loss"
        assert fails(os.pwrite, self.locked, b"no lock", 0)
        wait_for("writes are accepted", lambda: fails(os.pwrite, self.plain, b"evicted", 0))
        assert fails(os.mkdir, f"{self.mount}/{self.name}/leased/evicted")
        assert fails(os.fsync, self.plain)
        assert fails(os.close, self.plain), "close conceals the loss"
        fails(os.close, self.locked)
        assert read(self.seen("locked")) == b"committed"
        assert read(self.seen("plain")) == self.content
        assert os.listdir(self.seen("leased")) == ["other"]
        assert entry(self.mount) is None, "it has opened a new session"


def check_list():
    with open(f"{RUNNING}/load", "wb") as file:
        file.write(bytes(1 << 20))
    wait_for("no load", lambda: (entry(RUNNING) or {}).get("written_bytes") == 1 << 20)
    mount = wait_for("not listed", lambda: entry(RUNNING))
    wanted = {"kind": "mount", "host": socket.gethostname(), "identity": "client/ann",
              "version": gabion("version").stdout.split()[1], "read_bytes": 0}
    assert {key: mount[key] for key in wanted} == wanted, mount
    assert any(line.split()[:1] == [str(mount["id"])] and RUNNING in line
               for line in gabion("mounts").stdout.splitlines())
    gateways = wait_for("no gateway", lambda: [it for it in listed() if it["kind"] == "s3"])
    assert not gateways[0]["location"].endswith(":0"), gateways
    result = gabion("mounts", "evict", "999999")
    assert result.returncode == 1, result
    assert "no mount has the id or host '999999'" in result.stderr, result


def main():
    print("the list")
    check_list()

    print("a mount that runs")
    victim = Victim(RUNNING)
    victim.evict()
    victim.check_fenced()

    print("a mount that is frozen")
    victim = Victim(FROZEN)
    os.kill(victim.entry["pid"], signal.SIGSTOP)
    try:
        victim.evict()
    finally:
        os.kill(victim.entry["pid"], signal.SIGCONT)
    victim.check_fenced()


main()
