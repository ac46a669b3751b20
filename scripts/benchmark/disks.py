"""Gabion on six emulated hard disks (tests/bench/hdd.sh), with its metadata in memory.

For rates the disks run SCALE times slower, and the result is multiplied by that, so that the
processors limit nothing. Latencies are not scaled.
"""
import contextlib
import os
import random
import re
import shutil
import statistics
import threading
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmark.systems import TOP, Gabion, run
from benchmark.workloads import MIB, NOISE, Row, read_file, write_file

NODES = range(1, 7)
METRICS_PORT = 17700  # plus the node's id
SCALE = 4
SIZE = 32 * MIB
IDLE_CYCLE_SECONDS = 6  # three probes of a disk, and one commit of its journal


class HardDisks(Gabion):
    def disk(self, node: int) -> Path:
        return self.directory / f"hdd{node}"

    def emulator(self, action: str, node: int, *settings: str) -> str:
        return run("env", f"HDD_PROGRAM={self.directory}/emulator", TOP / "tests/bench/hdd.sh",
                   action, self.disk(node), *settings)

    def slow_down(self, factor: int, nodes: Iterable[int] = NODES) -> None:
        """With 0, the disks take no time."""
        for node in nodes:
            self.emulator("set", node, f"slow={factor}")

    def busy_ms(self) -> int:
        return sum(int(self.emulator("stats", node).split("busy_ms=")[1]) for node in NODES)

    def start(self) -> None:
        self.cluster("init", "--shards", 4)
        run("mount", "--mkdir", "-t", "tmpfs", "ssd", self.directory / "ssd")
        for node in NODES:
            self.emulator("up", node)
            (self.disk(node) / "data").mkdir()
            conf = self.directory / f"cluster/node{node}/storaged.conf"
            places = f"data = {self.disk(node)}/data\nmetadata = {self.directory}/ssd"
            conf.write_text(re.sub(r"(?m)^data = .*", lambda _: places, conf.read_text()))
        self.slow_down(0)
        super().start()

    def stop(self) -> None:
        self.slow_down(0)
        super().stop()
        for node in NODES:
            self.emulator("down", node)
        run("umount", self.directory / "ssd")

    @contextlib.contextmanager
    def cold(self, factor: int) -> Iterator[None]:
        """Empty the caches of the mount and of the blocks, and let the disks take their time."""
        self.unmount()
        for path in self.directory.glob("hdd?/data/blocks/segments/*"):
            with contextlib.suppress(FileNotFoundError), open(path) as file:
                os.fdatasync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.mount()
        self.slow_down(factor)
        yield
        self.slow_down(0)

    def paths(self, name: str) -> list[Path]:
        return [self.mountpoint / f"{name}{i}" for i in range(8)]

    def clear(self) -> None:
        for path in self.mountpoint.iterdir():
            run("rm", "-r", path)
        wait_until(lambda: metric("blocks") == 0)


def metric(name: str, nodes: Iterable[int] = NODES) -> float:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pages = [opener.open(f"http://127.0.0.1:{METRICS_PORT + node}/metrics", timeout=60).read()
             for node in nodes]
    return sum(map(float, re.findall(rf"(?m)^gabion_{name} (\S+)$", b"".join(pages).decode())))


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the cluster makes no progress")
        time.sleep(0.1)


def seconds(work: Callable[[], object]) -> float:
    start = time.monotonic()
    work()
    return time.monotonic() - start


def store(path: Path, size: int) -> None:
    write_file(path, size, syncs=True)


def transfer(step: Callable[[Path, int], None], paths: list[Path], size: int, streams: int) -> None:
    with ThreadPoolExecutor(streams) as pool:
        list(pool.map(lambda path: step(path, size), paths))


def stream(disks: HardDisks) -> Iterator[Row]:
    large, apart, together = disks.paths("large")[:1], disks.paths("apart"), disks.paths("together")
    transfer(store, apart, SIZE, 1)
    for name, step, paths, size, streams in (
            ("write, 1 stream", store, large, 8 * SIZE, 1),
            ("write, 8 streams", store, together, SIZE, 8),
            ("read, 1 stream", read_file, large, 8 * SIZE, 1),
            ("read, 8 streams", read_file, apart, SIZE, 8),
            ("read of files that were written together", read_file, together[2:6:2], SIZE, 1)):
        with disks.cold(SCALE):
            took = seconds(lambda: transfer(step, paths, size, streams))
        yield Row(name, "MB/s", len(paths) * size / 1e6 / took * SCALE)


def fsync(disks: HardDisks) -> Iterator[Row]:
    with disks.cold(1), open(disks.mountpoint / "log", "ab", buffering=0) as log:
        def append() -> None:
            log.write(NOISE[:4096])
            os.fsync(log.fileno())

        appends = [seconds(append) for _ in range(300)]
        files = [seconds(lambda: store(disks.mountpoint / f"new{i}", 200_000)) for i in range(40)]
    yield Row("append 4 KiB + fsync", "ms", statistics.median(appends) * 1000)
    yield Row("new file of 200 kB + fsync", "ms", statistics.median(files) * 1000)


@contextlib.contextmanager
def small_reader(paths: list[Path], durations: list[float]) -> Iterator[None]:
    """Read random pages of the files, if there are any, with pauses of 10 ms."""
    end = threading.Event()

    def read_page() -> None:
        with open(random.choice(paths), "rb", buffering=0) as file:
            os.pread(file.fileno(), 4096, random.randrange(0, SIZE, 4096))

    def read_pages() -> None:
        while paths and not end.wait(0.01):
            durations.append(seconds(read_page))

    with ThreadPoolExecutor(1) as pool:
        reader = pool.submit(read_pages)
        try:
            yield
        finally:
            end.set()
        reader.result()


def replace_disk(disks: HardDisks, name: str, read_paths: list[Path]) -> Iterator[Row]:
    """The rate from the first restored byte, for 15 s or until nine tenths are back."""
    node, scale = NODES[-1], 1 if read_paths else SCALE
    total = metric("blocks_bytes", [node])
    reads: list[float] = []

    def restored() -> float:
        return metric("repair_restored_bytes_total", [node])

    disks.cluster("kill", node)
    shutil.rmtree(disks.disk(node) / "data")
    (disks.disk(node) / "data").mkdir()
    with disks.cold(scale):
        disks.slow_down(0, [node])
        disks.cluster("start", node)
        disks.slow_down(scale, [node])
        wait_until(lambda: restored() > 0)
        with small_reader(read_paths, reads):
            first, start = restored(), time.monotonic()
            wait_until(lambda: restored() >= 0.9 * total or time.monotonic() > start + 15)
            rate = (restored() - first) / 1e6 / (time.monotonic() - start) * scale
    disks.gabion("repair")
    yield Row(name, "MB/s", rate)
    if read_paths:
        yield Row("that reader's reads of 4 KiB", "ms", statistics.median(reads) * 1000)


def rebuild(disks: HardDisks) -> Iterator[Row]:
    disks.clear()
    store(disks.mountpoint / "large", 16 * SIZE)
    yield from replace_disk(disks, "rebuild of one disk", [])
    disks.clear()
    paths = disks.paths("together")
    transfer(store, paths, 2 * SIZE, 8)
    yield from replace_disk(disks, "rebuild of files that were written together", [])
    yield from replace_disk(disks, "the same, beside a small reader", paths)


def delete(disks: HardDisks) -> Iterator[Row]:
    paths = disks.paths("deleted")
    transfer(store, paths, 2 * SIZE, 8)
    with disks.cold(1):
        before, left = disks.busy_ms(), metric("blocks_bytes") - 5.9 * SIZE
        for path in paths[2:6:2]:
            path.unlink()
        wait_until(lambda: metric("blocks_bytes") <= left)
        time.sleep(5)  # space is freed after the index has changed
        busy_ms = disks.busy_ms() - before
    yield Row("deleting two of eight files", "disk ms/MiB", busy_ms * MIB / (4 * SIZE))


def deletion_ms(disks: HardDisks, paths: list[Path], size: int) -> int:
    """The disks' time for deleting the files, less what idle disks spend in as long a period."""
    with disks.cold(1):
        time.sleep(IDLE_CYCLE_SECONDS)  # the nodes' probes notice the speed of the disks
        run("sync", "--file-system", *map(disks.disk, NODES))
        left = metric("blocks_bytes") - 1.49 * len(paths) * size
        before, start = disks.busy_ms(), time.monotonic()
        for path in paths:
            path.unlink()
        wait_until(lambda: metric("blocks_bytes") <= left)
        time.sleep(IDLE_CYCLE_SECONDS + (start - time.monotonic()) % IDLE_CYCLE_SECONDS)
        after, period = disks.busy_ms(), time.monotonic() - start
        time.sleep(period)
        return (after - before) - (disks.busy_ms() - after)


def delete_small(disks: HardDisks) -> Iterator[Row]:
    for name, size, streams, step, n_folders in (
            ("deleting 300 files of 200 kB", 200_000, 1, 1, 1),
            ("the same, in 20 directories of four shards", 200_000, 1, 1, 20),
            ("deleting every second of 300 files of 500 kB", 500_000, 8, 2, 1)):
        folders = [disks.mountpoint / f"small{size}-{n_folders}-{i}" for i in range(n_folders)]
        paths = [folder / str(i) for folder in folders for i in range(300 // n_folders)]
        for folder in folders:
            folder.mkdir()
        transfer(write_file, paths, size, streams)
        deleted = paths[::step]
        busy_ms = deletion_ms(disks, deleted, size)
        yield Row(name, "disk ms/MiB above idle", busy_ms * MIB / (len(deleted) * size))


DISK_WORKLOADS: dict[str, Callable[[HardDisks], Iterator[Row]]] = {
    "stream": stream,
    "fsync": fsync,
    "rebuild": rebuild,
    "delete": delete,
    "delete-small": delete_small,
}
