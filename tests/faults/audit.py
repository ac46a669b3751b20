"""File operations between the rounds of the combined faults, when no fault is active.

They block, so the test runs them in a thread.
"""
import errno
import gzip
import os
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import content, database, markers, tools
from .checker import JOURNAL_SUFFIX
from .history import MOUNTS, Op
from .workload import AREAS

PARALLEL_FILES = 8
PARALLEL_READS = 32

Snapshot = dict[str, list[content.Run]]


def prepare(directory: Path) -> None:
    """Create the directories of a round, durably."""
    parents = ("pages", "renames", "staging", "guarded", "markers")
    for name in (*AREAS, "staging", "renames/shared",
                 *(f"{parent}/{mount}" for parent in parents for mount in MOUNTS),
                 *(name for mount in MOUNTS for name in markers.part_directories(mount)),
                 *(f"tools/{mount}/{name}" for mount in MOUNTS for name in tools.DIRECTORIES)):
        (directory / name).mkdir(parents=True)
    fd = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def probe(path: Path) -> str | None:
    """Store and remove a file. Return the error if that fails."""
    try:
        with path.open("wb", buffering=0) as file:
            file.write(bytes(100_000))
            os.fsync(file.fileno())
        path.unlink()
    except OSError as error:
        return f"cannot write {path}: {error}"
    return None


def listing_problem(directory: Path) -> str | None:
    """A shard keeps the leases of a lost session until that has expired there too."""
    try:
        for path in directory.rglob("*"):
            path.lstat()
    except TimeoutError as error:
        return f"cannot list {directory}: {error}"
    return None


def snapshot(directory: Path) -> Snapshot:
    """Read all files below `directory`. The content of a database is its rows."""
    # First, since this rolls back unfinished transactions and removes their journals.
    databases = {f"sqlite/{path.name}": database.read_checked(path)
                 for path in directory.glob(f"sqlite/*{database.SUFFIX}")}
    files = [str(path.relative_to(directory)) for path in directory.rglob("*") if path.is_file()]
    with ThreadPoolExecutor(PARALLEL_FILES) as pool:
        runs = pool.map(lambda file: _read_file(directory / file, content.unit_size(file)), files)
        found = dict(zip(files, runs))
    for file, rows in databases.items():
        is_lost = _has_unreadable(found[file] + found.get(file + JOURNAL_SUFFIX, []))
        found[file] = [content.Run(content.UNREADABLE, 0, 1)] if is_lost else rows
    return found


def local_snapshot(directory: Path) -> Snapshot:
    """Read the inputs that the tools have left outside the mounts."""
    return {f"tools/{path.name}": _read_whole(path) for path in (directory / "tools").iterdir()}


def final_reads(found: Snapshot, ops: list[Op]) -> list[Op]:
    """Turn a snapshot into reads that follow all of `ops`. A missing file reads as empty."""
    now = time.monotonic()
    return [Op(0, "read", file, "audit", now, now, ok=True, runs=found.get(file, []))
            for file in sorted({op.file for op in ops} | set(found))]


def _has_unreadable(runs: list[content.Run]) -> bool:
    return any(run.op == content.UNREADABLE for run in runs)


def _read_whole(path: Path) -> list[content.Run]:
    """Read a file that is of use only if it is complete."""
    try:
        data = path.read_bytes()
        return content.decode(gzip.decompress(data) if path.suffix == ".gz" else data, content.PAGE)
    except (gzip.BadGzipFile, EOFError, zlib.error):
        return [content.Run(content.GARBAGE, 0, 1)]
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return [content.Run(content.UNREADABLE, 0, 1)]


def _read_file(path: Path, unit: int) -> list[content.Run]:
    if path.suffix in (".gz", tools.COPY_SUFFIX):
        return _read_whole(path)
    # Without the page cache an error affects only the bytes that are lost, not their whole page.
    fd = os.open(path, os.O_RDONLY | os.O_DIRECT)
    try:
        return _read_units(fd, -(-os.fstat(fd).st_size // unit), unit)
    finally:
        os.close(fd)


def _read_units(fd: int, n_units: int, unit: int) -> list[content.Run]:
    """Read a file. Find its unreadable units by bisection.

    A read of lost blocks takes long to fail, so the ranges of one depth are read in parallel.
    """
    found: dict[int, list[content.Run]] = {}
    ranges = [range(n_units)]
    with ThreadPoolExecutor(PARALLEL_READS) as pool:
        while ranges:
            results = zip(ranges, pool.map(lambda units: _read_range(fd, units, unit), ranges))
            ranges = []
            for units, runs in results:
                if runs is None:
                    ranges += units[:len(units) // 2], units[len(units) // 2:]
                else:
                    found[units.start] = runs
    return content.merge([run for first in sorted(found) for run in found[first]])


def _read_range(fd: int, units: range, unit: int) -> list[content.Run] | None:
    """Return None if only a part of the range may be readable."""
    try:
        data = os.pread(fd, len(units) * unit, units.start * unit)
        if len(units) <= 1 or len(data) == len(units) * unit:
            return content.decode(data, unit)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        if len(units) <= 1:
            return [content.Run(content.UNREADABLE, 0, 1)]
    return None
