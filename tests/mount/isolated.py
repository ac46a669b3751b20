"""A register seen through mounts: the mtime of a file. Usage:

    isolated.py write FILE LOG      set it to 1, 2, 3, ... microseconds; log each
                                    with the time when it was acknowledged
    isolated.py read FILE LOG       look at it, again and again, by name and by
                                    descriptor; log each value, when the call began
                                    and when it ended
    isolated.py check WRITES READS  no read that began after a write had been
                                    acknowledged saw an older value

Until LOG.stop is there. A write that fails ends it; a read may fail with
ETIMEDOUT or EHOSTUNREACH, and is made again."""
import bisect
import errno
import os
import sys
import threading
import time

from forms import pace

MAY_FAIL = (errno.ETIMEDOUT, errno.EHOSTUNREACH)


def is_over(log_path):
    return os.path.exists(log_path + ".stop")


def write(path, log_path):
    with open(log_path, "a", buffering=1) as log:
        value = 0
        while not is_over(log_path):
            value += 1
            os.utime(path, ns=(value * 1000, value * 1000))
            log.write(f"{time.monotonic()} {value}\n")
            pace(0.05)


def read_loop(look, log, log_path):
    while not is_over(log_path):
        began = time.monotonic()
        try:
            value = look().st_mtime_ns // 1000
        except OSError as error:
            if error.errno not in MAY_FAIL:
                print(f"a read: {error}", file=sys.stderr)
                os._exit(1)
            value = -error.errno
        log.write(f"{began} {time.monotonic()} {value}\n")
        pace(0.2)


def open_patiently(path):
    while True:
        try:
            return os.open(path, os.O_RDONLY)
        except OSError as error:
            if error.errno not in MAY_FAIL:
                raise


def read(path, log_path):
    fd = open_patiently(path)
    with open(log_path, "a", buffering=1) as log:
        threads = [threading.Thread(target=read_loop, args=(look, log, log_path))
                   for look in 4 * (lambda: os.stat(path), lambda: os.fstat(fd))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()


def check(writes_path, reads_path):
    writes = [line.split() for line in open(writes_path)]
    acked = [float(when) for when, _ in writes]
    values = [int(value) for _, value in writes]
    n_stale = n_reads = 0
    for line in open(reads_path):
        began, ended, value = line.split()
        known = bisect.bisect_left(acked, float(began))
        n_reads += 1
        if int(value) >= 0 and known > 0 and int(value) < values[known - 1]:
            n_stale += 1
            if n_stale <= 20:
                print(f"stale: at {began}..{ended} read {value}, {values[known - 1]} was there since {acked[known - 1]}")
    print(f"{len(writes)} writes, {n_reads} reads, {n_stale} of them stale")
    return 1 if n_stale else 0


command, *paths = sys.argv[1:]
sys.exit({"write": write, "read": read, "check": check}[command](*paths))
