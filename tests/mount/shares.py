"""shares.py READER WRITER: two mounts of one filesystem. Each change is made just
after the reader has looked at everything; then both must see the same."""
import errno
import os
import stat
import sys

PATHS = ["", "file", "link", "new", "sub", "sub/inner", "sub/file", "moved", "moved/inner", "empty"]


def write(path, data, mode="w"):
    with open(path, mode) as file:
        file.write(data)


def make(base):
    os.makedirs(f"{base}/sub")
    os.mkdir(f"{base}/empty")
    write(f"{base}/file", "first")
    write(f"{base}/sub/inner", "inner")
    os.link(f"{base}/file", f"{base}/link")


def attributes(found):
    return found.st_ino, found.st_mode, found.st_nlink, found.st_uid, found.st_size, found.st_mtime_ns


def look_at(path):
    try:
        found = os.stat(path)
    except FileNotFoundError:
        return None
    xattrs = {name: os.getxattr(path, name) for name in os.listxattr(path)}
    if stat.S_ISDIR(found.st_mode):
        return attributes(found), xattrs, sorted(os.listdir(path))
    with open(path) as file:
        return attributes(found), xattrs, file.read()


def look(base, fd):
    """The open file first: a lookup would tell the kernel of it."""
    held = attributes(os.fstat(fd)), os.pread(fd, 100, 0)
    return {"open": held} | {path: look_at(f"{base}/{path}") for path in reversed(PATHS)}


def unlink_under_lease(base):
    for _ in range(3):
        write(f"{base}/new", "")
        os.unlink(f"{base}/new")
    os.unlink(f"{base}/link")


CHANGES = {
    "create": lambda base: write(f"{base}/new", "new"),
    "overwrite": lambda base: write(f"{base}/file", "other", "r+"),
    "append": lambda base: write(f"{base}/file", "more", "a"),
    "truncate": lambda base: os.truncate(f"{base}/file", 2),
    "chmod": lambda base: os.chmod(f"{base}/file", 0o600),
    "chmod of a directory": lambda base: os.chmod(f"{base}/sub", 0o700),
    "setxattr": lambda base: os.setxattr(f"{base}/file", "user.a", b"b"),
    "link": lambda base: os.link(f"{base}/file", f"{base}/sub/file"),
    "unlink": lambda base: os.unlink(f"{base}/link"),
    "unlink under a lease": unlink_under_lease,
    "replace": lambda base: os.rename(f"{base}/sub/inner", f"{base}/link"),
    "move a directory": lambda base: os.rename(f"{base}/sub", f"{base}/moved"),
    "rmdir": lambda base: os.rmdir(f"{base}/empty"),
}


def check(what, maker, reader, writer):
    make(maker)
    read = os.open(f"{reader}/file", os.O_RDONLY)
    before = look(reader, read)
    CHANGES[what](writer)
    seen = look(reader, read)
    written = os.open(f"{writer}/file", os.O_RDONLY)
    truth = look(writer, written)
    os.close(read)
    os.close(written)
    wrong = {path: (seen[path], truth[path]) for path in seen if seen[path] != truth[path]}
    if wrong or seen == before:
        sys.exit(f"{what} in {maker}: seen, and true: {wrong}")


def check_removed(base):
    """As for a stat(2) that has found the name just before: the file is as it
    was, or not there at all."""
    os.mkdir(base)
    write(f"{base}/file", "bytes")
    found = os.open(f"{base}/file", os.O_PATH)
    os.unlink(f"{base}/file")
    try:
        if os.fstat(found).st_size != len("bytes"):
            sys.exit("a file has lost its size with its name")
    except OSError as error:
        if error.errno != errno.ESTALE:
            raise
    os.close(found)


def check_moved(reader, writer):
    """The kernel takes a name that it has listed along to another directory."""
    for directory in ("from", "to"):
        os.makedirs(f"{writer}/{directory}")
    write(f"{writer}/from/file", "")
    source = os.open(f"{reader}/from", os.O_PATH)
    target = os.open(f"{reader}/to", os.O_PATH)
    others = os.open(f"{writer}/to", os.O_PATH)
    os.listdir(f"{reader}/from")
    os.rename("file", "file", src_dir_fd=source, dst_dir_fd=target)
    os.rename("file", "other", src_dir_fd=others, dst_dir_fd=others)
    if os.access("file", os.F_OK, dir_fd=target):
        sys.exit(f"{reader}: a name that was listed and moved is believed in")
    for fd in (source, target, others):
        os.close(fd)


def main(reader, writer):
    """Near the root directories are at several shards; further down, at one."""
    os.makedirs(f"{writer}/a/b/c")
    for n, what in enumerate(CHANGES):
        check_removed(f"{writer}/a/b/c/{n}")
        check_moved(f"{reader}/a/b/c/{n}m", f"{writer}/a/b/c/{n}m")
        for place in (f"{n}", f"a/b/c/{n}"):
            for maker, name in ((reader, f"{place}r"), (writer, f"{place}w")):
                check(what, f"{maker}/{name}", f"{reader}/{name}", f"{writer}/{name}")


main(*sys.argv[1:])
