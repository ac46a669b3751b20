"""munmap.py MOUNT SECOND-MOUNT: no call overtakes the stores that munmap writes back.

Before Linux 6.16, munmap only starts the write-back. Two mounts take turns at adding one to the
counters in a file, and hand it over in one of several ways."""
import contextlib
import fcntl
import os
import subprocess
import sys

import checks
import ranges
from forms import sized

PAGE = 4096
TURNS = sized(12, 200)


def counters(fd, offsets):
    return {int.from_bytes(os.pread(fd, 4, offset), "little") for offset in offsets}


def take_turns(paths, hand_over, offsets=range(0, 64 * PAGE, PAGE), n_mappings=1):
    """`hand_over` gets the path and the descriptor, after the file has been unmapped."""
    with open(paths[0], "wb") as file:
        file.write(bytes(offsets.stop))
    with open(paths[0], "r+b") as first, open(paths[1], "r+b") as second:
        fds, value = [first.fileno(), second.fileno()], 0
        for turn in range(TURNS):
            fd, other = fds[turn % 2], fds[1 - turn % 2]
            with hand_over(paths[turn % 2], fd):
                for _ in range(n_mappings):
                    value += 1
                    with contextlib.closing(ranges.Mapping(fd, offsets.stop)) as mapping:
                        for offset in offsets:
                            mapping.store(offset, value.to_bytes(4, "little"))
            found = counters(other, offsets[::-1])
            assert found == {value}, (turn, found, value)


@contextlib.contextmanager
def under_flock(_, fd):
    fcntl.flock(fd, fcntl.LOCK_EX)
    yield
    fcntl.flock(fd, fcntl.LOCK_UN)


def an_unlock_follows_the_stores(*paths):
    take_turns(paths, under_flock)


def an_unlock_follows_more_writebacks_than_the_kernel_queues(*paths):
    take_turns(paths, under_flock, offsets=range(0, 300 * PAGE, 2 * PAGE))


def an_unlock_follows_the_second_writeback_of_a_page(*paths):
    take_turns(paths, under_flock, offsets=range(0, 8 * PAGE, PAGE), n_mappings=3)


def an_unlock_follows_stores_that_a_close_holds_back(path, other):
    closer = ("import os, sys\nprint(flush=True)\nwhile True:\n"
              "    for path in sys.argv[1:]: os.close(os.open(path, os.O_RDWR | os.O_CREAT))")
    with subprocess.Popen([sys.executable, "-c", closer, path, other],
                          stdout=subprocess.PIPE) as process:
        try:
            process.stdout.readline()
            take_turns((path, other), under_flock, offsets=range(0, 16 * PAGE, 2 * PAGE))
        finally:
            process.kill()


def the_close_of_a_lock_file_follows_the_stores(*paths):
    @contextlib.contextmanager
    def under_lock_file(path, _):
        with open(path + ".lock", "ab") as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            yield

    take_turns(paths, under_lock_file)


def a_marker_follows_the_stores(*paths):
    @contextlib.contextmanager
    def before_marker(path, _):
        yield
        os.rename(path + ".marker", path + ".done")
        os.rename(path + ".done", path + ".marker")

    os.mkdir(paths[0] + ".marker")
    take_turns(paths, before_marker)


def times_stay_as_set_and_as_shown(path, _):
    with open(path, "w+b", buffering=0) as file:
        file.write(bytes(64 * PAGE))
        for turn in range(TURNS):
            with contextlib.closing(ranges.Mapping(file.fileno(), 64 * PAGE)) as mapping:
                for offset in range(0, 64 * PAGE, 2 * PAGE):
                    mapping.store(offset, b"x")
            if turn % 2 == 1:
                os.utime(path, ns=(turn, turn))
            shown = os.stat(path).st_mtime_ns
            os.fsync(file.fileno())
            assert os.stat(path).st_mtime_ns == shown and (shown == turn) == (turn % 2 == 1), turn


checks.run([an_unlock_follows_the_stores, an_unlock_follows_more_writebacks_than_the_kernel_queues,
            an_unlock_follows_the_second_writeback_of_a_page,
            an_unlock_follows_stores_that_a_close_holds_back,
            the_close_of_a_lock_file_follows_the_stores, a_marker_follows_the_stores,
            times_stay_as_set_and_as_shown], *sys.argv[1:3])
