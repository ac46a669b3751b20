"""A program that runs one workload on one mount and logs each operation, until SIGTERM.

    python3 -m faults.workload WORKLOAD DIRECTORY MOUNT NUMBER SEED LOG

NUMBER is unique among all programs of a test.
"""
import contextlib
import ctypes
import fcntl
import mmap
import os
import signal
import sys
import time
from pathlib import Path
from random import Random

from . import content, database, mapping
from .checker import LOCK_SUFFIX, SOURCE_PREFIX
from .history import MOUNTS, Op
from .markers import Markers
from .recorder import Recorder, call, libc, opened, write_content
from .tools import Tools

SYNCING_WORKLOADS = ("pages", "appends", "renames", "locks")
HANDOVER_WORKLOADS = ("guarded", "markers", "sqlite")
# These keep their mount from deferring changes, by fsync or by passing on a lock.
FLUSHING_WORKLOADS = (*SYNCING_WORKLOADS, "guarded", "sqlite")
WORKLOADS = (*SYNCING_WORKLOADS, *HANDOVER_WORKLOADS, "tools", "reuse")
# The top directories of a round. `reuse` works in that of `tools`.
AREAS = (*SYNCING_WORKLOADS, *HANDOVER_WORKLOADS, "tools")
LOCAL_DIRECTORY = "local"  # beside the logs: for the files outside the mounts
PUNCH_HOLE_KEEP_SIZE = 3  # the mode of fallocate(2)
# Sizes that are stored inline, in part of a stripe and in several.
PAGE_SCALES = (2, 2, 16, 16, 16, 64, 64, 300)

# Programs move on to new files at this interval, so that files are also created under faults.
GENERATION_SECONDS = 8
# After a longer wait, a lock may have expired by the time that its program learns of it.
LOCK_WAIT_SECONDS = 5


def _read_all(fd: int, op: Op) -> None:
    unit = content.unit_size(op.file)
    data = b""
    # The kernel splits a direct read at a page boundary of the buffer, and another mount may
    # change the file between the parts. An aligned buffer keeps each unit in one part.
    with mmap.mmap(-1, 1 << 20) as buffer:
        while size := os.preadv(fd, [buffer], len(data)):
            data += buffer[:size]
            op.call_ends.append(len(data) // unit)
    op.runs = content.decode(data, unit)


def _fallocate(fd: int, mode: int, op: Op) -> None:
    offset, length = (ctypes.c_int64(n * content.PAGE) for n in (op.offset, op.length))
    if libc.fallocate64(fd, mode, offset, length) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


def _apply(fd: int, op: Op, unmap: contextlib.ExitStack) -> None:
    if op.kind == "truncate":
        os.ftruncate(fd, op.length * content.PAGE)
    elif op.kind == "punch":
        _fallocate(fd, PUNCH_HOLE_KEEP_SIZE, op)
    elif op.mapped:
        if os.fstat(fd).st_size < (op.offset + op.length) * content.PAGE:
            _fallocate(fd, 0, op)
        data = content.encode(op.id, op.length, content.PAGE)
        unmap.enter_context(mapping.stored(fd, op.offset * content.PAGE, data))
    else:
        os.lseek(fd, op.offset * content.PAGE, os.SEEK_SET)
        write_content(fd, op)


class Program:
    """Each public method performs one random step of the workload of that name."""

    def __init__(self, directory: Path, recorder: Recorder, random: Random) -> None:
        self._directory = directory
        self._recorder = recorder
        self._mount = recorder.mount
        self._random = random
        self._kept: dict[str, int] = {}  # descriptors that stay open between reads

    def pages(self) -> None:
        """Write, overwrite, truncate and punch this mount's files; read those of all mounts."""
        name = f"file{self._generation() - self._random.randrange(2)}"
        if self._random.random() < 0.4:
            owner = self._random.choice(MOUNTS if self._is_sharing() else (self._mount,))
            self._read(f"pages/{owner}/{name}", keep_open=self._random.random() < 0.5)
            return
        with self._recorder.logged(self._new_change(f"pages/{self._mount}/{name}")) as op:
            with self._opened_for(op) as fd:
                self._change(fd, op)

    def locks(self) -> None:
        """Read and change a shared file under an exclusive lock."""
        kind = self._random.choice(("lockf", "flock"))
        lock = getattr(fcntl, kind)
        change = self._new_change(f"locks/{kind}{self._generation()}")
        with contextlib.suppress(OSError), contextlib.ExitStack() as close:
            fd = os.open(self._directory / change.file, os.O_RDWR | os.O_CREAT, 0o644)
            close.callback(call, "close", fd)
            lock(fd, fcntl.LOCK_EX)
            with self._recorder.logged(self._recorder.new("read", change.file)) as read:
                _read_all(fd, read)
            with self._recorder.logged(change), close:
                self._change(fd, change)
                # The next holder must see the change, and can start before this one returns.
                change.end = time.monotonic()
                if self._random.random() < 0.5:
                    lock(fd, fcntl.LOCK_UN)

    def guarded(self) -> None:
        """Under a lock on a separate file, read the others' files and change this mount's."""
        generation = self._generation()
        lock = (fcntl.lockf, fcntl.flock)[generation % 2]
        files = {mount: f"guarded/{mount}/file{generation}" for mount in MOUNTS}
        change = self._new_change(files.pop(self._mount), scales=(2, 16))
        path = self._directory / f"guarded/{generation}{LOCK_SUFFIX}"
        with contextlib.suppress(OSError), opened(path, os.O_RDWR | os.O_CREAT) as lock_fd:
            requested_at = time.monotonic()
            lock(lock_fd, fcntl.LOCK_EX)
            now = time.monotonic()
            start = now if now < requested_at + LOCK_WAIT_SECONDS else requested_at
            for file in files.values():
                self._read(file, keep_open=self._random.random() < 0.5, start=start)
            with self._recorder.logged(change):
                with self._opened_for(change) as fd:
                    with contextlib.ExitStack() as unmap:
                        _apply(fd, change, unmap)
                    change.end = time.monotonic()
                    lock(lock_fd, fcntl.LOCK_UN)
                    time.sleep(0.5)  # the next holder reads the file while it is still open here

    def sqlite(self) -> None:
        """Add a row to a database that all mounts share, or read all rows."""
        file = f"sqlite/{self._generation()}{database.SUFFIX}"
        if self._random.random() < 0.5:
            database.insert(self._directory, file, self._random.randint(1, 100), self._recorder)
        else:
            with self._recorder.logged(self._recorder.new("read", file)) as op:
                op.runs = database.read(self._directory / file)
        time.sleep(0.3)

    def appends(self) -> None:
        """Append a record to a file that all mounts share, or read that file."""
        file = f"appends/log{self._generation()}"
        if self._random.random() < 0.2:
            self._read(file, keep_open=self._random.random() < 0.5)
            return
        op = self._recorder.new("append", file)
        op.length = self._random.randint(1, self._random.choice((4, 100, 400)))
        with self._recorder.logged(op):
            with opened(self._directory / file, os.O_WRONLY | os.O_APPEND | os.O_CREAT) as fd:
                write_content(fd, op)
                self._maybe_sync(fd, op)

    def renames(self) -> None:
        """Rename a new file over a shared or a private name, or read one of the names."""
        is_sharing = self._is_sharing()
        if self._random.random() < 0.4:
            owner = self._random.choice((*MOUNTS, "shared") if is_sharing else (self._mount,))
            self._read(f"renames/{owner}/current", keep_open=False)
            return
        owner = "shared" if is_sharing else self._mount
        op = self._recorder.new("rename", f"renames/{owner}/current")
        op.length = self._random.randint(1, self._random.choice((4, 80)))
        source = self._directory / f"renames/{self._mount}/{SOURCE_PREFIX}{op.id}"
        staged = self._directory / "staging" / self._mount / source.name  # usually in another shard
        first = self._random.choice((source, staged))
        target = self._directory / op.file
        with self._recorder.logged(op):
            with opened(first, os.O_WRONLY | os.O_CREAT | os.O_EXCL) as fd:
                write_content(fd, op)
                # Only a rename over an existing file promises to sync the data.
                if not target.exists():
                    call("fsync", fd)
            if first != source:
                first.rename(source)
            source.rename(target)
            with opened(target.parent, os.O_RDONLY) as fd:
                self._maybe_sync(fd, op)

    def _generation(self) -> int:
        return int(time.monotonic() / GENERATION_SECONDS)

    def _is_sharing(self) -> bool:
        """In two of three generations programs keep to their directories, which get leased."""
        return self._generation() % 3 == 0

    def _new_change(self, file: str, scales: tuple[int, ...] = PAGE_SCALES) -> Op:
        (kind,) = self._random.choices(("write", "truncate", "punch"), (7, 2, 1))
        op = self._recorder.new(kind, file)
        scale = self._random.choice(scales)
        if op.kind != "truncate":
            op.offset = self._random.randrange(min(scale, 64))
        op.length = self._random.randint(0 if op.kind == "truncate" else 1, scale)
        op.mapped = kind == "write" and self._random.random() < 0.3
        return op

    def _opened_for(self, change: Op) -> contextlib.AbstractContextManager[int]:
        access = os.O_RDWR if change.mapped else os.O_WRONLY
        return opened(self._directory / change.file, access | os.O_CREAT)

    def _change(self, fd: int, op: Op) -> None:
        with contextlib.ExitStack() as unmap:
            _apply(fd, op, unmap)
            if self._random.random() < 0.2:
                time.sleep(self._random.uniform(0, 0.6))  # exposes data in flight to the faults
            self._maybe_sync(fd, op)

    def _maybe_sync(self, fd: int, op: Op) -> None:
        op.synced = self._random.random() < 0.6
        if op.synced:
            call("fsync", fd)

    def _read(self, file: str, keep_open: bool, start: float | None = None) -> None:
        with self._recorder.logged(self._recorder.new("read", file)) as op:
            op.start = start or op.start
            fd = self._kept.pop(file, None)
            try:
                fd = fd or os.open(self._directory / file, os.O_RDONLY)
            except FileNotFoundError:
                return  # recorded as an empty file
            try:
                _read_all(fd, op)
                if keep_open:
                    self._kept[file] = fd
            finally:
                if file not in self._kept:
                    os.close(fd)


def main(workload: str, directory: str, mount: str, number: str, seed: str, log: str) -> None:
    stop_requests = []
    signal.signal(signal.SIGTERM, lambda *_: stop_requests.append(True))
    signal.signal(signal.SIGUSR1, lambda *_: None)
    random = Random(f"{seed} {number}")
    # The log's existence shows that the signal handlers are installed.
    recorder = Recorder(mount, int(number), Path(log))
    if workload in FLUSHING_WORKLOADS:
        step = getattr(Program(Path(directory), recorder, random), workload)
    elif workload == "markers":
        step = Markers(Path(directory), recorder, random).step
    else:
        local = Path(log).with_name(LOCAL_DIRECTORY)
        step = getattr(Tools(Path(directory), local, recorder, random), workload)
    while not stop_requests:
        step()
        time.sleep(random.uniform(0, 0.12))


if __name__ == "__main__":
    main(*sys.argv[1:])
