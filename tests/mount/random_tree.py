"""Random changes of the directories `tree` and `outside` of a mount, and comparisons of trees."""
import collections
import errno
import hashlib
import os
import random
import stat
import struct
import subprocess

rng = random.Random()  # the test seeds it

Entry = collections.namedtuple("Entry", "ino parent name content")


def paths(top):
    found = [top]
    for path in found:
        if stat.S_ISDIR(os.lstat(path).st_mode):
            found += [f"{path}/{name}" for name in sorted(os.listdir(path))]
    return found


def content(path, info):
    data = os.readlink(path) if stat.S_ISLNK(info.st_mode) else None
    if stat.S_ISREG(info.st_mode):
        with open(path, "rb") as file:
            data = hashlib.md5(file.read()).hexdigest(), info.st_blocks
    xattrs = {name: os.getxattr(path, name) for name in os.listxattr(path, follow_symlinks=False)}
    return info.st_mode, info.st_uid, info.st_gid, info.st_mtime_ns, data, xattrs


def walk(top):
    """The entries by their paths, as if `top` were /tree."""
    tree = {}
    for path in paths(top):
        info = os.lstat(path)
        key = "/tree" + path[len(top):]
        parent, name = os.path.split(key)
        tree[key] = Entry(info.st_ino, tree[parent].ino if tree else 0, name, content(path, info))
    return tree


def without_numbers(tree):
    first_names = {}
    return {path: (first_names.setdefault(entry.ino, path), entry.content)
            for path, entry in tree.items()}


def differences(top, tree):
    a, b = without_numbers(walk(top)), without_numbers(tree)
    return [(path, a.get(path), b.get(path))
            for path in sorted(a | b) if a.get(path) != b.get(path)]


def write(path):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.pwrite(fd, rng.randbytes(rng.choice([5, 3000, 70000])), rng.choice([0, 0, 2000, 150000]))
    os.close(fd)


def write_unnoticed(path):
    before = os.stat(path)
    write(path)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def replace(path):
    write(path + ".new")
    os.rename(path + ".new", path)


def swap(mount, a, b):
    """Exchanges two names, or inverts a directory and one below it."""
    a, b = sorted([a, b])
    is_below = b.startswith(a + "/")
    if a != b and (not is_below or os.path.isdir(b)):
        os.rename(b, f"{mount}/parked")
        os.rename(a, f"{mount}/parked/{rng.getrandbits(32)}" if is_below else b)
        os.rename(f"{mount}/parked", a)


def acl():
    entries = [(1, 7, -1), (2, rng.randrange(8), rng.randrange(9)), (4, 5, -1),
               (16, 7, -1), (32, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def change(mount):
    """Names come from a small set, so that they are often reused."""
    root, outside = f"{mount}/tree", f"{mount}/outside"
    names = paths(root)[1:] + paths(outside)[1:]
    directories = [path for path in names if os.path.isdir(path)]
    files = [path for path in names if os.path.isfile(path)]
    new = f"{rng.choice(directories + [root, root, outside])}/{rng.choice('abcdef')}"
    if len(directories) < 8 or len(files) < 12:
        return os.mkdir(new) if len(directories) < 8 else os.path.lexists(new) or write(new)
    file, directory, name = rng.choice(files), rng.choice(directories), rng.choice(names)
    rng.choice([
        lambda: os.mkdir(new),
        lambda: os.symlink(f"nowhere{rng.random()}", new),
        lambda: os.mkfifo(new),
        lambda: os.link(file, new),
        lambda: os.link(file, new),
        lambda: os.rename(name, new),
        lambda: os.rename(directory, new),
        lambda: swap(mount, name, rng.choice(names)),
        lambda: swap(mount, directory, rng.choice(directories)),
        lambda: subprocess.check_call(["rm", "-r", name]),
        lambda: write(file),
        lambda: write_unnoticed(file),
        lambda: replace(file),
        lambda: os.truncate(file, rng.randrange(200000)),
        lambda: subprocess.check_call(["fallocate", "-p", "-o", str(rng.randrange(9000)),
                                       "-l", "20000", file]),
        lambda: os.chmod(file, rng.randrange(0o10000)),
        lambda: os.lchown(name, rng.randrange(9), rng.randrange(9)),
        lambda: os.setxattr(rng.choice([file, directory]), "user.a",
                            rng.randbytes(rng.choice([9, 5000]))),
        lambda: os.setxattr(file, "system.posix_acl_access", acl()),
        lambda: os.setxattr(directory, "system.posix_acl_default", acl()),
    ])()


def change_many(mount, n):
    for _ in range(n):
        try:
            change(mount)
        except OSError as error:
            if error.errno not in (errno.EEXIST, errno.EINVAL, errno.EISDIR, errno.ENOTDIR,
                                   errno.ENOTEMPTY):
                raise
