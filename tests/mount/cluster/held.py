"""Keep state outstanding on a mount while its slots move, then check all of it.
Usage: held.py MOUNT OTHER-MOUNT SIGNAL-PREFIX

In each of several directories this holds a lock, an unlinked file, written data
that is not flushed, and directory leases with deferred changes. It creates
SIGNAL-PREFIX.ready, keeps changing the directories until SIGNAL-PREFIX.stop
exists, and then checks everything through the other mount."""
import errno
import fcntl
import os
import random
import sys
import time

N_DIRS = 8
FILES_KEPT = 20


def content(name, size):
    return random.Random(name).randbytes(size)


def expect(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what} is not what was written")


class Held:
    def __init__(self, mount, name):
        self.name = name
        self.path = f"{mount}/{name}"
        self.n_rounds = 0
        os.mkdir(self.path)
        self.locked = self.create("locked")
        fcntl.flock(self.locked, fcntl.LOCK_EX)
        self.unlinked = self.create("unlinked")
        os.write(self.unlinked, content(name, 200_000))
        os.fsync(self.unlinked)
        os.unlink(f"{self.path}/unlinked")
        self.dirty = self.create("dirty")
        os.write(self.dirty, content(name, 1_300_000))

    def create(self, name):
        return os.open(f"{self.path}/{name}", os.O_CREAT | os.O_EXCL | os.O_RDWR)

    def change(self):
        number = self.n_rounds
        os.write(self.dirty, content(number, 5000))
        fd = self.create("new")
        os.write(fd, content(number, 3000))
        os.close(fd)
        os.rename(f"{self.path}/new", f"{self.path}/f{number}")
        if number >= FILES_KEPT:
            os.unlink(f"{self.path}/f{number - FILES_KEPT}")
        self.n_rounds += 1

    def check_lock(self, path):
        fd = os.open(f"{path}/locked", os.O_RDWR)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            sys.exit(f"{self.name}: the lock is lost")
        except OSError as error:
            expect(f"{self.name}: the error of flock", error.errno, errno.EWOULDBLOCK)
        os.write(self.locked, b"under the lock")
        os.close(self.locked)
        fcntl.flock(fd, fcntl.LOCK_EX)
        expect(f"{self.name}/locked", os.read(fd, 100), b"under the lock")
        os.close(fd)

    def check(self, other):
        path = f"{other}/{self.name}"
        numbers = range(max(0, self.n_rounds - FILES_KEPT), self.n_rounds)
        self.check_lock(path)
        os.posix_fadvise(self.unlinked, 0, 0, os.POSIX_FADV_DONTNEED)
        unlinked = os.pread(self.unlinked, 300_000, 0)
        expect(f"{self.name}/unlinked", unlinked, content(self.name, 200_000))
        os.close(self.dirty)
        expect(self.name, set(os.listdir(path)), {"locked", "dirty"} | {f"f{n}" for n in numbers})
        wanted = {f"f{n}": content(n, 3000) for n in numbers}
        appended = b"".join(content(n, 5000) for n in range(self.n_rounds))
        wanted["dirty"] = content(self.name, 1_300_000) + appended
        for name, data in wanted.items():
            with open(f"{path}/{name}", "rb") as file:
                expect(f"{self.name}/{name}", file.read(), data)


def main():
    mount, other, prefix = sys.argv[1:]
    everything = [Held(mount, f"held{i}") for i in range(N_DIRS)]
    open(f"{prefix}.ready", "w").close()
    while not os.path.exists(f"{prefix}.stop"):
        for held in everything:
            held.change()
        time.sleep(0.1)
    for held in everything:
        held.check(other)


if __name__ == "__main__":
    main()
