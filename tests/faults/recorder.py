"""Logs the operations of a program, with the outcome of their system calls."""
import contextlib
import ctypes
import errno
import itertools
import os
import sqlite3
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from . import content
from .history import Op

OPS_PER_PROGRAM = 100_000

libc = ctypes.CDLL(None, use_errno=True)


def call(name: str, fd: int) -> None:
    """Call fsync or close directly, since Python hides EINTR from both."""
    if getattr(libc, name)(fd) != 0:
        raise OSError(ctypes.get_errno(), name)


@contextlib.contextmanager
def opened(path: Path, flags: int) -> Iterator[int]:
    fd = os.open(path, flags, 0o644)
    try:
        yield fd
    finally:
        call("close", fd)


def write_content(fd: int, op: Op) -> None:
    data = content.encode(op.id, op.length, content.unit_size(op.file))
    if os.write(fd, data) != len(data):
        raise OSError(errno.EIO, "short write")


class Recorder:
    """The history of program `number`, which runs on `mount`."""

    def __init__(self, mount: str, number: int, log: Path) -> None:
        self.mount = mount
        self._ids = itertools.count(number * OPS_PER_PROGRAM)
        self._log = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)

    def new_id(self) -> int:
        return next(self._ids)

    def new(self, kind: str, file: str) -> Op:
        return Op(self.new_id(), kind, file, self.mount, start=0)

    @contextlib.contextmanager
    def logged(self, op: Op) -> Iterator[Op]:
        """Log an operation before it starts, in case the program is killed, and after it ends."""
        op.start = time.monotonic()
        os.write(self._log, f"{op.to_json()}\n".encode())
        try:
            yield op
            op.ok = True
        except OSError as error:
            name = f"{error.strerror}: " if error.strerror in ("fsync", "close") else ""
            op.error = name + errno.errorcode[error.errno]
        except sqlite3.DatabaseError as error:
            op.error = error.sqlite_errorname
        except subprocess.CalledProcessError:
            op.error = "failed"
        op.end = min(op.end, time.monotonic())
        os.write(self._log, f"{op.to_json()}\n".encode())
