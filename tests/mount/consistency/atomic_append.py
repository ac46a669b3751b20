"""atomic_append.py MOUNT MOUNT: programs on both append records, each by one call. Every record
is in the file once, whole and in its writer's order."""
import ctypes
import fcntl
import os
import struct
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from checks import run

HEADER = struct.Struct("<III")  # writer, number, size
SMALL = [5000, 100, 4096, 3092, 70001, 8192, 4095, 513]
LARGE = [(1 << 20) + 1, 3 << 20, 5000]

# System call numbers of io_setup, io_destroy, io_getevents and io_submit.
AIO_CALLS = {"x86_64": (206, 207, 208, 209), "aarch64": (0, 1, 4, 2)}
IOCB_CMD_PWRITE = 1


def record(writer, number, size):
    return HEADER.pack(writer, number, size).ljust(size, bytes([65 + writer]))


def describe_tear(offset, found, expected):
    n = len(os.path.commonprefix([found, expected]))
    return f"torn record at {offset}: {n} of {len(expected)} bytes, then {found[n:n + 16].hex()}"


def check_records(data, sizes):
    n_seen = [0, 0]
    offset = 0
    while offset < len(data):
        writer = data[offset]
        assert writer < 2 and n_seen[writer] < len(sizes), f"no record at {offset}"
        expected = record(writer, n_seen[writer], sizes[n_seen[writer]])
        found = data[offset:offset + len(expected)]
        assert found == expected, describe_tear(offset, found, expected)
        n_seen[writer] += 1
        offset += len(expected)
    assert n_seen == [len(sizes)] * 2, f"{n_seen} records"


def read_to_end(fd, size):
    """A read that coincides with an invalidation may end at the previous size, and the next one
    is correct (docs/consistency.md)."""
    return b"".join(iter(lambda: os.read(fd, size), b""))


def append_on_both(paths, open_file, sizes, write=os.write):
    """The writers start each record together, so that they compete for each one."""
    together = threading.Barrier(2, timeout=60)

    def append(writer, fd):
        for number, size in enumerate(sizes):
            together.wait()
            assert write(fd, record(writer, number, size)) == size
        os.close(fd)

    os.close(os.open(paths[0], os.O_WRONLY | os.O_CREAT))
    readers = [os.open(path, os.O_RDONLY) for path in paths]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(append, range(2), [open_file(path) for path in paths]))
    for fd in readers:
        check_records(read_to_end(fd, 3 * sum(sizes)), sizes)
        os.close(fd)


def open_with(flags):
    return lambda path: os.open(path, flags | os.O_APPEND)


def open_then_set_flag(path):
    fd = os.open(path, os.O_RDWR)
    fcntl.fcntl(fd, fcntl.F_SETFL, os.O_APPEND)
    return fd


def write_only(*paths):
    append_on_both(paths, open_with(os.O_WRONLY), SMALL + LARGE)


def read_write(*paths):
    append_on_both(paths, open_with(os.O_RDWR), SMALL)


def flag_set_by_fcntl(*paths):
    append_on_both(paths, open_then_set_flag, SMALL + LARGE)


def several_buffers(*paths):
    def write(fd, data):
        step = len(data) // 20 + 1
        return os.writev(fd, [data[i:i + step] for i in range(0, len(data), step)])

    append_on_both(paths, open_with(os.O_WRONLY), SMALL[:4] + LARGE[1:2], write)


def write_async(fd, data):
    """One write by Linux AIO, for which the kernel sends all requests at once."""
    setup, destroy, getevents, submit = AIO_CALLS[os.uname().machine]
    syscall = ctypes.CDLL(None).syscall
    context = ctypes.c_ulong(0)
    buffer = ctypes.create_string_buffer(data, len(data))
    iocb = ctypes.create_string_buffer(
        struct.pack("16xH2xIQQ24x", IOCB_CMD_PWRITE, fd, ctypes.addressof(buffer), len(data)))
    event = ctypes.create_string_buffer(32)
    one = ctypes.c_long(1)
    assert syscall(setup, 1, ctypes.byref(context)) == 0
    assert syscall(submit, context, one, ctypes.pointer(ctypes.pointer(iocb))) == 1
    assert syscall(getevents, context, one, one, event, None) == 1
    syscall(destroy, context)
    return struct.unpack("16xq8x", event.raw)[0]


def asynchronous_appends_keep_their_order(here, there):
    if os.uname().machine not in AIO_CALLS:
        return
    chunks = [os.urandom(5 << 20) for _ in range(3)]
    fd = os.open(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for chunk in chunks:
        assert write_async(fd, chunk) == len(chunk)
    os.close(fd)
    with open(there, "rb") as file:
        assert file.read() == b"".join(chunks), "reordered"


def reader_on_the_same_mount_sees_only_records(here, _):
    """Appends pass by the page cache, in which the last page is padded with zeros."""
    writer = os.open(here, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    reader = os.open(here, os.O_RDONLY)
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(lambda: [os.write(writer, b"x" * 100) for _ in range(1000)])
        data = b""
        while not writing.done():
            data += os.read(reader, 1 << 20)
    assert data + os.read(reader, 1 << 20) == b"x" * 100000


def append_follows_a_truncation(here, there):
    os.close(os.open(there, os.O_WRONLY | os.O_CREAT))
    fd = os.open(here, os.O_WRONLY | os.O_APPEND)
    for _ in range(5):
        os.write(fd, b"old")
    os.fsync(fd)
    os.truncate(there, 0)
    os.write(fd, b"new")
    os.close(fd)
    with open(there, "rb") as file:
        assert file.read() == b"new"


run([write_only, read_write, flag_set_by_fcntl, several_buffers,
     asynchronous_appends_keep_their_order,
     reader_on_the_same_mount_sees_only_records, append_follows_a_truncation], *sys.argv[1:])
