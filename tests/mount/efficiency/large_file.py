"""Steps of large_file.sh on a sparse file with one short extent every 64 MiB.

    large_file.py STEP PATH EXTENTS"""
import errno
import os
import sys

STRIDE = 64 << 20
LENGTH = 512


def content(index, version=0):
    return f"{index:010} {version:04}\n".encode() * (LENGTH // 16)


def expect(fd, index, wanted):
    found = os.pread(fd, LENGTH, index * STRIDE)
    assert found == wanted, f"extent {index} has {found[:16]}, not {wanted[:16]}"


def create(fd, n):
    for index in range(n):
        os.pwrite(fd, content(index), index * STRIDE)
    os.fsync(fd)


def read(fd, n):
    for index in range(n // 2, n // 2 + 10):
        expect(fd, index, content(index))


def seek(fd, n):
    hole = os.lseek(fd, n // 4 * STRIDE, os.SEEK_HOLE)
    assert hole == n // 4 * STRIDE + 4096, hole
    assert os.lseek(fd, hole, os.SEEK_DATA) == (n // 4 + 1) * STRIDE


def write(fd, n):
    os.pwrite(fd, content(n // 3, 1), n // 3 * STRIDE)
    os.fsync(fd)


def reread(fd, n):
    """Read what another mount has just written, ten times."""
    other = os.open(os.environ["OTHER_PATH"], os.O_WRONLY)
    for version in range(2, 12):
        os.pwrite(other, content(n // 3, version), n // 3 * STRIDE)
        os.fsync(other)
        again = os.open(sys.argv[2], os.O_RDONLY)
        expect(again, n // 3, content(n // 3, version))
        os.close(again)
    os.close(other)


def data_offsets(fd):
    offset = 0
    while offset < os.fstat(fd).st_size:
        try:
            offset = os.lseek(fd, offset, os.SEEK_DATA)
        except OSError as error:
            assert error.errno == errno.ENXIO, error
            return
        yield offset
        offset = os.lseek(fd, offset, os.SEEK_HOLE)


def walk(fd, n):
    assert list(data_offsets(fd)) == list(range(0, n * STRIDE, STRIDE))


def clone(fd, n):
    target = os.open(sys.argv[2] + ".clone", os.O_RDWR | os.O_CREAT, 0o644)
    while os.copy_file_range(fd, target, 1 << 62) > 0:
        pass
    os.fsync(target)
    read(target, n)
    os.close(target)


def cut(fd, n):
    """Keep two extents, grow again, and write where an old extent was."""
    os.ftruncate(fd, 2 * STRIDE)
    os.ftruncate(fd, n * STRIDE)
    os.pwrite(fd, content(n - 2, 99), (n - 2) * STRIDE)
    os.fsync(fd)


def check_cut(fd, n):
    assert list(data_offsets(fd)) == [0, STRIDE, (n - 2) * STRIDE]
    expect(fd, 1, content(1))
    expect(fd, n - 2, content(n - 2, 99))
    for index in (2, n // 2, n - 3, n - 1):
        expect(fd, index, bytes(LENGTH))


STEPS = {step.__name__: step
         for step in (create, read, seek, write, reread, walk, clone, cut, check_cut)}

if __name__ == "__main__":
    file = os.open(sys.argv[2], os.O_RDWR | os.O_CREAT, 0o644)
    STEPS[sys.argv[1]](file, int(sys.argv[3]))
    os.close(file)
