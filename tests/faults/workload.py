"""A program that runs one workload on one mount and logs each operation, until SIGTERM.

    python3 -m faults.workload WORKLOAD DIRECTORY MOUNT NUMBER SEED LOG

NUMBER is unique among all programs of a test.
"""
import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random

from . import content
from .checker import SOURCE_PREFIX
from .history import Op

WORKLOADS = ("pages", "appends", "renames", "locks")
MOUNTS = ("mount1", "mount2", "mount3")
OPS_PER_PROGRAM = 100_000
PUNCH_HOLE_KEEP_SIZE = 3  # the mode of fallocate(2)

# Programs move on to new files at this interval, so that files are also created under faults.
GENERATION_SECONDS = 8

_libc = ctypes.CDLL(None, use_errno=True)


def _call(name: str, fd: int) -> None:
    """Call fsync or close directly, since Python hides EINTR from both."""
    if getattr(_libc, name)(fd) != 0:
        raise OSError(ctypes.get_errno(), name)


@contextlib.contextmanager
def _opened(path: Path, flags: int) -> Iterator[int]:
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        _call("close", fd)


def _read_runs(fd: int, file: str) -> list[content.Run]:
    data = b""
    while chunk := os.pread(fd, 1 << 20, len(data)):
        data += chunk
    return content.decode(data, content.unit_size(file))


def _write(fd: int, op: Op) -> None:
    data = content.encode(op.id, op.length, content.unit_size(op.file))
    if os.write(fd, data) != len(data):
        raise OSError(errno.EIO, "short write")


def _punch(fd: int, op: Op) -> None:
    offset, length = (ctypes.c_int64(n * content.PAGE) for n in (op.offset, op.length))
    if _libc.fallocate64(fd, PUNCH_HOLE_KEEP_SIZE, offset, length) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


class Program:
    """Each public method performs one random step of the workload of that name."""

    def __init__(self, directory: Path, mount: str, number: int, random: Random, log: int) -> None:
        self._directory = directory
        self._mount = mount
        self._ids = itertools.count(number * OPS_PER_PROGRAM)
        self._random = random
        self._log = log
        self._kept: dict[str, int] = {}  # descriptors that stay open between reads

    def pages(self) -> None:
        """Write, overwrite, truncate and punch this mount's files; read those of all mounts."""
        name = f"file{self._generation() - self._random.randrange(2)}"
        if self._random.random() < 0.4:
            owner = self._random.choice(MOUNTS if self._is_sharing() else (self._mount,))
            self._read(f"pages/{owner}/{name}", keep_open=self._random.random() < 0.5)
            return
        with self._logged(self._new_change(f"pages/{self._mount}/{name}")) as op:
            with _opened(self._directory / op.file, os.O_WRONLY | os.O_CREAT) as fd:
                self._change(fd, op)

    def locks(self) -> None:
        """Read and change a shared file under an exclusive lock."""
        call = self._random.choice(("lockf", "flock"))
        lock = getattr(fcntl, call)
        change = self._new_change(f"locks/{call}{self._generation()}")
        with contextlib.suppress(OSError), contextlib.ExitStack() as close:
            fd = os.open(self._directory / change.file, os.O_RDWR | os.O_CREAT, 0o644)
            close.callback(_call, "close", fd)
            lock(fd, fcntl.LOCK_EX)
            with self._logged(self._new("read", change.file)) as read:
                read.runs = _read_runs(fd, read.file)
            with self._logged(change), close:
                self._change(fd, change)
                # The next holder must see the change, and can start before this one returns.
                change.end = time.monotonic()
                if self._random.random() < 0.5:
                    lock(fd, fcntl.LOCK_UN)

    def appends(self) -> None:
        """Append a record to a file that all mounts share, or read that file."""
        file = f"appends/log{self._generation()}"
        if self._random.random() < 0.2:
            self._read(file, keep_open=self._random.random() < 0.5)
            return
        op = self._new("append", file)
        op.length = self._random.randint(1, self._random.choice((4, 100, 400)))
        with self._logged(op):
            with _opened(self._directory / file, os.O_WRONLY | os.O_APPEND | os.O_CREAT) as fd:
                _write(fd, op)
                self._maybe_sync(fd, op)

    def renames(self) -> None:
        """Rename a new file over a shared or a private name, or read one of the names."""
        is_sharing = self._is_sharing()
        if self._random.random() < 0.4:
            owner = self._random.choice((*MOUNTS, "shared") if is_sharing else (self._mount,))
            self._read(f"renames/{owner}/current", keep_open=False)
            return
        op = self._new("rename", f"renames/{'shared' if is_sharing else self._mount}/current")
        op.length = self._random.randint(1, self._random.choice((4, 80)))
        source = self._directory / f"renames/{self._mount}/{SOURCE_PREFIX}{op.id}"
        staged = self._directory / "staging" / self._mount / source.name  # usually in another shard
        first = self._random.choice((source, staged))
        target = self._directory / op.file
        with self._logged(op):
            with _opened(first, os.O_WRONLY | os.O_CREAT | os.O_EXCL) as fd:
                _write(fd, op)
                # Only a rename over an existing file promises to sync the data.
                if not target.exists():
                    _call("fsync", fd)
            if first != source:
                first.rename(source)
            source.rename(target)
            with _opened(target.parent, os.O_RDONLY) as fd:
                self._maybe_sync(fd, op)

    def _generation(self) -> int:
        return int(time.monotonic() / GENERATION_SECONDS)

    def _is_sharing(self) -> bool:
        """In two of three generations programs keep to their directories, which get leased."""
        return self._generation() % 3 == 0

    def _new(self, kind: str, file: str) -> Op:
        return Op(next(self._ids), kind, file, self._mount, start=0)

    def _new_change(self, file: str) -> Op:
        """Choose among the sizes that are stored inline, in part of a stripe and in several."""
        op = self._new(self._random.choices(("write", "truncate", "punch"), (7, 2, 1))[0], file)
        scale = self._random.choice((2, 2, 16, 16, 16, 64, 64, 300))
        if op.kind != "truncate":
            op.offset = self._random.randrange(min(scale, 64))
        op.length = self._random.randint(0 if op.kind == "truncate" else 1, scale)
        return op

    def _change(self, fd: int, op: Op) -> None:
        if op.kind == "truncate":
            os.ftruncate(fd, op.length * content.PAGE)
        elif op.kind == "punch":
            _punch(fd, op)
        else:
            os.lseek(fd, op.offset * content.PAGE, os.SEEK_SET)
            _write(fd, op)
        if self._random.random() < 0.2:
            time.sleep(self._random.uniform(0, 0.6))  # exposes data in flight to the faults
        self._maybe_sync(fd, op)

    def _maybe_sync(self, fd: int, op: Op) -> None:
        op.synced = self._random.random() < 0.6
        if op.synced:
            _call("fsync", fd)

    def _read(self, file: str, keep_open: bool) -> None:
        with self._logged(self._new("read", file)) as op:
            fd = self._kept.pop(file, None)
            try:
                fd = fd or os.open(self._directory / file, os.O_RDONLY)
            except FileNotFoundError:
                return  # recorded as an empty file
            try:
                op.runs = _read_runs(fd, file)
                if keep_open:
                    self._kept[file] = fd
            finally:
                if file not in self._kept:
                    os.close(fd)

    @contextlib.contextmanager
    def _logged(self, op: Op) -> Iterator[Op]:
        """Log an operation before it starts, in case the program is killed, and after it ends."""
        op.start = time.monotonic()
        os.write(self._log, f"{op.to_json()}\n".encode())
        try:
            yield op
            op.ok = True
        except OSError as error:
            call = f"{error.strerror}: " if error.strerror in ("fsync", "close") else ""
            op.error = call + errno.errorcode[error.errno]
        op.end = min(op.end, time.monotonic())
        os.write(self._log, f"{op.to_json()}\n".encode())


def main(workload: str, directory: str, mount: str, number: str, seed: str, log: str) -> None:
    stop_requests = []
    signal.signal(signal.SIGTERM, lambda *_: stop_requests.append(True))
    signal.signal(signal.SIGUSR1, lambda *_: None)
    random = Random(f"{seed} {number}")
    # The log's existence shows that the signal handlers are installed.
    log_fd = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    step = getattr(Program(Path(directory), mount, int(number), random, log_fd), workload)
    while not stop_requests:
        step()
        time.sleep(random.uniform(0, 0.12))


if __name__ == "__main__":
    main(*sys.argv[1:])
