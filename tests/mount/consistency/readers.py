"""One mount changes files that programs on another keep open, and read in every way of ways.py.

    readers.py WRITER-MOUNT READER-MOUNT CHANGES

No read may return a byte that was not written. The reads must be linearizable if the kernel asks
first, or if they follow a lock or a stat. The others must catch up by themselves.
"""
import concurrent.futures
import fcntl
import os
import random
import sys
import threading
import time
from pathlib import Path

import linear
import ways

THERE, HERE = map(Path, sys.argv[1:3])
N_CHANGES = int(sys.argv[3])
PATIENCE = 120
LINE = b"x" * 36 + b"\n"
NOTES_AT = 8192


def after_nothing(_):
    pass


def after_a_lock(fd):
    fcntl.flock(fd, fcntl.LOCK_SH)
    fcntl.flock(fd, fcntl.LOCK_UN)


class Log:
    """Its value is the number of its lines. Each reader continues from where it was."""
    initial = LINE
    strict = [(way, after_a_lock) for way in ways.SILENT] + [(ways.Sendfile, os.fstat)]

    @staticmethod
    def change(fd, value):
        os.pwrite(fd, LINE, value * len(LINE))

    @staticmethod
    def read(way, known):
        start, data = (known + 1) * len(LINE), b""
        while more := way.read(start + len(data), 8192):
            data += more
        assert data == (LINE * (len(data) // len(LINE) + 1))[:len(data)], f"{way} has read {data}"
        return known + len(data) // len(LINE)


class Table:
    """Its value is in its first bytes. The reader's mount keeps writing to another page."""
    initial = b"%07d\n" % 0 + b"." * NOTES_AT
    strict = [(way, after_a_lock) for way in ways.SILENT]

    @staticmethod
    def change(fd, value):
        os.pwrite(fd, b"%07d\n" % value, 0)

    @staticmethod
    def read(way, _):
        return int(way.read(0, 8))


def keep_busy(stop, work):
    while not stop.wait(0.002):
        work()


def follow(kind, way, prepare, stop, history):
    """`history` is None for a reader that may lag."""
    value, deadline = 0, None
    while value < N_CHANGES:
        deadline = deadline or (stop.is_set() and time.monotonic() + PATIENCE)
        begin = time.monotonic()
        assert not deadline or begin < deadline, f"{way} stays at {value}"
        prepare(way.fd)
        value = kind.read(way, value)
        if history is not None:
            history.append(linear.Call(
                begin, time.monotonic(),
                lambda _, state, value=value: [(None, state)] * (state == value),
                True, f"{type(way).__name__} {prepare.__name__} has read {value}"))
        time.sleep(random.uniform(0, 0.004))


def change(kind, path, history):
    with open(path, "r+b", buffering=0) as file:
        for value in range(1, N_CHANGES + 1):
            begin = time.monotonic()
            kind.change(file.fileno(), value)
            history.append(
                linear.Call(begin, time.monotonic(), lambda _, __, value=value: [(None, value)]))
            time.sleep(random.uniform(0, 0.02))


def check(kind, name, strict, lagging, is_busy):
    """O_RDWR keeps the mount from choosing direct I/O."""
    (THERE / name).write_bytes(kind.initial)
    history, stop = [], threading.Event()
    readers = [(way(os.open(HERE / name, os.O_RDWR)), prepare, history if is_strict else None)
               for group, is_strict in ((strict, True), (lagging, False)) for way, prepare in group]
    notes = os.open(HERE / name, os.O_WRONLY)
    chores = [lambda: os.stat(HERE / name),
              lambda: [entry.stat() for entry in os.scandir(HERE)]] * is_busy
    chores += [lambda: os.pwrite(notes, b"alive", NOTES_AT)] * (is_busy and kind is Table)
    with concurrent.futures.ThreadPoolExecutor(len(readers) + len(chores) + 1) as pool:
        jobs = [pool.submit(follow, kind, way, prepare, stop, calls)
                for way, prepare, calls in readers]
        jobs += [pool.submit(keep_busy, stop, chore) for chore in chores]
        try:
            change(kind, THERE / name, history)
        finally:
            stop.set()
        for job in jobs:
            job.result()
    if found := linear.first_impossible(history, 0):
        sys.exit(f"{name}: {found[0].text}, but the value was one of {found[1]}")
    print(f"{name}: {len(history)} calls are linearizable")


def check_truncations():
    """Only a reply or a read can lower the kernel's size."""
    path = THERE / "cut"
    path.write_bytes(b"a")
    readers = [way(os.open(HERE / "cut", os.O_RDWR)) for way in ways.ASKING + ways.SILENT]
    for n in range(N_CHANGES // 2):
        data, way = b"%c" % (65 + n % 26) * random.randrange(1, 20000), readers[n % len(readers)]
        path.write_bytes(data)
        if n % 3 == 0:
            assert os.lseek(way.fd, 0, os.SEEK_END) == len(data)
        if type(way) in ways.SILENT:
            after_a_lock(way.fd)
        found = way.read(0, 30000)
        assert found == data, f"{way} has read {len(found)} bytes of {set(found)}, not {len(data)}"


def seek_after_cuts(name):
    writer = os.open(THERE / name, os.O_RDWR | os.O_CREAT)
    fd = os.open(HERE / name, os.O_RDWR)
    for _ in range(min(N_CHANGES, 500)):
        os.pwrite(writer, b"x" * 9000, 0)
        os.pread(fd, 9000, 0)
        os.ftruncate(writer, 100)
        threading.Thread(target=os.utime, args=[THERE / name]).start()
        assert os.lseek(fd, 0, os.SEEK_END) == 100


def check_seeks_after_cuts():
    """The kernel discards a reply that an invalidation crosses, here about one in 500."""
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(seek_after_cuts, [f"sought-{n}" for n in range(16)]))


def check_readers_after_a_cut():
    """The kernel takes its size from only the first of several short READs that are in flight."""
    part = 1 << 18
    writer = os.open(THERE / "parts", os.O_RDWR | os.O_CREAT)
    for kind in ways.Read, ways.Sendfile:
        readers = [kind(os.open(HERE / "parts", os.O_RDWR)) for _ in range(4)]
        with concurrent.futures.ThreadPoolExecutor(len(readers)) as pool:
            for n in range(12):
                os.pwrite(writer, b"x" * part * len(readers), 0)
                os.fsync(writer)
                assert os.pread(readers[0].fd, 1, 0) == b"x"
                size = random.randrange(1, 20000)
                os.ftruncate(writer, size)
                if kind is ways.Sendfile:
                    after_a_lock(readers[0].fd)
                for i in (3, 2, 1, 0) if n % 2 else ():
                    os.posix_fadvise(readers[0].fd, i * part, 65536, os.POSIX_FADV_WILLNEED)
                reads = [pool.submit(way.read, i * part, 60000) for i, way in enumerate(readers)]
                found = [len(read.result()) for read in reads]
                assert found == [size, 0, 0, 0], f"{readers[0]} has read {found} of {size} bytes"


def check_last_page_after_a_cut():
    """The READ of one page cannot be refused. Other READs and local writes cross it."""
    page = 4096
    writer = os.open(THERE / "page", os.O_RDWR | os.O_CREAT)
    far, *readers = [kind(os.open(HERE / "page", os.O_RDWR))
                     for kind in [ways.Read, *ways.ASKING, ways.Sendfile]]
    for way in readers:
        os.posix_fadvise(way.fd, 0, 0, os.POSIX_FADV_RANDOM)

    def write_until(stop):
        while not stop.is_set():
            os.pwrite(far.fd, b"x", 0)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for n in range(min(N_CHANGES // 2, 500)):
            way, size = readers[n % len(readers)], random.randrange(1, page)
            os.pwrite(writer, b"x" * 200000, 0)
            assert os.pread(far.fd, 1, 0) == b"x"
            os.ftruncate(writer, page + size)
            stop = threading.Event()
            writes = pool.submit(write_until, stop)
            try:
                if type(way) in ways.SILENT:
                    after_a_lock(way.fd)
                beyond = pool.submit(far.read, 100000, page)
                found = [len(way.read(page, page)), len(beyond.result())]
            finally:
                stop.set()
            writes.result()
            assert found == [size, 0], f"{way} has read {found} of {size} bytes"


def check_write_beyond_the_end():
    """The kernel raises its size for a local write, over what another mount has appended."""
    for n, gap in enumerate((10, 5000)):
        name = f"gap{n}"
        (THERE / name).write_bytes(b"a")
        way = ways.Sendfile(os.open(HERE / name, os.O_RDWR))
        assert way.read(0, 9) == b"a"
        with open(THERE / name, "ab") as file:
            file.write(b"b" * gap)
        os.pwrite(way.fd, b"c", 1 + gap)
        assert way.read(0, 9000) == b"a" + b"b" * gap + b"c"


def main():
    asking = [(way, after_nothing) for way in ways.ASKING]
    silent = [(way, after_nothing) for way in ways.SILENT]
    for kind in Log, Table:
        name = kind.__name__.lower()
        check(kind, f"{name}-asked", asking, silent, True)
        check(kind, f"{name}-locked", kind.strict, [], False)
    check(Log, "log-alone", [], silent, False)
    check_truncations()
    check_seeks_after_cuts()
    check_readers_after_a_cut()
    check_last_page_after_a_cut()
    check_write_beyond_the_end()


main()
