"""The calls on ranges of files that Python lacks."""
import ctypes
import mmap
import os

KEEP_SIZE, PUNCH, ZERO = 1, 3, 16  # modes of fallocate(2)
MS_SYNC = 4

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p


def check(has_failed, name):
    if has_failed:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def fallocate(fd, mode, offset, length):
    check(libc.fallocate(fd, mode, ctypes.c_long(offset), ctypes.c_long(length)), "fallocate")


class Mapping:
    """A shared mapping that keeps no descriptor, unlike mmap.mmap. Closing a descriptor, as each
    child process does, writes the pages back."""

    def __init__(self, fd, size):
        self.size = size
        self.address = libc.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ | mmap.PROT_WRITE,
                                 mmap.MAP_SHARED, fd, ctypes.c_long(0))
        check(self.address == ctypes.c_void_p(-1).value, "mmap")

    def store(self, offset, data):
        assert offset + len(data) <= self.size
        ctypes.memmove(self.address + offset, data, len(data))

    def protect(self):
        check(libc.mprotect(ctypes.c_void_p(self.address), ctypes.c_size_t(self.size),
                            mmap.PROT_READ), "mprotect")

    def sync(self):
        check(libc.msync(ctypes.c_void_p(self.address), ctypes.c_size_t(self.size), MS_SYNC),
              "msync")

    def close(self):
        check(libc.munmap(ctypes.c_void_p(self.address), ctypes.c_size_t(self.size)), "munmap")
