"""Every way in which Linux lets a program read a file.

Each class takes an open descriptor, and has read(offset, size). The kernel asks the filesystem
before the ways of ASKING read, and does not before the others.
"""
import ctypes
import mmap
import os
import platform
import struct
import tempfile

libc = ctypes.CDLL(None, use_errno=True)
libc.syscall.restype = ctypes.c_long
libc.mmap.restype = ctypes.c_void_p
SIZE_MAX = 1 << 22


def call(*arguments):
    result = libc.syscall(*map(ctypes.c_long, arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def checked(result):
    if result < 0:
        raise OSError(-result, os.strerror(-result))
    return result


class Read:
    def __init__(self, fd):
        self.fd = fd

    def read(self, offset, size):
        return os.pread(self.fd, size, offset)


class Asynchronous(Read):
    def __init__(self, fd):
        super().__init__(fd)
        self.buffer = mmap.mmap(-1, SIZE_MAX)  # aligned for O_DIRECT
        self.address = ctypes.addressof(ctypes.c_char.from_buffer(self.buffer))


class Aio(Asynchronous):
    SETUP, SUBMIT, GET_EVENTS = (206, 209, 208) if platform.machine() == "x86_64" else (0, 2, 4)

    def __init__(self, fd):
        super().__init__(fd)
        self.context = ctypes.c_ulong()
        call(self.SETUP, 1, ctypes.addressof(self.context))

    def read(self, offset, size):
        block = ctypes.create_string_buffer(
            struct.pack("20xIQQq16x", self.fd, self.address, size, offset))
        pointer, event = ctypes.c_void_p(ctypes.addressof(block)), (ctypes.c_int64 * 4)()
        call(self.SUBMIT, self.context.value, 1, ctypes.addressof(pointer))
        call(self.GET_EVENTS, self.context.value, 1, 1, ctypes.addressof(event), 0)
        return self.buffer[:checked(event[2])]


class Uring(Asynchronous):
    """A ring of one entry, whose array of indexes stays at 0."""
    SETUP, ENTER, OP_READ, ENTRIES_OFFSET = 425, 426, 22, 0x10000000

    def __init__(self, fd):
        super().__init__(fd)
        parameters = (ctypes.c_uint32 * 30)()
        self.ring = call(self.SETUP, 1, ctypes.addressof(parameters))
        self.tail, self.head, self.results = parameters[11], parameters[20], parameters[25]
        self.n_results, self.n = parameters[1], 0
        self.rings = mmap.mmap(self.ring, self.results + 16 * self.n_results)
        self.entry = mmap.mmap(self.ring, 64, offset=self.ENTRIES_OFFSET)

    def read(self, offset, size):
        struct.pack_into(
            "B3xiQQI", self.entry, 0, self.OP_READ, self.fd, offset, self.address, size)
        struct.pack_into("I", self.rings, self.tail, self.n + 1)
        call(self.ENTER, self.ring, 1, 1, 1, 0, 0)
        result, = struct.unpack_from(
            "i", self.rings, self.results + 16 * (self.n % self.n_results) + 8)
        self.n += 1
        struct.pack_into("I", self.rings, self.head, self.n)
        return self.buffer[:checked(result)]


class Sendfile(Read):
    def __init__(self, fd):
        super().__init__(fd)
        self.target = os.memfd_create("target")

    def read(self, offset, size):
        os.lseek(self.target, 0, os.SEEK_SET)
        return os.pread(self.target, os.sendfile(self.target, self.fd, offset, size), 0)


class Splice(Read):
    def __init__(self, fd):
        super().__init__(fd)
        self.pipe = os.pipe()

    def read(self, offset, size):
        n = os.splice(self.fd, self.pipe[1], size, offset_src=offset)
        return os.read(self.pipe[0], n) if n > 0 else b""


class CopyRange(Read):
    def __init__(self, fd):
        super().__init__(fd)
        self.target = tempfile.TemporaryFile(
            dir=os.path.dirname(os.readlink(f"/proc/self/fd/{fd}")))

    def read(self, offset, size):
        target = self.target.fileno()
        return os.pread(target, os.copy_file_range(self.fd, target, size, offset, 0), 0)


class Mapping(Read):
    """write(2) ends where a load would raise SIGBUS. The rest of the last page has zeros."""

    def __init__(self, fd):
        super().__init__(fd)
        self.address = libc.mmap(
            None, ctypes.c_size_t(SIZE_MAX), mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long(0))
        self.target = os.memfd_create("target")

    def read(self, offset, size):
        n = libc.pwrite(
            self.target, ctypes.c_void_p(self.address + offset), ctypes.c_size_t(size),
            ctypes.c_long(0))
        return os.pread(self.target, max(n, 0), 0).rstrip(b"\0")


def has_uring():
    """Containers often forbid it."""
    try:
        os.close(Uring(-1).ring)
    except OSError as error:
        print(f"io_uring is not tested: {error}")
        return False
    return True


ASKING = [Read, Aio] + [Uring] * has_uring()
SILENT = [Sendfile, Splice, CopyRange, Mapping]
