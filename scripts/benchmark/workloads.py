"""The workloads. Each yields rows of rates or times.

Every row starts with cold caches. A row that writes is timed until fsync has returned.
"""
import os
import random
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from benchmark.systems import System, machine_seconds, run

MIB = 1 << 20
NOISE = os.urandom(MIB)
FILES_PER_DIRECTORY = 50


@dataclass(frozen=True)
class Row:
    name: str
    unit: str
    rate: float
    cpu_seconds: float = 0
    mean: str = ""  # the name of the geometric mean that includes the row


@dataclass(frozen=True)
class Job:
    system: System
    scratch: Path  # on a local disk
    n_files: int
    size_mib: int
    seconds: int
    scale: int = 1  # of the trees that are copied

    @property
    def root(self) -> Path:
        return self.system.mountpoint

    def measure(self, name: str, unit: str, amount: float, work: Callable[[], object],
                sync: Path | None = None) -> Row:
        self.system.drop_caches()
        for path in self.scratch.glob("tree/*/*"):  # the source of a copy is not under test
            path.read_bytes()
        cpu_start, start = machine_seconds(), time.monotonic()
        work()
        if sync is not None:
            run("sync", sync)
        return Row(name, unit, amount / (time.monotonic() - start), machine_seconds() - cpu_start)


def write_file(path: Path, size: int, syncs: bool = False) -> None:
    with open(path, "xb", buffering=0) as file:
        for offset in range(0, size, MIB):
            file.write(NOISE[:size - offset])
        if syncs:
            os.fsync(file.fileno())


def read_file(path: Path, size: int) -> None:
    with open(path, "rb", buffering=0) as file:
        buffer = bytearray(min(size, MIB))
        found = 0
        while n_read := file.readinto(buffer):
            found += n_read
    if found != size:
        raise OSError(f"{path} has {found} bytes instead of {size}")


def tree_paths(top: Path, n_files: int) -> list[Path]:
    return [top / str(i // FILES_PER_DIRECTORY) / str(i) for i in range(n_files)]


def write_tree(top: Path, n_files: int) -> None:
    for i, path in enumerate(tree_paths(top, n_files)):
        if i % FILES_PER_DIRECTORY == 0:
            path.parent.mkdir(parents=True)
        write_file(path, 4096)


def large_file(job: Job) -> Iterator[Row]:
    path, size = job.root / "large", job.size_mib * MIB
    offsets = [4096 * page for page in random.Random(1).sample(range(size // 4096), job.n_files)]

    def read_pages() -> None:
        with open(path, "rb", buffering=0) as file:
            for offset in offsets:
                os.pread(file.fileno(), 4096, offset)

    def write_pages() -> None:
        with open(path, "r+b", buffering=0) as file:
            for offset in offsets:
                os.pwrite(file.fileno(), NOISE[:4096], offset)
                os.fsync(file.fileno())

    write = job.measure("sequential write", "MB/s", size / 1e6, lambda: write_file(path, size),
                        path)
    read = job.measure("sequential read", "MB/s", size / 1e6, lambda: read_file(path, size))
    for row in write, read:
        yield row
        yield Row(f"{row.name}, CPU time", "s/GiB", row.cpu_seconds * 1024 / job.size_mib)
    yield job.measure("random 4 KiB read", "ops/s", len(offsets), read_pages)
    yield job.measure("random 4 KiB write + fsync", "ops/s", len(offsets), write_pages)


def small_files(job: Job) -> Iterator[Row]:
    top, n = job.root / "small", job.n_files
    paths = tree_paths(top, n)

    def read_all() -> None:
        for path in paths:
            read_file(path, 4096)

    yield job.measure("create 4 KiB files", "files/s", n, lambda: write_tree(top, n), top)
    yield job.measure("find -ls", "files/s", n, lambda: run("find", top, "-ls"))
    yield job.measure("read 4 KiB files", "files/s", n, read_all)
    yield job.measure("rm -r", "files/s", n, lambda: run("rm", "-r", top), job.root)


def rsync(job: Job) -> Iterator[Row]:
    top = job.root / "rsync"
    top.mkdir()
    write_tree(job.scratch / "tree", job.n_files)

    def copy(name: str, target: Path, *options: str) -> Row:
        return job.measure(name, "files/s", job.n_files,
                           lambda: run("rsync", "-a", *options, f"{job.scratch}/tree/", target),
                           target)

    yield copy("rsync, new tree", top / "a")
    yield copy("rsync, every file changed", top / "a", "--ignore-times")
    yield copy("rsync --link-dest", top / "b", f"--link-dest={top}/a")
    run("rm", "-r", job.scratch / "tree")


def move(job: Job) -> Iterator[Row]:
    source, target = job.root / "incoming", job.root / "done"
    source.mkdir()
    target.mkdir()
    for i in range(job.n_files):
        write_file(source / str(i), 1000)

    def rename_all() -> None:
        for i in range(job.n_files):
            os.rename(source / str(i), target / str(i))

    yield job.measure("mv between top directories", "files/s", job.n_files, rename_all, target)


def append(job: Job) -> Iterator[Row]:
    path = job.root / "log"
    write_file(path, 100_000)

    def append_lines() -> None:
        for _ in range(job.n_files):
            with open(path, "ab", buffering=0) as file:
                file.write(NOISE[:100])

    yield job.measure("open, append, close", "ops/s", job.n_files, append_lines, path)


WORKLOADS: dict[str, Callable[[Job], Iterator[Row]]] = {
    "large": large_file,
    "small": small_files,
    "rsync": rsync,
    "move": move,
    "append": append,
}
