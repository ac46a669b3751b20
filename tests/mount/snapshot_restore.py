"""Random changes of a tree: each diff equals that of two walks, and applying it gives the
snapshot, forwards and backwards, also after it was killed in the middle.

usage: snapshot_restore.py GABION MOUNT SEED ROUNDS
"""
import collections
import errno
import hashlib
import json
import os
import random
import stat
import struct
import subprocess
import sys

GABION, MOUNT = sys.argv[1:3]
ROOT, OUTSIDE = f"{MOUNT}/tree", f"{MOUNT}/outside"
rng = random.Random(int(sys.argv[3]))

Entry = collections.namedtuple("Entry", "ino parent name content")


def snapshot(*words):
    return json.loads(subprocess.check_output([GABION, "snapshot", *words, "--json"]))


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


def swap(a, b):
    """Exchanges two names, or inverts a directory and one below it."""
    a, b = sorted([a, b])
    is_below = b.startswith(a + "/")
    if a != b and (not is_below or os.path.isdir(b)):
        os.rename(b, f"{MOUNT}/parked")
        os.rename(a, f"{MOUNT}/parked/{rng.getrandbits(32)}" if is_below else b)
        os.rename(f"{MOUNT}/parked", a)


def acl():
    entries = [(1, 7, -1), (2, rng.randrange(8), rng.randrange(9)), (4, 5, -1),
               (16, 7, -1), (32, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def change():
    """Names come from a small set, so that they are often reused."""
    names = paths(ROOT)[1:] + paths(OUTSIDE)[1:]
    directories = [path for path in names if os.path.isdir(path)]
    files = [path for path in names if os.path.isfile(path)]
    new = f"{rng.choice(directories + [ROOT, ROOT, OUTSIDE])}/{rng.choice('abcdef')}"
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
        lambda: swap(name, rng.choice(names)),
        lambda: swap(directory, rng.choice(directories)),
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


def change_many(n):
    for _ in range(n):
        try:
            change()
        except OSError as error:
            if error.errno not in (errno.EEXIST, errno.EINVAL, errno.EISDIR, errno.ENOTDIR,
                                   errno.ENOTEMPTY):
                raise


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
        change_many(30 if trees else 60)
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
