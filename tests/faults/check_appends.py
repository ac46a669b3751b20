"""Checks files to which all mounts append records.

A guaranteed record appears exactly once, in one piece, and after all that had ended before it
started. Any other record appears at most once, in whole or in part.
"""
from collections.abc import Iterator

from .content import GARBAGE, PAGE, SMALL_UNIT, UNREADABLE, ZEROS, Run
from .history import FileHistory, Op


def check(history: FileHistory) -> Iterator[str]:
    for read in history.reads:
        appends = {op.id: op for op in history.changes if op.start < read.end}
        problem = (_check_records(history, read, appends) or _check_gaps(history, read, appends)
                   or _check_order(history, read, appends))
        if problem:
            yield f"{read}: {problem}"


def _check_records(history: FileHistory, read: Op, appends: dict[int, Op]) -> str | None:
    pieces: dict[int, list[Run]] = {op: [] for op in appends}
    for run in read.runs:
        if run.op == GARBAGE or (run.op > 0 and run.op not in appends):
            return f"altered: {run} was never appended"
        if run.op > 0:
            pieces[run.op].append(run)
    for op in appends.values():
        found = pieces[op.id]
        if any(b.first < a.first + a.length for a, b in zip(found, found[1:])):
            return f"duplicated: {op} appears as {found}"
        if not history.is_guaranteed(op, read.end) or found == [Run(op.id, 0, op.length)]:
            continue
        if history.must_see(read, op):
            return f"torn: {op} appears as {found}" if found else f"lost or stale: {op} is missing"
        if found and (len(found) > 1 or not _is_possible_part(history, read, appends, found[0])):
            return f"torn: {op} appears as {found}, in calls that end at {read.call_ends}"
    return None


def _is_possible_part(history: FileHistory, read: Op, appends: dict[int, Op], part: Run) -> bool:
    """Whether a read that is concurrent with an append may return only this part of it.

    The read may have reached the end of the file before the rest. And an earlier call or page may
    have returned uncommitted records of the reader's own mount, which this one has replaced since.
    """
    if part.first + part.length < appends[part.op].length and part != read.runs[-1]:
        return False
    if part.first == 0:
        return True
    if appends[part.op].mount == read.mount:
        return False
    before = [run.op for run in read.runs[:read.runs.index(part)] for _ in range(run.length)]
    replaceable = {op.id for op in appends.values()
                   if op.mount == read.mount and not history.is_guaranteed(op, read.end)}
    is_at_boundary = len(before) in read.call_ends or len(before) * SMALL_UNIT % PAGE == 0
    return is_at_boundary and sum(op in replaceable for op in before[-part.first:]) == part.first


def _check_gaps(history: FileHistory, read: Op, appends: dict[int, Op]) -> str | None:
    """Holes are no larger than the appends that may explain them, and nothing is unreadable."""
    limits = {
        ZEROS: sum(op.length for op in appends.values() if not history.is_guaranteed(op, read.end)),
        UNREADABLE: 0,
    }
    for gap, name in ((ZEROS, "zeros"), (UNREADABLE, "unreadable")):
        total = sum(run.length for run in read.runs if run.op == gap)
        if total > limits[gap]:
            return f"lost: {total} units are {name}; at most {limits[gap]} may be"
    return None


def _check_order(history: FileHistory, read: Op, appends: dict[int, Op]) -> str | None:
    latest: Op | None = None
    for op in (appends[run.op] for run in read.runs if run.op > 0):
        if latest and op.end < latest.start and history.is_guaranteed(op, read.end):
            return f"reordered: {op} comes after {latest}"
        if latest is None or op.start > latest.start:
            latest = op
    return None
