"""The programs of tests/mount/consistency/plain_io.sh, and the check of their history.

    plain_io.py SEED PROGRESS-FILE STOP-FILE MOUNT...

Each cell of a file is a register. The log is a counter, which an append increments.
The environment is that of tests/s3/s3test.py, except that this program starts the gateway.
"""
import collections
import concurrent.futures
import http.client
import itertools
import mmap
import os
import pathlib
import random
import sys
import time

from mount import linear
from s3 import s3test

BUCKET = "plain"
CELL_SIZES = {"small": 8, "large": 8192}  # in one inline page; in objects
N_CELLS = 18
LOG = ("log", 0)
LINE = b"a line\n"
STEPS_PER_REPORT = 20
UNCUT_SIZE_MAX = 160 * 1024  # see docs/s3-objects.md; only the log of a long run exceeds it

history = collections.defaultdict(list)  # by file name and cell
values = itertools.count(1)


def record_read(key, begin, value, text):
    history[key].append(linear.Call(
        begin, time.monotonic(), lambda _, state: [(None, state)] * (state == value), True,
        f"{text} has read {value}"))


def record_change(key, begin, change):
    history[key].append(
        linear.Call(begin, time.monotonic(), lambda _, state: [(None, change(state))]))


def record_content(name, begin, data, text):
    if name == "log":
        assert data == LINE * (len(data) // len(LINE)), f"{text} has read a damaged log"
        record_read(LOG, begin, len(data) // len(LINE), text)
        return
    assert len(data) == N_CELLS * CELL_SIZES[name], f"{text} has read {len(data)} bytes of {name}"
    for cell in range(N_CELLS):
        offset = cell * CELL_SIZES[name]
        record_read((name, cell), begin, int.from_bytes(data[offset:offset + 8], "big"), text)


class Rank:
    """The program on one mount. Its descriptors stay open."""

    def __init__(self, directory, own_cells, rng):
        self.directory, self.own_cells, self.rng = directory, own_cells, rng
        self.buffer = memoryview(mmap.mmap(-1, 1 << 22))  # aligned for O_DIRECT
        self.appender = os.open(directory / "log", os.O_WRONLY | os.O_APPEND)
        self.files = {(name, flags): os.open(directory / name, os.O_RDWR | flags)
                      for name in (*CELL_SIZES, "log") for flags in (0, os.O_DIRECT)}

    def read(self, name, flags):
        begin = time.monotonic()
        size = os.preadv(self.files[name, flags], [self.buffer], 0)
        record_content(name, begin, bytes(self.buffer[:size]), f"{self.directory}, flags {flags},")

    def write(self, name, flags, cell):
        size, value = CELL_SIZES[name], next(values)
        self.buffer[:size] = value.to_bytes(8, "big") * (size // 8)
        begin = time.monotonic()
        assert os.pwrite(self.files[name, flags], self.buffer[:size], cell * size) == size
        record_change((name, cell), begin, lambda _: value)

    def append(self):
        begin = time.monotonic()
        assert os.write(self.appender, LINE) == len(LINE)
        record_change(LOG, begin, lambda count: count + 1)

    def step(self):
        name, flags = self.rng.choice(list(self.files))
        if self.rng.random() < 0.4:
            self.read(name, flags)
        elif name == "log":
            self.append()
        else:
            for cell in self.rng.choice((self.own_cells, [self.rng.randrange(N_CELLS)])):
                self.write(name, flags, cell)


class S3Reader:
    def __init__(self, endpoint, rng):
        self.endpoint, self.rng = endpoint, rng

    def step(self):
        name, begin = self.rng.choice((*CELL_SIZES, "log")), time.monotonic()
        try:
            response = s3test.request("GET", f"/{BUCKET}/{name}", user=s3test.main_user(),
                                      endpoint=self.endpoint)
        except http.client.IncompleteRead as cut:
            assert len(cut.partial) + cut.expected > UNCUT_SIZE_MAX, f"the GET of {name} was cut"
            return
        if response.status != 503:
            assert response.status == 200, response
            record_content(name, begin, response.body, "S3")


def run_steps(program):
    for _ in range(STEPS_PER_REPORT):
        program.step()


def check():
    for key, calls in history.items():
        if found := linear.first_impossible(calls, 0):
            sys.exit(f"{key}: {found[0].text}, but the value was one of {found[1]}")
    print(f"{sum(map(len, history.values()))} reads and writes of cells are linearizable")


def main(seed, progress, stop, *mounts):
    with s3test.Gateway() as gateway:
        response = s3test.request("PUT", f"/{BUCKET}", user=s3test.main_user(),
                                  endpoint=gateway.endpoint)
        assert response.status == 200, response
        for name, size in (*CELL_SIZES.items(), ("log", 0)):
            (s3test.MOUNTED_BUCKETS / BUCKET / name).write_bytes(bytes(N_CELLS * size))
        programs = [Rank(pathlib.Path(mount + s3test.BUCKETS, BUCKET),
                         range(i, N_CELLS, len(mounts)), random.Random(f"{seed} {i}"))
                    for i, mount in enumerate(mounts)]
        programs.append(S3Reader(gateway.endpoint, random.Random(seed)))
        with concurrent.futures.ThreadPoolExecutor(len(programs)) as pool:
            while not os.path.exists(stop):
                list(pool.map(run_steps, programs))
                pathlib.Path(progress).touch()
    check()


if __name__ == "__main__":
    main(*sys.argv[1:])
