"""munmap.py MOUNT SECOND-MOUNT FIRST-CLIENT: no call overtakes the stores that munmap writes back.

Before Linux 6.16, munmap only starts the write-back. Two mounts take turns at adding one to the
counters in a file, and hand it over in one of several ways."""
import contextlib
import ctypes
import fcntl
import os
import signal
import sys
import time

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


@contextlib.contextmanager
def child(function):
    pid = os.fork()
    if pid == 0:
        try:
            function()
        finally:
            os._exit(0)
    try:
        yield pid
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def state_of(pid):
    with open(f"/proc/{pid}/stat") as file:
        return file.read().rpartition(")")[2].split()[0]


def hand_over_during_close(path, other, hand_over):
    """The client is stopped until a second process waits in close for the first write-back. That
    process then wakes late, because it has the lowest priority on a busy processor."""
    client, processor = int(sys.argv[3]), {min(os.sched_getaffinity(0))}
    reader, writer = os.pipe()
    pause_reader, pause_writer = os.pipe()

    def close_slowly():
        os.sched_setaffinity(0, processor)
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
        os.read(reader, 1)
        os.close(fd)
        signal.pause()

    def resume_client():
        os.sched_setaffinity(0, processor)
        os.read(pause_reader, 1)
        # This is the length of the pause. The main process cannot end it, because on newer
        # kernels its munmap waits for the client.
        time.sleep(1)
        os.kill(client, signal.SIGCONT)
        while True:
            pass

    with open(path, "w+b", buffering=0) as file, open(other, "r+b") as second:
        fd = file.fileno()
        file.write(bytes(4 * PAGE))
        for value in range(1, sized(3, 10)):
            with child(close_slowly) as closer, child(resume_client):
                with hand_over(path, fd):
                    early, late = ranges.Mapping(fd, 4 * PAGE), ranges.Mapping(fd, 4 * PAGE)
                    ctypes.string_at(late.address + 2 * PAGE, 1)
                    early.store(0, bytes([value]))
                    os.kill(client, signal.SIGSTOP)
                    checks.eventually(lambda: state_of(client) == "T", "the client is not stopped")
                    os.write(pause_writer, b"x")
                    early.close()
                    os.write(writer, b"x")
                    checks.eventually(lambda: state_of(closer) == "D" or state_of(client) != "T",
                                      "the close does not wait")
                    late.store(2 * PAGE, bytes([value]))
                    late.close()
                assert counters(second.fileno(), [2 * PAGE, 0]) == {value}, value


def an_unlock_follows_stores_that_a_close_holds_back(*paths):
    hand_over_during_close(*paths, under_flock)


@contextlib.contextmanager
def before_marker(path, _):
    yield
    os.rename(path + ".marker", path + ".done")
    os.rename(path + ".done", path + ".marker")


def a_marker_follows_stores_that_a_close_holds_back(*paths):
    os.mkdir(paths[0] + ".marker")
    hand_over_during_close(*paths, before_marker)


def the_close_of_a_lock_file_follows_the_stores(*paths):
    @contextlib.contextmanager
    def under_lock_file(path, _):
        with open(path + ".lock", "ab") as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            yield

    take_turns(paths, under_lock_file)


def a_marker_follows_the_stores(*paths):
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
            a_marker_follows_stores_that_a_close_holds_back,
            the_close_of_a_lock_file_follows_the_stores, a_marker_follows_the_stores,
            times_stay_as_set_and_as_shown], *sys.argv[1:3])
