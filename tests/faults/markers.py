"""The workload that hands files to other mounts by a marker file, without fsync.

A job has one part in each of several directories, which are usually in different shards. Its
marker is created only after all parts have been closed successfully.
"""
import contextlib
import os
import time
from pathlib import Path
from random import Random

from . import content
from .history import MOUNTS
from .recorder import Recorder, opened, write_content

N_PARTS = 2
# Reading a part makes its mount send it. Until then, a crash can show that it was not sent.
READ_DELAY_SECONDS = 3


def part_directories(mount: str) -> list[str]:
    """Only the top directories of a round are certain to be spread over the shards."""
    return [f"markers-part{index}/{mount}" for index in range(N_PARTS)]


def parts_of(marker: str) -> list[str]:
    _, mount, job = marker.split("/")
    return [f"{directory}/{job}" for directory in part_directories(mount)]


def is_marker(file: str) -> bool:
    return file.startswith("markers/")


class Markers:
    """A read of a marker is logged only if the marker exists."""

    def __init__(self, directory: Path, recorder: Recorder, random: Random) -> None:
        self._directory = directory
        self._recorder = recorder
        self._random = random
        self._seen_at: dict[str, float] = {}  # the markers whose parts are still to be read

    def step(self) -> None:
        with contextlib.suppress(OSError):
            self._random.choice((self._publish, self._poll))()
        for marker, seen_at in list(self._seen_at.items()):
            if time.monotonic() > seen_at + READ_DELAY_SECONDS:
                del self._seen_at[marker]
                self._read(self._random.choice(parts_of(marker)))
        time.sleep(0.2)

    def _publish(self) -> None:
        marker = f"markers/{self._recorder.mount}/{self._recorder.new_id()}"
        if all(map(self._write, parts_of(marker))):
            (self._directory / marker).touch(exist_ok=False)

    def _write(self, part: str) -> bool:
        op = self._recorder.new("write", part)
        op.length = self._random.randint(1, self._random.choice((4, 12)))
        path = self._directory / part
        first = self._random.choice((path, path.with_suffix(".new")))
        with self._recorder.logged(op):
            with opened(first, os.O_WRONLY | os.O_CREAT | os.O_EXCL) as fd:
                write_content(fd, op)
            if first != path:
                first.rename(path)
        return op.ok

    def _poll(self) -> None:
        mount = self._random.choice([mount for mount in MOUNTS if mount != self._recorder.mount])
        if jobs := list(filter(str.isdigit, os.listdir(self._directory / "markers" / mount))):
            marker = f"markers/{mount}/{max(jobs, key=int)}"
            with self._recorder.logged(self._recorder.new("read", marker)) as op:
                self._seen_at.setdefault(marker, op.start)

    def _read(self, part: str) -> None:
        with self._recorder.logged(self._recorder.new("read", part)) as op:
            with contextlib.suppress(FileNotFoundError):  # recorded as an empty file
                op.runs = content.decode((self._directory / part).read_bytes(), content.PAGE)
