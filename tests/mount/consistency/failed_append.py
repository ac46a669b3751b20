"""failed_append.py MOUNT OTHER-MOUNT, of a cluster that has room only for inline data."""
import errno
import os
import sys

from checks import run

START = 5 * 4096 + 100  # too large for an inline file
REFUSED = b"r" * 5000


def write(path, flags, data):
    fd = os.open(path, os.O_WRONLY | flags)
    try:
        os.pwrite(fd, data, START)
    finally:
        os.close(fd)


def replaced_appends(here, there):
    """Yield the path, a descriptor that has read the refused record, and the other record."""
    for size in (100, len(REFUSED), 3 * len(REFUSED)):
        path, other = f"{here}.{size}", f"{there}.{size}"
        with open(other, "wb") as file:
            file.truncate(START)
        try:
            write(path, os.O_APPEND, REFUSED)
        except OSError as error:
            assert error.errno == errno.ENOSPC, error
        else:
            raise AssertionError("the cluster is not full")
        fd = os.open(path, os.O_RDONLY)
        assert os.pread(fd, 1 << 16, START) == REFUSED
        write(other, os.O_SYNC, b"o" * size)  # inline
        yield path, fd, b"o" * size
        os.close(fd)


def open_descriptor_reads_the_other_record(here, there):
    for _, fd, record in replaced_appends(here, there):
        assert os.pread(fd, 1 << 16, START) == record, len(record)


def stat_shows_the_other_record(here, there):
    for path, fd, record in replaced_appends(here, there):
        assert os.stat(path).st_size == START + len(record), len(record)
        assert os.pread(fd, 1 << 16, START) == record, len(record)


def seek_finds_the_end_of_the_other_record(here, there):
    for _, fd, record in replaced_appends(here, there):
        assert os.lseek(fd, START, os.SEEK_HOLE) == START + len(record), len(record)


def lookup_caches_no_size_of_the_refused_record(here, there):
    for path, fd, record in replaced_appends(here, there):
        with open(os.devnull) as null:
            os.dup2(null.fileno(), fd)  # attributes are cached once the file is closed
        os.listdir(os.path.dirname(path))
        assert os.stat(path).st_size == START + len(record), len(record)


run([open_descriptor_reads_the_other_record, stat_shows_the_other_record,
     seek_finds_the_end_of_the_other_record, lookup_caches_no_size_of_the_refused_record],
    *sys.argv[1:3])
