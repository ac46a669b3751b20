"""creators.py MOUNT SECOND-MOUNT [bypass]: new files, whose creators may bypass the page cache."""
import ctypes
import mmap
import os
import shutil
import stat
import struct
import subprocess
import sys

import checks
import ranges
from forms import sized

PAGE, MIB = mmap.PAGESIZE, 1 << 20
DATA = os.urandom(MIB)
CREATE = os.O_WRONLY | os.O_CREAT | os.O_EXCL
TEMPORARY = os.O_RDWR | os.O_EXCL
SYS_CACHESTAT = 451


def read(path):
    with open(path, "rb") as file:
        return file.read()


def is_cached(path, flags, reads=False):
    """Write a new file, and return whether the kernel has kept its pages."""
    fd = os.open(path, flags | os.O_CREAT)
    os.write(fd, DATA)
    whole, counts = (ctypes.c_uint64 * 2)(), (ctypes.c_uint64 * 5)()
    ranges.check(ranges.libc.syscall(SYS_CACHESTAT, fd, whole, counts, 0), "cachestat")
    assert not reads or os.pread(fd, MIB, 0) == DATA
    os.close(fd)
    assert read(path) == DATA
    return counts[0] > 0


def only_creators_that_may_read_use_the_cache(path, _):
    assert not is_cached(path, os.O_WRONLY)
    assert is_cached(path, os.O_WRONLY), "the file is not new"
    assert all(is_cached(f"{path}.database{i}", os.O_RDWR) for i in range(5))
    assert all(is_cached(f"{path}.read{i}", TEMPORARY, reads=True) for i in range(5))
    assert [is_cached(f"{path}.series{i}", TEMPORARY) for i in range(5)] == [True] * 3 + [False] * 2
    assert not is_cached(f"{path}.surprise", TEMPORARY, reads=True)
    assert is_cached(f"{path}.next", TEMPORARY)


def the_last_file_of_a_series_can_be_mapped(path, other):
    for i in range(4):
        os.close(os.open(f"{path}.{i}", TEMPORARY | os.O_CREAT))
    with open(path, "x+b", buffering=0) as file:
        file.write(b"a" * 5000)
        with mmap.mmap(file.fileno(), 5000) as shared:
            shared[1:2] = b"s"
            os.pwrite(file.fileno(), b"w", 2)
            shared[3:4] = b"s"
            assert os.pread(file.fileno(), 5, 0) == shared[:5] == b"aswsa"
    assert read(other) == b"asws".ljust(5000, b"a")


def other_handles_follow_the_creator(path, other):
    fd = os.open(path, CREATE)
    os.write(fd, b"a" * 5000)
    with open(path, "r+b", buffering=0) as file, mmap.mmap(file.fileno(), 5000) as shared, \
            mmap.mmap(file.fileno(), 5000, mmap.MAP_PRIVATE) as private:
        assert file.read() == shared[:] == private[:] == b"a" * 5000
        shared[1:2] = b"s"
        os.pwrite(fd, b"w", 2)
        os.write(fd, b"b" * 5000)
        wanted = b"asw" + b"a" * 4997 + b"b" * 5000
        assert os.pread(file.fileno(), MIB, 0) == wanted
        assert shared[:] == private[:] == wanted[:5000]
        os.lseek(fd, 0, os.SEEK_END)
        assert os.sendfile(fd, file.fileno(), 0, 10000) == 10000
    os.close(fd)
    assert read(path) == read(other) == wanted * 2


def stores_undo_no_write_to_their_page(path, other):
    fd = os.open(path, CREATE)
    os.write(fd, bytes(PAGE))
    n_rounds = sized(1000, 20000)
    with open(path, "r+b", buffering=0) as file, mmap.mmap(file.fileno(), PAGE) as shared:
        if (child := os.fork()) == 0:
            n = 0
            while shared[-1] == 0:
                if shared[:8] != struct.pack("Q", n):
                    os._exit(1)
                n += 1
                shared[:8] = struct.pack("Q", n)
                if n % 64 == 0:
                    shared.flush()
            os._exit(0)
        try:
            for i in range(1, n_rounds + 1):
                os.pwrite(fd, struct.pack("Q", i), 64)
                assert shared[64:72] == struct.pack("Q", i), f"write {i} is lost"
        finally:
            shared[-1] = 1
            status = os.waitpid(child, 0)[1]
        assert status == 0, "a store is lost"
        shared.flush()
        os.close(fd)
        assert read(other) == shared[:]


def a_new_program_runs(path, _):
    shutil.copy(shutil.which("true"), path)
    subprocess.run([path], check=True)


def a_users_write_clears_set_id_bits(path, _):
    fd = os.open(path, CREATE, 0o6755)
    assert os.fstat(fd).st_mode & stat.S_ISUID
    subprocess.run(["setpriv", "--bounding-set=-fsetid", "echo", "x"], stdout=fd, check=True)
    assert stat.S_IMODE(os.fstat(fd).st_mode) & 0o6000 == 0
    os.close(fd)


checks.run([only_creators_that_may_read_use_the_cache] * (sys.argv[3:] == ["bypass"]) +
           [other_handles_follow_the_creator, the_last_file_of_a_series_can_be_mapped,
            stores_undo_no_write_to_their_page, a_new_program_runs,
            a_users_write_clears_set_id_bits], *sys.argv[1:3])
