#!/usr/bin/env python3
"""Programs for fencing.sh: python3 fencing.py COMMAND ARGUMENT..."""
import errno
import fcntl
import mmap
import os
import signal
import sys

from pausing import pause

OLD = b"o" * 40000
NEW = b"n" * 50000
RECORD = b"r" * 900000


def create(path):
    fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)
    os.write(fd, OLD)
    os.fsync(fd)
    return fd


def content(path):
    with open(path, "rb") as file:
        return file.read()


def send(number, pids):
    for pid in pids:
        os.kill(int(pid), number)


class Locked:
    """A locked file with a second descriptor, which is mapped."""

    def __init__(self, path, lock, source):
        self.path = path
        self.source = source
        self.fd = create(path)
        self.other = os.open(path, os.O_RDWR)
        self.map = mmap.mmap(self.other, len(OLD))
        lock(self.fd, fcntl.LOCK_EX)
        self.map[0:5] = b"dirty"

    def close(self):
        # The fsync collects the kernel's error for the dirty page.
        self.map.close()
        for call, fd in (os.fsync, self.other), (os.close, self.other), (os.close, self.fd):
            try:
                call(fd)
            except OSError as e:
                if e.errno != errno.EIO:
                    raise


CHANGES = {
    "write": lambda f: os.pwrite(f.fd, b"late", 0),
    "other": lambda f: (os.pwrite(f.other, b"late", 0), os.fsync(f.other)),
    "msync": lambda f: (f.map.write(b"late"), f.map.flush(), os.fsync(f.other)),
    "ftruncate": lambda f: os.ftruncate(f.fd, 10),
    "truncate": lambda f: os.truncate(f.path, 10),
    "open": lambda f: os.open(f.path, os.O_WRONLY | os.O_TRUNC),
    "fallocate": lambda f: os.posix_fallocate(f.fd, 0, 2 * len(NEW)),
    "copy": lambda f: os.copy_file_range(f.source, f.fd, len(OLD), 0, 0),
    "fchmod": lambda f: os.fchmod(f.fd, 0o600),
    "futimens": lambda f: os.utime(f.fd, (1, 1)),
    "fsetxattr": lambda f: os.setxattr(f.fd, "user.late", b"1"),
}
LOCKS = {"fcntl": fcntl.lockf, "flock": fcntl.flock}


def expired(here, there, pid):
    """The mount is paused until another mount has taken its locks."""
    source = create(f"{here}/source")
    cases = [(f"{kind}-{name}", lock, change)
             for kind, lock in LOCKS.items() for name, change in CHANGES.items()]
    files = {name: Locked(f"{here}/{name}", lock, source) for name, lock, _ in cases}
    unchanged = Locked(f"{here}/unchanged", fcntl.flock, source)
    os.pwrite(unchanged.fd, b"buffered", 20000)
    # The mount keeps its internal lock after so large an append; the program has none.
    os.close(create(f"{here}/log"))
    log = os.open(f"{here}/log", os.O_WRONLY | os.O_APPEND)
    os.write(log, RECORD)
    pause([pid])
    try:
        for name, lock, _ in cases:
            fd = os.open(f"{there}/{name}", os.O_RDWR)
            lock(fd, fcntl.LOCK_EX)
            os.write(fd, NEW)
            os.fsync(fd)
            os.close(fd)
    finally:
        send(signal.SIGCONT, [pid])
    os.write(log, RECORD)
    os.close(log)
    assert content(f"{there}/log") == OLD + 2 * RECORD, "appends are lost"
    for name, lock, change in cases:
        try:
            change(files[name])
            sys.exit(f"{name}: succeeded under an expired lock")
        except OSError as e:
            assert e.errno == errno.EIO, f"{name}: {e}"
        files[name].close()
        stat = os.stat(f"{there}/{name}")
        assert stat.st_mode & 0o777 == 0o644 and stat.st_mtime > 1, f"{name}: {stat}"
        for path in f"{there}/{name}", f"{here}/{name}":
            assert content(path) == NEW, f"{path} has changed"
        fd = os.open(f"{here}/{name}", os.O_WRONLY | os.O_TRUNC)
        lock(fd, fcntl.LOCK_EX)
        os.write(fd, b"again")
        os.fsync(fd)
        os.close(fd)
    # No other mount has written, so only the discard can invalidate cached pages.
    unchanged.close()
    assert content(f"{here}/unchanged") == content(f"{there}/unchanged"), "stale pages"


def patiently(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except TimeoutError:
            pass


def timeout(here, there, *pids):
    """A commit times out while all nodes are paused, and is completed afterwards."""
    fd = patiently(os.open, f"{here}/timeout", os.O_RDWR | os.O_CREAT)
    patiently(os.pwrite, fd, b"old old", 0)
    patiently(os.fsync, fd)
    patiently(os.pwrite, fd, b"new", 0)
    pause(pids)
    try:
        os.pwrite(fd, b"new", 4)
        os.fsync(fd)
        sys.exit("fsync succeeded without nodes")
    except TimeoutError:
        pass
    finally:
        send(signal.SIGCONT, pids)
    patiently(os.fsync, fd)
    assert content(f"{there}/timeout") == b"new new"


if __name__ == "__main__":
    signal.alarm(300)
    {"expired": expired, "timeout": timeout}[sys.argv[1]](*sys.argv[2:])
