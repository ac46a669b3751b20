"""Checks files whose writes and truncates are totally ordered: by a single writer, or by a lock.

Each page is a register. A read must return the value of the last change that it must see, or that
of a later change that had started before the read ended.
"""
from collections.abc import Iterator
from dataclasses import replace

from .content import GARBAGE, UNREADABLE, ZEROS, Run
from .history import Crash, FileHistory, Op

# The id of a write and the index of a page within it.
Value = tuple[int, int]

HOLE: Value = (ZEROS, 0)


class Possibilities:
    """The states in which a read may find the file. Pages past its end count as holes."""

    def __init__(self) -> None:
        self.pages: list[set[Value]] = []
        self.size_min = 0
        self.size_max = 0

    def write(self, op: Op, is_certain: bool) -> None:
        end = op.offset + op.length
        self._grow(end)
        for index, page in enumerate(self.pages[op.offset:end]):
            if is_certain:
                page.clear()
            page.add((op.id, index))
        if is_certain:
            self.size_min = max(self.size_min, end)

    def truncate(self, op: Op, is_certain: bool) -> None:
        self._grow(op.length)
        for page in self.pages[op.length:]:
            if is_certain:
                page.clear()
            page.add(HOLE)
        self.size_min = op.length if is_certain else min(self.size_min, op.length)
        if is_certain:
            self.size_max = op.length

    def punch(self, op: Op, is_certain: bool) -> None:
        for page in self.pages[op.offset:op.offset + op.length]:
            if is_certain:
                page.clear()
            page.add(HOLE)

    def _grow(self, size: int) -> None:
        self.pages.extend({HOLE} for _ in range(len(self.pages), size))
        self.size_max = max(self.size_max, size)


def check(history: FileHistory) -> Iterator[str]:
    for read in history.reads:
        if problem := _check_read(history, read):
            yield f"{read}: {problem}"


def check_exclusion(history: FileHistory, crashes: list[Crash]) -> Iterator[str]:
    """Of two operations that held the exclusive lock at the same time, one must have failed."""
    holders = [op for op in history.changes if op.ok]
    for first, second in zip(holders, holders[1:]):
        if second.start < first.end and not _only_returned_late(history, crashes, first, second):
            yield f"two lock holders: {first} and {second}"


def _only_returned_late(history: FileHistory, crashes: list[Crash], first: Op, second: Op) -> bool:
    """Whether a stopped program lost its lock after its change, which the next holder read."""
    if not any(crash.is_expiry and crash.mount == first.mount
               and crash.overlaps(first.start, second.start) for crash in crashes):
        return False
    earlier = [op for op in history.changes if op.start < second.start and op is not first]
    done = FileHistory([*earlier, replace(first, end=first.start, synced=True)], crashes)
    return any(_check_read(done, read) is None for read in history.reads
               if read.mount == second.mount and first.start < read.start < second.start)


def _check_read(history: FileHistory, read: Op) -> str | None:
    possible = _replay(history, read)
    found = _values(read.runs)
    if (GARBAGE, 0) in found:
        return f"altered: page {found.index((GARBAGE, 0))} has bytes that were never written"
    for index, (value, allowed) in enumerate(zip(found, possible.pages)):
        if value not in allowed:
            names = {op.id: str(op) for op in history.changes}
            names |= {ZEROS: "zeros", UNREADABLE: "an I/O error"}
            return (f"lost or stale: page {index} has {names.get(value[0], value)}; expected "
                    + " or ".join(names[op] for op, _ in sorted(allowed)))
    if not possible.size_min <= len(found) <= possible.size_max:
        return f"wrong size: {len(found)} pages; expected {possible.size_min}..{possible.size_max}"
    return None


def _replay(history: FileHistory, read: Op) -> Possibilities:
    possible = Possibilities()
    for op in history.changes:
        if op.start > read.end:
            break
        if op.kind == "write":
            possible.write(op, history.must_see(read, op))
        elif op.kind == "punch":
            possible.punch(op, history.must_see(read, op))
        else:
            possible.truncate(op, history.must_see(read, op))
    return possible


def _values(runs: list[Run]) -> list[Value]:
    return [(run.op, run.first + i if run.op > 0 else 0) for run in runs for i in range(run.length)]
