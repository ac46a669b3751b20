"""Writes through a shared mapping.

Python's mmap is not used: it closes a duplicate of the descriptor, which releases fcntl locks and
consumes errors of writeback.
"""
import contextlib
import ctypes
import errno
import mmap
import os
from collections.abc import Iterator

from .recorder import libc

MAP_FAILED = ctypes.c_void_p(-1).value
libc.mmap64.restype = ctypes.c_void_p


@contextlib.contextmanager
def stored(fd: int, offset: int, data: bytes) -> Iterator[None]:
    """Store `data` within the file's size, and keep it mapped meanwhile."""
    size = ctypes.c_size_t(offset + len(data))
    address = libc.mmap64(None, size, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd,
                          ctypes.c_int64(0))
    if address == MAP_FAILED:
        raise OSError(ctypes.get_errno(), "mmap")
    try:
        _copy(data, address + offset)
        yield
    finally:
        libc.munmap(ctypes.c_void_p(address), size)


def _copy(data: bytes, address: int) -> None:
    """The kernel does the stores, so that a page that cannot be read gives EFAULT, not SIGBUS."""
    target = (ctypes.c_char * len(data)).from_address(address)
    with open(os.memfd_create("content"), "wb", buffering=0) as source:
        source.write(data)
        if os.preadv(source.fileno(), [target], 0) != len(data):
            raise OSError(errno.EFAULT, "store")
