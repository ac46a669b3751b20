"""The history of a round: operations, crashes, and which operations are guaranteed.

Times are CLOCK_MONOTONIC, which all processes of the test share.
"""
import json
import math
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from .content import Run

MOUNTS = ("mount1", "mount2", "mount3")


@dataclass
class Op:
    """One open-to-close use of a file. Offsets and lengths are in units of content."""

    id: int
    kind: str  # read, write, truncate, punch, append, rename, insert; store, sync or a tool
    file: str  # relative to the round's directory; the first component names the workload
    mount: str
    start: float
    end: float = math.inf
    ok: bool = False  # every call has succeeded; otherwise the outcome is indeterminate
    synced: bool = False  # the calls include fsync
    offset: int = 0
    length: int = 0  # for a truncate: the new size
    runs: list[Run] = field(default_factory=list)  # what a read has returned
    error: str = ""
    call_ends: list[int] = field(default_factory=list)  # where each system call of a read has ended
    mapped: bool = False  # a write through a shared mapping

    def __str__(self) -> str:
        outcome = ("ok, synced" if self.synced else "ok") if self.ok else self.error or "killed"
        extent = "" if self.kind == "read" else f" {self.offset}+{self.length}"
        return (f"{'mapped ' if self.mapped else ''}{self.kind} {self.id}{extent} on {self.mount} "
                f"[{self.start:.3f}, {self.end:.3f}] ({outcome})")

    @property
    def area(self) -> str:
        return self.file.partition("/")[0].partition("-")[0]

    def to_json(self) -> str:
        return json.dumps(vars(self))


@dataclass(frozen=True)
class Crash:
    """A fault that may lose what one mount has not synced."""

    start: float
    end: float
    mount: str
    is_expiry: bool = False  # the mount has lost its session, but not its memory

    def overlaps(self, start: float, end: float) -> bool:
        return start < self.end and self.start < end


def load(logs: Iterable[Path]) -> list[Op]:
    """Read operations, in order of start. The last complete line about an operation counts."""
    ops = {}
    for log in logs:
        for line in log.read_text().split("\n")[:-1]:
            op = Op(**json.loads(line))
            op.runs = [Run(*run) for run in op.runs]
            ops[op.id] = op
    return sorted(ops.values(), key=lambda op: op.start)


def count(logs: Iterable[Path]) -> int:
    """Estimate the number of operations cheaply. Each one that has ended has two lines."""
    return sum(log.read_bytes().count(b"\n") for log in logs) // 2


class FileHistory:
    """The operations on one file."""

    def __init__(self, ops: list[Op], crashes: list[Crash]) -> None:
        self.reads = [op for op in ops if op.kind == "read" and op.ok]
        self.changes = sorted((op for op in ops if op.kind != "read"), key=lambda op: op.start)
        self._threats = {op.id: self._find_threats(op, crashes) for op in self.changes}

    def is_guaranteed(self, change: Op, time: float) -> bool:
        """Whether `change` has succeeded and no crash before `time` may have undone it."""
        return change.ok and all(crash.start > time for crash in self._threats[change.id])

    def must_see(self, read: Op, change: Op) -> bool:
        return change.end < read.start and self.is_guaranteed(change, read.end)

    def _find_threats(self, change: Op, crashes: list[Crash]) -> list[Crash]:
        if change.ok and change.synced:
            return []
        crashes = [crash for crash in crashes
                   if crash.mount == change.mount and crash.end > change.start]
        synced_at = min((op.end for op in self.changes if op.ok and op.synced
                         and op.mount == change.mount and op.start > change.end), default=math.inf)
        # An fsync covers earlier changes only if their mount has lived to see it.
        return crashes if any(crash.start < synced_at for crash in crashes) else []
