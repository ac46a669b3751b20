"""Checks names over which programs rename new files.

A name is a register whose values are whole files. A read must not return a file that was
certainly replaced before the read started.
"""
from collections.abc import Iterator

from .content import Run
from .history import FileHistory, Op


def check(history: FileHistory) -> Iterator[str]:
    for read in history.reads:
        if problem := _check_read(history, read):
            yield f"{read}: {problem}"


def check_sources(history: FileHistory, leftovers: set[int]) -> Iterator[str]:
    """A rename that is guaranteed has removed its source. `leftovers` are ids of renames."""
    for op in history.changes:
        if op.id in leftovers and history.is_guaranteed(op, float("inf")):
            yield f"torn: the source of {op} still exists"


def _check_read(history: FileHistory, read: Op) -> str | None:
    visible = [op for op in history.changes if history.must_see(read, op)]
    if not read.runs:
        return f"lost: the file is missing or empty after {visible[-1]}" if visible else None
    found = next((op for op in history.changes
                  if op.start < read.end and read.runs == [Run(op.id, 0, op.length)]), None)
    if found is None:
        return f"torn or altered: {read.runs[:5]} is no file that was renamed"
    # A rename that is not guaranteed may take effect at any later time.
    if visible and history.is_guaranteed(found, read.end) and found.end < visible[-1].start:
        return f"stale: found {found}, which was replaced by {visible[-1]}"
    return None
