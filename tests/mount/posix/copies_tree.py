"""The random trees of copies.py. The same generator gives the same tree in any directory."""
import os
import random
import stat
import struct
import time
import zlib

import ranges

KIB, MIB = 1 << 10, 1 << 20

# The sizes at which Gabion changes its ways, and how often a file has one of them.
THRESHOLDS = {
    0: 100,
    64: 100,  # inline in the extent's row
    4 * KIB: 200,  # a page, and the unit of checksums
    16 * KIB: 200,  # inline
    64 * KIB: 150,  # inline in a deferred commit
    256 * KIB: 60,  # a block, a packed object, a clone
    768 * KIB: 8,  # the backlog of closed files
    MIB: 15,  # a stripe, and a request of the kernel
    2 * MIB: 6,  # always cloned
    4 * MIB: 4,  # pinned in memory; a large stripe
    16 * MIB: 0.6,  # a truncation that is not deferred
    64 * MIB: 0.15,  # an object
}
ODD_NAMES = [".snapshots", ".snapshots", ".snapshots", " ", "-rf", "a\nb", "back\\slash", "*?[x]",
             "'\"$`", "ü€😀", "...",
             os.fsdecode(b"\xff\xfe"), "n" * 240, "Case", "case", "db-shm", "db-wal",
             "f.conflict-1", ".gabion-s3", "a:b"]
MODES = [0o644, 0o600, 0o755, 0o444, 0o640, 0o4755, 0o2750, 0o1777, 0]
OLD_NS = 1_500_000_000 * 10**9  # All times that a tree is given are earlier.
NOISE = random.Random(0).randbytes(MIB + 4099)


def await_tick():
    """Wait until a local filesystem gives later times than any so far. Its clock is coarse."""
    coarse, now = 5, time.time_ns()  # CLOCK_REALTIME_COARSE
    while time.clock_gettime_ns(coarse) <= now:
        time.sleep(0.001)


class Tree:
    def __init__(self, top, rng):
        self.top, self.rng = top, rng
        self.directories, self.files = [""], []
        self.linked = set()  # The result of cp depends on its order if such names part.
        self.used = set()
        self.open, self.mapped = {}, {}
        for _ in range(rng.randint(3, 9)):
            self.add()
        self.date_directories()

    def path(self, name):
        return os.path.join(self.top, name)

    def size(self):
        threshold, = self.rng.choices(list(THRESHOLDS), list(THRESHOLDS.values()))
        far = self.rng.randint(-threshold // 2, threshold // 2)
        return max(0, threshold + self.rng.choice([-1, 0, 1, far]))

    def data(self, size):
        start = self.rng.randrange(len(NOISE))
        data = NOISE[start:start + size]
        while len(data) < size:
            data += NOISE[:size - len(data)]
        if self.rng.random() < 0.3:  # zeros that are no hole
            start, end = self.span(size)
            data = data[:start] + bytes(end - start) + data[end:]
        return data

    def span(self, size):
        ends = [self.rng.randint(0, size) for _ in range(2)]
        return sorted(end - end % self.rng.choice([1, 4096]) for end in ends)

    def new_name(self):
        while True:
            leaf = self.rng.choice(ODD_NAMES) if self.rng.random() < 0.4 else f"f{len(self.used)}"
            name = os.path.join(self.rng.choice(self.directories + [""]), leaf)
            if name not in self.used:
                self.used.add(name)
                return name

    # -------------------------------------------------------------- new inodes

    def add(self):
        maker, = self.rng.choices([self.add_file, self.add_directory, self.add_link,
                                   self.add_symlink, self.add_node],
                                  [12, 4, 2, 2, 1])
        maker(self.new_name())

    def add_directory(self, name):
        os.mkdir(self.path(name))
        self.directories.append(name)
        self.decorate(name)

    def add_link(self, name):
        if self.files:
            old = self.rng.choice(self.files)
            os.link(self.path(old), self.path(name))
            self.linked |= {old, name}

    def add_symlink(self, name):
        os.symlink(self.rng.choice(["missing", "../missing/x", "/nonexistent/x", "l/" * 900]),
                   self.path(name))
        os.lchown(self.path(name), self.rng.choice([0, 1234]), 77)
        self.date(name)

    def add_node(self, name):
        os.mknod(self.path(name), self.rng.choice([stat.S_IFIFO, stat.S_IFCHR]) | 0o640,
                 os.makedev(1, 3))
        self.date(name)

    def add_file(self, name):
        fd = os.open(self.path(name), os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o644)
        size, state = self.size(), self.rng.choice(["closed"] * 4 + ["synced", "open", "mapped",
                                                                     "mapped"])
        self.fill(fd, size)
        self.files.append(name)
        self.decorate(name, is_in_use=state in ("open", "mapped"))
        if state == "synced":
            os.fsync(fd)
        if state == "mapped" and size > 0:
            self.mapped[name] = ranges.Mapping(fd, size)
        if state == "open" or (name in self.mapped and self.rng.random() < 0.5):
            self.open[name] = fd
        else:
            os.close(fd)
        self.use(name)

    def fill(self, fd, size):
        shape = self.rng.choice(["dense"] * 4 + ["sparse", "sparse", "hole", "punched",
                                                 "preallocated", "spare"])
        if size == 0:
            return
        if shape in ("preallocated", "spare"):
            ranges.fallocate(fd, 0 if shape == "preallocated" else ranges.KEEP_SIZE, 0,
                             size + (shape == "spare") * 9000)
        if shape in ("dense", "punched", "spare"):
            os.pwrite(fd, self.data(size), 0)
        else:
            os.ftruncate(fd, size)
        for _ in range(0 if shape in ("dense", "hole") else self.rng.randint(1, 4)):
            start, end = self.span(size)
            if shape == "punched":
                ranges.fallocate(fd, ranges.PUNCH, start, end - start + 1)
            else:
                os.pwrite(fd, self.data(min(end - start, size // 4 + 1)), start)

    def acl(self):
        entries = [(1, 6, -1), (2, self.rng.randrange(8), 1234), (4, 4, -1),
                   (8, self.rng.randrange(8), 77),
                   (16, self.rng.randrange(8), -1), (32, 0, -1)]
        return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)

    def decorate(self, name, is_in_use=False):
        """A file that is in use gets no set-ID bits, which its next change might clear."""
        path, rng = self.path(name), self.rng
        if rng.random() < 0.3:
            os.chown(path, rng.choice([0, 1234, 65534]), rng.choice([0, 77]))
        if rng.random() < 0.5:
            os.chmod(path, rng.choice(MODES) & (0o777 if is_in_use else 0o7777))
        for xattr in rng.sample(["user.a", "user.ü", "trusted.t"], rng.choice([0, 0, 1, 3])):
            os.setxattr(path, xattr, self.data(rng.choice([0, 1, 64, 65, 1100])))
        if rng.random() < 0.2:
            os.setxattr(path, "system.posix_acl_access", self.acl())
        if name in self.directories and rng.random() < 0.3:
            os.setxattr(path, "system.posix_acl_default", self.acl())
        if name in self.directories or rng.random() < 0.8:
            self.date(name)

    def date(self, name):
        ns = self.rng.choice([0, 10**9] + [self.rng.randrange(OLD_NS)] * 18)
        os.utime(self.path(name), ns=(ns, ns), follow_symlinks=False)

    def date_directories(self):
        for name in self.directories:
            self.date(name)

    # ----------------------------------------------------------------- changes

    def use(self, name):
        """Go on writing a file that is still mapped or open."""
        if name in self.mapped:
            mapping = self.mapped[name]
            mapping.sync()  # ext4 changes the mtime only at the first store to a clean page
            for _ in range(self.rng.randint(1, 3)):
                start = self.rng.randrange(mapping.size)
                size = min(self.rng.choice([1, 5000, 100_000]), mapping.size - start)
                mapping.store(start, self.data(size))
        elif name in self.open:
            os.pwrite(self.open[name], self.data(self.rng.choice([1, 5000, 70_000])), self.size())

    def change(self):
        await_tick()
        for name in sorted({*self.open, *self.mapped}):
            if self.rng.random() < 0.7:
                self.use(name)
        for _ in range(self.rng.randint(1, 4)):
            idle = [name for name in self.files if name not in {*self.open, *self.mapped}]
            single = [name for name in idle if name not in self.linked]
            change, names = self.rng.choice([(self.edit, idle)] * 3 + [
                (self.decorate, idle), (self.replace, single), (self.rename, single), (None, [])])
            if names:
                change(self.rng.choice(names))
            else:
                self.add()
        self.date_directories()
        await_tick()

    def edit(self, name):
        fd = os.open(self.path(name), os.O_WRONLY)
        start, end = self.span(os.fstat(fd).st_size)
        self.rng.choice([lambda: os.pwrite(fd, self.data(min(end - start + 1, MIB)), start),
                         lambda: os.pwrite(fd, self.data(self.size()), os.fstat(fd).st_size),
                         lambda: os.ftruncate(fd, self.size()),
                         lambda: ranges.fallocate(fd, ranges.ZERO, start, end - start + 1)])()
        os.close(fd)
        os.utime(self.path(name))  # After a change without effect, filesystems differ.
        if self.rng.random() < 0.5:
            self.date(name)

    def replace(self, name):
        os.unlink(self.path(name))
        self.files.remove(name)
        self.rng.choice([self.add_file, self.add_file, self.add_directory, self.add_symlink,
                         lambda _: None])(name)

    def rename(self, name):
        new = self.new_name()
        os.rename(self.path(name), self.path(new))
        self.files[self.files.index(name)] = new

    def close(self):
        while self.mapped:
            self.mapped.popitem()[1].close()
        while self.open:
            os.close(self.open.popitem()[1])


def walk(top, name=""):
    """Yield the name and status of `top` and of all below it, in the order of their names."""
    path = os.path.join(top, name)
    status = os.lstat(path)
    yield name, status
    if stat.S_ISDIR(status.st_mode):
        for leaf in sorted(os.listdir(path)):
            yield from walk(top, os.path.join(name, leaf))


def checksum(path):
    value = 0
    with open(path, "rb", buffering=0) as file:
        while piece := file.read(MIB):
            value = zlib.crc32(piece, value)
    return value


def describe(top):
    """All that a copy must preserve, by name. A time from the clock is only called recent."""
    found, first_names = {}, {}
    for name, status in walk(top) if os.path.exists(top) else []:
        path = os.path.join(top, name)
        found[name] = entry = {
            "mode": stat.filemode(status.st_mode), "owner": (status.st_uid, status.st_gid),
            "device": status.st_rdev,
            "mtime": status.st_mtime_ns if status.st_mtime_ns < OLD_NS else "recent",
            "same as": first_names.setdefault(status.st_ino, name), "links": status.st_nlink,
            "xattrs": {xattr: zlib.crc32(os.getxattr(path, xattr, follow_symlinks=False))
                       for xattr in os.listxattr(path, follow_symlinks=False)}}
        if stat.S_ISREG(status.st_mode):
            entry["content"] = status.st_size, checksum(path)
        elif stat.S_ISLNK(status.st_mode):
            entry["content"] = os.readlink(path)
    return found
