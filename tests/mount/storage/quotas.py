"""The system calls of quotas.sh, which has set the quotas.

    quotas.py calls MOUNT
    quotas.py nameless DIR SAME-DIR-ON-ANOTHER-MOUNT
    quotas.py race LIMIT DIR...
"""
import contextlib
import errno
import mmap
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MIB = 1 << 20


def refused(call, *arguments, code=errno.EDQUOT):
    try:
        call(*arguments)
    except OSError as error:
        assert error.errno == code, error
    else:
        raise AssertionError(f"{call} has succeeded")


def fill(path, piece=64 << 10):
    """Write until the quota refuses. What was accepted must be stored."""
    written = 0
    with open(path, "wb", buffering=0) as file:
        try:
            while written < 1 << 30:
                written += file.write(bytes(piece))
        except OSError as error:
            assert error.errno == errno.EDQUOT, error
        os.fsync(file.fileno())
    assert os.stat(path).st_size == written
    return written


def check_bytes():
    os.makedirs("bytes/a/b")
    assert fill("bytes/a/b/big") == MIB
    space = os.statvfs("bytes/a")
    assert (space.f_blocks * space.f_frsize, space.f_bavail) == (MIB, 0), space
    assert os.statvfs(".").f_bavail > 0

    file = os.open("bytes/a/b/big", os.O_RDWR)
    os.pwrite(file, b"overwritten", 5)
    os.truncate(file, 2 * MIB)
    refused(os.pwrite, file, b"hole", MIB + 5)
    refused(os.posix_fallocate, file, MIB, 4096)
    refused(os.copy_file_range, file, file, 4096, 0, MIB)
    os.close(file)
    os.rename("bytes/a/b/big", "bytes/big")
    os.link("bytes/big", "bytes/a/link")

    os.makedirs("outside/tree")
    Path("outside/tree/file").write_bytes(bytes(MIB // 2))
    refused(os.rename, "outside/tree", "bytes/tree")
    refused(os.rename, "outside/tree/file", "bytes/file")
    refused(os.link, "outside/tree/file", "bytes/file")
    os.unlink("bytes/big")
    refused(Path("bytes/new").write_bytes, b"1")
    os.unlink("bytes/a/link")
    os.rename("outside/tree", "bytes/tree")
    assert fill("bytes/tree/rest") == MIB // 2
    os.rename("bytes/tree", "outside/tree")
    Path("outside/tree/free").write_bytes(bytes(2 * MIB))
    assert fill("bytes/again") == MIB


def check_reservation():
    """Half of the quota is preallocated, in two ranges."""
    quarter = MIB // 4
    file = os.open("reserved/file", os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(file, 0, quarter)
    os.posix_fallocate(file, 2 * quarter, quarter)
    assert fill("reserved/rest") == MIB // 2
    os.posix_fallocate(file, 0, quarter)
    refused(os.pwrite, file, b"gap", quarter)
    os.pwrite(file, bytes(quarter), 0)
    os.fsync(file)
    refused(os.pwrite, file, b"end", 3 * quarter)
    os.pwrite(file, bytes(quarter // 2), 2 * quarter)
    os.fsync(file)
    os.truncate(file, 2 * quarter)
    os.close(file)
    assert fill("reserved/freed") == quarter


def check_mapping():
    """Only the pages that are holes need room."""
    page = mmap.PAGESIZE
    with open("mapped/file", "w+b", buffering=0) as file:
        file.truncate(4 * MIB)
        os.pwrite(file.fileno(), b"1", 2 * MIB)
        with mmap.mmap(file.fileno(), 0) as mapping:
            mapping[:MIB - page] = b"a" * (MIB - page)
            mapping.flush()
            os.pwrite(file.fileno(), bytes(page - 1), 3 * MIB)
            mapping[2 * MIB:2 * MIB + page] = b"b" * page
            mapping.flush()
            mapping[page:2 * MIB] = b"c" * (2 * MIB - page)
            refused(mapping.flush)
        with contextlib.suppress(OSError):  # the kernel may report it again
            file.close()
    expected = b"a" * page + b"c" * (MIB - 2 * page) + bytes(MIB + page) + b"b" * page
    assert Path("mapped/file").read_bytes().rstrip(b"\0") == expected


def check_files():
    for i in range(5):
        os.mkdir(f"files/{i}")
        Path(f"files/{i}/file").write_text("data")
    refused(os.mkdir, "files/0/more")
    refused(os.symlink, "0", "files/more")
    refused(Path("files/more").touch)
    assert (os.statvfs("files").f_files, os.statvfs("files").f_ffree) == (10, 0)
    os.unlink("files/4/file")
    os.mkfifo("files/more")


def check_owners():
    Path("owned").touch()
    os.chown("owned", 4001, 0)
    assert fill("owned") == MIB
    refused(os.chown, "files/0/file", 4001, -1)
    os.chown("owned", 4003, -1)
    os.chown("files/0/file", 4001, -1)

    os.mkdir("team")
    os.chown("team", 0, 4002)
    os.chmod("team", 0o2775)
    Path("team/one").touch()
    refused(Path("team/two").touch)


def check_links():
    """A file counts under a quota as soon as one of its names is there."""
    os.makedirs("scratch/tree/deep")
    for name in "abc":
        Path("scratch", name).write_bytes(bytes(MIB // 2))
        os.link(f"scratch/{name}", f"scratch/tree/deep/{name}")
    refused(os.rename, "scratch/tree", "links/tree")
    os.link("scratch/a", "links/a")
    os.rename("scratch/tree/deep/c", "scratch/d")
    os.rename("scratch/tree", "links/tree")
    os.link("scratch/a", "links/again")
    refused(os.link, "scratch/c", "links/c")
    with open("scratch/a", "ab", buffering=0) as file:
        refused(file.write, b"1")
    refused(os.link, "links/a", "nameless/a", code=errno.EXDEV)
    refused(os.rename, "links/tree", "nameless/tree", code=errno.EXDEV)
    shutil.rmtree("links/tree")
    os.rename("scratch/d", "links/d")
    refused(os.link, "scratch/b", "links/b")
    for name in "a", "again", "d":
        os.unlink(f"links/{name}")
    shutil.rmtree("scratch")


def check_xattrs():
    Path("xattrs/file").touch()
    os.setxattr("xattrs/file", "user.a", bytes(60000))
    refused(os.setxattr, "xattrs/file", "user.b", bytes(60000))
    os.removexattr("xattrs/file", "user.a")
    os.setxattr("xattrs/file", "user.b", bytes(60000))
    os.unlink("xattrs/file")


def await_room(directory):
    deadline = time.monotonic() + 120
    while os.statvfs(directory).f_bavail == 0:
        assert time.monotonic() < deadline, os.statvfs(directory)
        time.sleep(0.1)


def check_nameless(here, there):
    """A removed file counts on all mounts until it is closed."""
    (here / "tmp").mkdir()
    with open(here / "tmp/file", "wb", buffering=0) as file:
        shutil.rmtree(here / "tmp")
        file.write(bytes(MIB))
        refused(file.write, b"1")
        refused((there / "other").write_bytes, b"1")
    await_room(here)
    (here / "file").write_bytes(bytes(MIB))
    file = os.open(here / "file", os.O_PATH)
    os.rename(here / "other", here / "file")
    refused((here / "file").write_bytes, bytes(MIB))
    os.close(file)
    await_room(there)


def race(limit, directories):
    def write(number):
        own = Path(directories[number], str(number))
        own.mkdir()
        return fill(own / "file", 128 << 10)

    begin = time.monotonic()
    with ThreadPoolExecutor(len(directories)) as pool:
        written = sum(pool.map(write, range(len(directories))))
    print(f"overshoot with {len(directories)} writing mounts: {written - limit} bytes,"
          f" after {time.monotonic() - begin:.1f} s")
    assert limit - (128 << 10) < written <= limit + 8 * MIB


if sys.argv[1] == "race":
    race(int(sys.argv[2]), sys.argv[3:])
elif sys.argv[1] == "nameless":
    check_nameless(*map(Path, sys.argv[2:]))
else:
    os.chdir(sys.argv[2])
    check_bytes()
    check_reservation()
    check_mapping()
    check_files()
    check_owners()
    check_links()
    check_xattrs()
