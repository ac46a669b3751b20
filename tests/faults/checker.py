"""Checks the history of a round against the documented guarantees."""
from collections import defaultdict
from collections.abc import Iterator

from . import check_appends, check_pages, check_renames, check_tools
from .history import Crash, FileHistory, Op

# The source of rename ID is a file named SOURCE_PREFIX + ID.
SOURCE_PREFIX = "source"


def check(ops: list[Op], crashes: list[Crash]) -> list[str]:
    """Return a description of each violation."""
    by_file = defaultdict(list)
    leftovers = set()
    tool_ops = []
    for op in ops:
        _, is_source, rename = op.file.partition(SOURCE_PREFIX)
        if op.file.startswith("tools/"):
            tool_ops.append(op)
        elif is_source:
            leftovers.add(int(rename))
        else:
            by_file[op.file].append(op)
    problems = [f"{file}: {problem}" for file, file_ops in sorted(by_file.items())
                for problem in _check_file(file, FileHistory(file_ops, crashes), leftovers)]
    problems += check_tools.check(tool_ops, crashes)
    return problems + [f"{op.file}: a caught signal interrupted {op}" for op in ops
                       if op.error in ("fsync: EINTR", "close: EINTR")]


def _check_file(file: str, history: FileHistory, leftovers: set[int]) -> Iterator[str]:
    match file.partition("/")[0]:
        case "pages":
            yield from check_pages.check(history)
        case "locks":
            yield from check_pages.check_exclusion(history)
            yield from check_pages.check(history)
        case "appends":
            yield from check_appends.check(history)
        case "renames":
            yield from check_renames.check(history)
            yield from check_renames.check_sources(history, leftovers)
        case _:
            yield "no program has created this file"
