"""Checks the history of a round against the documented guarantees."""
from collections import defaultdict
from collections.abc import Iterator

from . import check_appends, check_handover, check_pages, check_renames, check_tools
from .history import Crash, FileHistory, Op

# The source of rename ID is a file named SOURCE_PREFIX + ID.
SOURCE_PREFIX = "source"
LOCK_SUFFIX = ".lock"
JOURNAL_SUFFIX = "-journal"


def check(ops: list[Op], crashes: list[Crash]) -> list[str]:
    """Return a description of each violation."""
    by_file = defaultdict(list)
    leftovers = set()
    tool_ops = []
    marker_ops = []
    for op in ops:
        _, is_source, rename = op.file.partition(SOURCE_PREFIX)
        if op.file.startswith("tools/"):
            tool_ops.append(op)
        elif ".conflict-" in op.file:
            continue  # refused writes, which the check of the original file covers
        elif op.area == "markers":
            marker_ops.append(op)
        elif is_source:
            leftovers.add(int(rename))
        elif not op.file.endswith(LOCK_SUFFIX) and JOURNAL_SUFFIX not in op.file:
            by_file[op.file].append(op)
    problems = [f"{file}: {problem}" for file, file_ops in sorted(by_file.items())
                for problem in _check_file(file, file_ops, crashes, leftovers)]
    problems += check_tools.check(tool_ops, crashes)
    problems += check_handover.check_markers(marker_ops)
    return problems + [f"{op.file}: a caught signal interrupted {op}" for op in ops
                       if op.error in ("fsync: EINTR", "close: EINTR")]


def _check_file(file: str, ops: list[Op], crashes: list[Crash],
                leftovers: set[int]) -> Iterator[str]:
    history = FileHistory(ops, crashes)
    match file.partition("/")[0]:
        case "pages":
            yield from check_pages.check(history)
        case "locks":
            yield from check_pages.check_exclusion(history, crashes)
            yield from check_pages.check(history)
        case "guarded":
            yield from check_pages.check(check_handover.GuardedHistory(ops, crashes))
        case "sqlite":
            yield from check_handover.check_database(history)
        case "appends":
            yield from check_appends.check(history)
        case "renames":
            yield from check_renames.check(history)
            yield from check_renames.check_sources(history, leftovers)
        case _:
            yield "no program has created this file"
