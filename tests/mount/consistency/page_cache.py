"""page_cache.py WRITER-MOUNT READER-MOUNT READER-PID MOUNT-WITHOUT-LEASES: open descriptors and
mappings follow the changes of another mount, whatever becomes of size and mtime."""
import fcntl
import itertools
import mmap
import os
import signal
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from checks import eventually, run
from forms import sized

PAGE = mmap.PAGESIZE
SIZE = 16 * PAGE
MTIME_NS = 10**18


def content(number, size=SIZE):
    return bytes([number % 256]) * size


def replace(path, data):
    """Change the data and nothing else that stat shows, but for the ctime."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.pwrite(fd, data, 0)
    os.ftruncate(fd, len(data))
    os.utime(fd, ns=(MTIME_NS, MTIME_NS))
    os.fsync(fd)
    os.close(fd)


def open_cached(there, here, flags=os.O_RDONLY):
    replace(there, content(0))
    fd = os.open(here, flags)
    assert os.pread(fd, SIZE, 0) == content(0)
    return fd


def descriptor_reads_each_change_at_once(there, here):
    fd = open_cached(there, here)
    sizes = [SIZE, SIZE, SIZE + 100, SIZE + 200, 3 * SIZE, 100, 100, SIZE] * 3
    for number, size in enumerate(sizes, 1):
        replace(there, content(number, size))
        if number % 3 == 0:
            assert os.lseek(fd, 0, os.SEEK_END) == size, f"size after change {number}"
        assert os.pread(fd, 4 * SIZE, 0) == content(number, size), f"change {number}"


def own_change_of_attributes_hides_nothing(there, here):
    fd = open_cached(there, here)
    replace(there, content(1))
    os.fchmod(fd, 0o600)
    assert os.pread(os.open(here, os.O_RDONLY), SIZE, 0) == content(1)


def uncommitted_write_at_the_end_hides_nothing(there, _):
    """The committed size changes, but not the size that the kernel has."""
    fd = open_cached(there, there.replace(sys.argv[1], unleased_mount), os.O_RDWR)
    for number in range(1, 5):
        os.pwrite(fd, b"end", 2 * number * SIZE)
        assert os.pread(fd, SIZE, 0) == content(number - 1)
        replace(there, content(number, SIZE + number))
        assert os.pread(fd, SIZE, 0) == content(number), f"change {number}"


def mapping_follows_without_any_call(there, here):
    fd = open_cached(there, here)
    shared = mmap.mmap(fd, SIZE, prot=mmap.PROT_READ)
    private = mmap.mmap(fd, SIZE, flags=mmap.MAP_PRIVATE)
    for number in range(1, 5):
        replace(there, content(number))
        eventually(lambda: shared[:] == private[:] == content(number), f"change {number}")


def mapping_is_current_under_a_lock(there, here):
    fd = open_cached(there, here, os.O_RDWR)
    pages = mmap.mmap(fd, SIZE)
    for number in range(1, 4):
        with open(there, "r+b", buffering=0) as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            file.write(content(number))
        fcntl.lockf(fd, fcntl.LOCK_EX)
        assert pages[:] == content(number), f"change {number}"
        fcntl.lockf(fd, fcntl.LOCK_UN)


def mapping_is_current_under_a_leased_lock(there, here):
    fd = open_cached(there, here, os.O_RDWR)
    pages = mmap.mmap(fd, SIZE)
    for number, lock in enumerate([fcntl.flock, fcntl.lockf] * 3, 1):
        with open(there, "r+b") as file:
            file.write(content(number))
        for _ in range(3):
            lock(fd, fcntl.LOCK_SH)
            assert pages[:] == content(number), f"change {number}"
            lock(fd, fcntl.LOCK_UN)


def rewound_listing_is_current(there, here):
    os.mkdir(here)
    replace(f"{here}/0", b"")
    fd = os.open(here, os.O_RDONLY)
    os.utime(fd, ns=(MTIME_NS, MTIME_NS))
    for number in range(1, 5):
        assert len(os.listdir(fd)) == len(os.listdir(fd)) == number
        replace(f"{there}/{number}", b"")
        os.utime(there, ns=(MTIME_NS, MTIME_NS))
        if number % 2:
            os.stat(here)


def changes_drop_privileges_set_elsewhere(there, here):
    capability = struct.pack("<5I", 0x02000000, 1, 0, 0, 0)
    changes = [lambda fd: os.write(fd, b"x"), lambda fd: os.ftruncate(fd, 1),
               lambda fd: os.posix_fallocate(fd, 0, SIZE)]
    replace(there, b"")
    for change, flags, user in itertools.product(changes, (0, os.O_APPEND), (0, 1000)):
        fd = os.open(here, os.O_WRONLY | flags)
        os.write(fd, b"x")
        os.fsync(fd)
        os.chmod(there, 0o6777)
        os.setxattr(there, "security.capability", capability)
        os.seteuid(user)
        try:
            change(fd)
        finally:
            os.seteuid(0)
        os.close(fd)
        found = os.stat(there).st_mode & 0o7777, os.listxattr(there)
        assert found == (0o777 if user else 0o6777, []), (found, changes.index(change), flags, user)
        os.chmod(there, 0o666)


def mapping_follows_after_the_lease_has_expired(there, here):
    pages = mmap.mmap(open_cached(there, here), SIZE, prot=mmap.PROT_READ)
    assert pages[:] == content(0)
    os.kill(reader_pid, signal.SIGSTOP)
    try:
        replace(there, content(1))
    finally:
        os.kill(reader_pid, signal.SIGCONT)
    eventually(lambda: pages[:] == content(1), "the change during the pause")
    replace(there, content(2))
    eventually(lambda: pages[:] == content(2), "the next change")


def reads_that_wait_for_a_paused_mount_see_the_new_size(there, here):
    sizes = [SIZE // 2, SIZE * 2] * 8
    fds = [open_cached(f"{there}{i}", f"{here}{i}") for i in range(len(sizes))]
    for fd in fds:
        os.fstat(fd)
    with ThreadPoolExecutor(len(fds)) as pool:
        os.kill(reader_pid, signal.SIGSTOP)
        try:
            for i, size in enumerate(sizes):
                replace(f"{there}{i}", content(1, size))
            reads = [pool.submit(os.pread, fd, SIZE * 3, 0) for fd in fds]
        finally:
            os.kill(reader_pid, signal.SIGCONT)
    for fd, size, read in zip(fds, sizes, reads):
        assert read.result() == content(1, size), (size, len(read.result()), set(read.result()))
        os.close(fd)


def busy_mappings_lose_nothing(there, here):
    """Invalidations cross faults and writeback on both mounts. Each mount has its own page."""
    script = """import mmap, os, sys, time
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
mine, end = int(sys.argv[2]), time.monotonic() + float(sys.argv[3])
while time.monotonic() < end:
    pages[mine] = value = (pages[mine] + 1) % 255
    if value % 8 == 0:
        pages.flush()
    assert pages[:][mine] == value
pages[mine] = 255
pages.flush()"""
    pages = mmap.mmap(open_cached(there, here), SIZE, prot=mmap.PROT_READ)
    seconds = sized("0.5", "2")
    writers = [subprocess.Popen([sys.executable, "-c", script, path, str(i * PAGE), seconds])
               for i, path in enumerate(2 * [there, here])]
    assert [writer.wait(60) for writer in writers] == [0] * 4
    eventually(lambda: pages[:4 * PAGE:PAGE] == content(255, 4), "the last stores")


def set_mtime_survives_writeback(there, here):
    existing = open_cached(there, here, os.O_RDWR)
    created = os.open(here + ".new", os.O_RDWR | os.O_CREAT)
    os.ftruncate(created, SIZE)
    for fd, path in (existing, there), (created, there + ".new"):
        with mmap.mmap(fd, SIZE) as pages:
            pages[:] = content(1)
            os.utime(fd, ns=(5, 5))
            pages.flush()
            assert os.stat(path).st_mtime_ns == os.fstat(fd).st_mtime_ns == 5
            with open(path, "rb") as file:
                assert file.read() == content(1)
            pages[0] = 2
            pages.flush()
            assert abs(os.stat(path).st_mtime - time.time()) < 600, "a later store moves it"


reader_pid, unleased_mount = int(sys.argv[3]), sys.argv[4]
run([descriptor_reads_each_change_at_once, own_change_of_attributes_hides_nothing,
     uncommitted_write_at_the_end_hides_nothing,
     mapping_follows_without_any_call, mapping_is_current_under_a_lock,
     mapping_is_current_under_a_leased_lock, rewound_listing_is_current,
     *([changes_drop_privileges_set_elsewhere] if os.geteuid() == 0 else []),
     mapping_follows_after_the_lease_has_expired, busy_mappings_lose_nothing,
     reads_that_wait_for_a_paused_mount_see_the_new_size,
     set_mtime_survives_writeback], *sys.argv[1:3])
