"""Make, link, rename, remove, list, read, write, append, truncate, set xattrs and lock
in directories that programs on other mounts use at the same time, and note each
call with its begin and end for coherence_check.py.

    coherence_load.py BASE MOUNT JOURNAL CONTROL SEED

BASE is the same directory on each mount, and has *places*, directories with two
more in them. Files in CONTROL say what to do:

    phase      PERIOD HOW: where to work. `alone`: in a place of this mount, so that
               it gets leased; `together`: in those of all mounts; `end`
    quiet.M    exists: the loads of mount M sync what they have done, which
               synced.NAME tells, and only look from then on
    lost.NAME  is made by the load when its mount has died. It goes on once BASE is
               there again"""
import contextlib
import errno
import fcntl
import json
import os
import random
import sys
import time

from forms import pace

MOUNTS = 3
NAMES = [f"{directory}/{name}" for directory in "ab" for name in "xyz"]
APART = "+"  # before a period's number: "b" is beside its place, so usually in another shard
RECORD = 20
CELL = 512
BIG = 20000  # more than a file may have to be kept with the metadata
XATTR_CELL = "xattr"
SIZE_CELL = "size"
DIED = (errno.ENOTCONN, errno.ECONNABORTED)


class Load:
    def __init__(self, base, mount, journal_path, control, seed):
        self.base, self.mount, self.control = base, int(mount), control
        self.name = os.path.basename(journal_path)
        self.journal = open(journal_path, "w", buffering=1)
        self.rng = random.Random(f"{seed} {self.name}")
        self.serial = 0
        self.place = None

    def unique(self, size):
        """A value that is written nowhere else."""
        self.serial += 1
        return f"{self.name}.{self.serial}".ljust(size - 1, "_") + "\n"

    def path(self, name):
        if APART in self.place and name.partition("/")[0] == "b":
            return f"{self.base}/{self.place}{name}"
        return f"{self.base}/{self.place}/{name}"

    # --------------------------------------------------------------- noting

    def note(self, begin, kind, args, result):
        entry = [begin, time.monotonic_ns(), self.place, self.mount, kind, args, result]
        print(json.dumps(entry), file=self.journal)

    def call(self, kind, args, function):
        """Returns what the function does, or None with an error noted."""
        begin = time.monotonic_ns()
        try:
            result = function()
        except OSError as error:
            self.note(begin, kind, args, errno.errorcode[error.errno])
            if error.errno in DIED:
                raise
            return None
        self.note(begin, kind, args, result)
        return result

    @contextlib.contextmanager
    def opened(self, name, flags):
        """A file that whoever comes first makes. Closing it is part of the call."""
        fd = os.open(self.path(name), os.O_CREAT | flags, 0o600)
        try:
            yield fd
        except OSError:
            with contextlib.suppress(OSError):
                os.close(fd)
            raise
        os.close(fd)

    # ----------------------------------------------------------------- names

    def create(self, name):
        fd = None

        def make():
            nonlocal fd
            fd = os.open(self.path(name), os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
            return os.fstat(fd).st_ino

        ino = self.call("create", [name], make)
        if ino is None:
            return
        data = self.unique(self.rng.choice([RECORD, BIG]))

        def fill():
            try:
                os.write(fd, data.encode())
            finally:
                os.close(fd)

        self.call("fill", [ino, data], fill)

    def unlink(self, name):
        self.call("unlink", [name], lambda: os.unlink(self.path(name)))

    def link(self, name):
        other = self.rng.choice(NAMES)
        self.call("link", [name, other], lambda: os.link(self.path(name), self.path(other)))

    def rename(self, name):
        other = self.rng.choice(NAMES)
        self.call("rename", [name, other], lambda: os.rename(self.path(name), self.path(other)))

    def replace(self, name):
        """As editors do: a new file is renamed over another at once."""
        self.unlink(name)
        self.create(name)
        self.rename(name)

    def change(self, name):
        self.read(name, self.rng.choice([0o600, 0o640, 0o644, 0o444]))

    def stat(self, name):
        def look():
            found = os.lstat(self.path(name))
            return [found.st_ino, found.st_nlink, found.st_mode & 0o777, found.st_size]

        self.call("stat", [name], look)

    def read(self, name, mode=None):
        """With a mode: then change it to that."""
        fd = None

        def find():
            nonlocal fd
            fd = os.open(self.path(name), os.O_RDONLY)
            return os.fstat(fd).st_ino

        try:
            ino = self.call("find", [name], find)
            if ino is not None:
                self.call("read", [ino], lambda: os.read(fd, 2 * BIG).decode())
                if mode is not None:
                    self.call("chmod", [ino, mode], lambda: os.fchmod(fd, mode))
        finally:
            if fd is not None:
                with contextlib.suppress(OSError):
                    os.close(fd)

    def list(self, name):
        directory = os.path.dirname(name)
        self.call("list", [directory], lambda: [[f"{directory}/{entry.name}", entry.inode()]
                                                for entry in os.scandir(self.path(directory))])

    # ----------------------------------------------------------------- bytes

    def append(self, _):
        record = self.unique(RECORD)

        def add():
            with self.opened("log", os.O_WRONLY | os.O_APPEND) as fd:
                os.write(fd, record.encode())

        self.call("append", [record], add)

    def read_log(self, _):
        def look():
            with self.opened("log", os.O_RDONLY) as fd:
                return os.read(fd, 1 << 20).decode()

        self.call("log", [], look)

    def write_cell(self, _):
        cell = self.rng.choice([0, BIG])
        value = self.unique(CELL)

        def write():
            with self.opened(f"cell{cell}", os.O_WRONLY) as fd:
                os.pwrite(fd, value.encode(), cell)

        self.call("write", [cell, value], write)

    def read_cell(self, _):
        cell = self.rng.choice([0, BIG])

        def read():
            with self.opened(f"cell{cell}", os.O_RDONLY) as fd:
                return os.pread(fd, CELL, cell).decode()

        self.call("value", [cell], read)

    # An xattr and the size of a file are cells too.

    def write_xattr(self, _):
        value = self.unique(RECORD)

        def write():
            with self.opened("tagged", os.O_RDONLY) as fd:
                os.setxattr(fd, "user.cell", value.encode())

        self.call("write", [XATTR_CELL, value], write)

    def read_xattr(self, _):
        def read():
            with self.opened("tagged", os.O_RDONLY) as fd:
                return os.getxattr(fd, "user.cell").decode() if os.listxattr(fd) else ""

        self.call("value", [XATTR_CELL], read)

    def write_size(self, _):
        size = self.rng.randrange(1, 10**9)

        def write():
            with self.opened("sized", os.O_WRONLY) as fd:
                os.ftruncate(fd, size)

        self.call("write", [SIZE_CELL, str(size)], write)

    def read_size(self, _):
        def read():
            with self.opened("sized", os.O_RDONLY) as fd:
                return str(os.fstat(fd).st_size or "")

        self.call("value", [SIZE_CELL], read)

    def count(self, _):
        """Add one under a lock; what is noted is the time in which it was held."""
        lock = fcntl.lockf if int(self.place.split(".")[0]) % 2 else fcntl.flock

        def add():
            with self.opened("count", os.O_RDWR) as fd:
                lock(fd, fcntl.LOCK_EX)
                begin = time.monotonic_ns()
                number = int(os.pread(fd, 100, 0) or b"0")
                os.pwrite(fd, str(number + 1).encode(), 0)
                end = time.monotonic_ns()
                if self.rng.random() < 0.5:  # a close gives it back, too
                    lock(fd, fcntl.LOCK_UN)
                return [number, begin, end]

        self.call("count", [], add)

    # --------------------------------------------------------------- running

    def tell(self, what):
        open(f"{self.control}/{what}.{self.name}", "w").close()

    def go_to_place(self, period, how):
        mount = self.mount if how == "alone" else self.rng.randrange(MOUNTS)
        place = f"{period}.{mount}"
        if place != self.place:
            self.place = place
            # Not by os.makedirs(), which says EEXIST if the mount dies while it looks.
            for directory in ("", "a", "b"):
                with contextlib.suppress(FileExistsError):
                    os.mkdir(self.path(directory))

    def work(self, phase):
        self.go_to_place(*phase)
        kinds = [self.create] * 4 + [self.stat] * 4 + [self.read, self.rename, self.list] * 2 + [
            self.unlink, self.unlink, self.link, self.replace, self.change, self.append,
            self.read_log, self.write_cell, self.read_cell, self.count, self.write_xattr, self.read_xattr,
            self.write_size, self.read_size]
        for _ in range(10):
            self.rng.choice(kinds)(self.rng.choice(NAMES))

    def sync(self, phase):
        self.go_to_place(*phase)
        directory = os.open(self.base, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
        self.tell("synced")

    def look(self):
        self.rng.choice([self.stat, self.read, self.list])(self.rng.choice(NAMES))

    def look_at_all(self):
        for self.place in [name for name in os.listdir(self.base) if not name.endswith("b")]:
            for name in NAMES:
                self.read(name)
            self.list("a/")
            self.list("b/")
            self.read_log(None)

    def return_to_mount(self):
        self.tell("lost")
        while True:
            try:
                os.statvfs(self.base)  # unlike stat, never answered from the dead mount's cache
                break
            except OSError:
                time.sleep(0.05)
        self.place = None

    def run(self):
        is_quiet = False
        while (phase := open(f"{self.control}/phase").read().split()) != ["end"]:
            was_quiet, is_quiet = is_quiet, os.path.exists(f"{self.control}/quiet.{self.mount}")
            try:
                if not is_quiet:
                    self.work(phase)
                elif was_quiet:
                    self.look()
                else:
                    self.sync(phase)
            except OSError as error:
                if error.errno not in DIED:
                    raise
                self.return_to_mount()
                is_quiet = False
            pace(0.05 if is_quiet else 0.4)
        self.look_at_all()


if __name__ == "__main__":
    Load(*sys.argv[1:]).run()
