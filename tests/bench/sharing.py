"""The programs of sharing.sh: sharing.py MOUNT-PREFIX [ROW...]

A row runs one program on each of several mounts. It prints the steps per second of each kind of
program, and the longest step, which consists of a few calls.
"""
import contextlib
import fcntl
import itertools
import multiprocessing
import os
import sys
import time
from pathlib import Path

import boto3

SECONDS = float(os.environ.get("SHARING_SECONDS", 4))
DATA = os.urandom(4096)
LINE = b"x" * 99 + b"\n"

# Each program is a generator that yields the amount of work of each step.


def create(directory, who):
    for i in itertools.count():
        (directory / f"{who}-{i}").write_bytes(DATA)
        yield 1


def watch(directory, _):
    while True:
        directory.stat()
        assert not (directory / "done").exists()
        time.sleep(0.1)
        yield 1


def deliver(directory, who):
    for i in itertools.count():
        (directory / f"tmp/{who}").write_bytes(DATA)
        (directory / f"tmp/{who}").rename(directory / f"new/{who}-{i}")
        yield 1


def claim(directory, who):
    while True:
        for name in os.listdir(directory / "new")[who % 2::2][:200]:
            claimed = None
            with contextlib.suppress(FileNotFoundError):
                claimed = (directory / "new" / name).rename(directory / "cur" / name)
            if claimed:
                assert claimed.read_bytes() == DATA
                claimed.unlink()
            yield bool(claimed)
        yield 0


def build(directory, who):
    for i in itertools.count():
        for _ in range(10):
            (directory / "file").read_bytes()
        time.sleep(0.01)
        (directory / f"{who}.tmp").write_bytes(DATA)
        (directory / f"{who}.tmp").rename(directory / f"{who}-{i}.o")
        yield 1


def append(directory, _):
    with open(directory / "file", "ab", buffering=0) as file:
        while True:
            file.write(LINE)
            yield 1


def echo(directory, _):
    while True:
        with open(directory / "file", "ab", buffering=0) as file:
            file.write(LINE)
        yield 1


def tail(directory, _):
    with open(directory / "file", "rb", buffering=0) as file:
        while True:
            time.sleep(0.1)
            yield file.read().count(b"\n")


def count_under_lock(directory, _):
    with open(directory / "file", "r+b", buffering=0) as file:
        while True:
            fcntl.lockf(file, fcntl.LOCK_EX)
            os.pwrite(file.fileno(), b"%20d" % (int(os.pread(file.fileno(), 20, 0) or 0) + 1), 0)
            fcntl.lockf(file, fcntl.LOCK_UN)
            yield 1


def put(directory, who):
    for i in itertools.count():
        S3.put_object(Bucket="shared", Key=f"{directory.name}/{who}-{i}", Body=DATA)
        yield 1


ROWS = {
    "create": [create], "create_watched": [create, watch], "create_2": [create] * 2,
    "create_8": [create] * 8, "queue": [deliver, claim], "queue_3": [deliver] + [claim] * 3,
    "build": [build], "build_4": [build] * 4, "append": [append], "append_2": [append] * 2,
    "echo": [echo], "echo_tailed": [echo, tail], "echo_2": [echo] * 2,
    "lock": [count_under_lock], "lock_2": [count_under_lock] * 2,
    "put": [put], "put_create": [put, create],
}


def run_program(program, directory, who):
    start = last = time.monotonic()
    total = longest = 0
    with contextlib.closing(program(directory, who)) as steps:
        while last - start < SECONDS:
            total += next(steps)
            longest, last = max(longest, time.monotonic() - last), time.monotonic()
    fd = os.open(directory, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)
    return total / (time.monotonic() - start), longest


def run_row(prefix, name, number):
    programs = ROWS[name]
    jobs = [(program, Path(f"{prefix}{who}/buckets/shared/{number}"), who)
            for who, program in enumerate(programs, 1)]
    for part in "tmp", "new", "cur":
        (jobs[0][1] / part).mkdir(parents=True)
    (jobs[0][1] / "file").touch()
    with multiprocessing.Pool(len(jobs)) as pool:
        results = pool.starmap(run_program, jobs)
    rates = dict.fromkeys(programs, 0)
    for program, (rate, _) in zip(programs, results):
        rates[program] += rate
    print(f"{name}:", *(f"{program.__name__} {rate:.0f}/s," for program, rate in rates.items()),
          f"longest step {max(longest for _, longest in results):.2f} s", flush=True)


if __name__ == "__main__":
    S3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], region_name="any")
    S3.create_bucket(Bucket="shared")
    for row_number, row in enumerate(sys.argv[2:] or ROWS):
        run_row(sys.argv[1], row, row_number)
