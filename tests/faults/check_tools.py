"""Checks that durable data is still stored under some name, unless a program has removed it.

A tool removes its input only after the calls that create its output have succeeded. The data must
therefore survive whether the tool succeeds, fails or is killed.
"""
import math
from collections import defaultdict
from collections.abc import Iterator

from .content import Run
from .history import Crash, Op

# These tools remove their input without syncing the copy. A crash may lose it, as on a local disk.
IMPORTS = ("mv_in", "rsync")


def check(ops: list[Op], crashes: list[Crash]) -> Iterator[str]:
    """The reads among `ops` are those of the audit, which cover all files."""
    found = {run for op in ops if op.kind == "read" for run in op.runs}
    changes = defaultdict(list)
    for op in ops:
        if op.kind not in ("read", "store"):
            changes[op.file].append(op)
    for store in ops:
        if store.kind != "store" or not store.ok or Run(store.id, 0, store.length) in found:
            continue
        later = [op for op in changes[store.file] if op.end > store.start]
        if not _may_be_gone(later, crashes):
            steps = "".join(f", then {op}" for op in later)
            yield f"{store.file}: lost: no file has the data of {store}{steps}"


def _may_be_gone(changes: list[Op], crashes: list[Crash]) -> bool:
    synced_at = min((op.end for op in changes if op.kind == "sync" and op.ok), default=math.inf)
    return any(op.kind == "rm" for op in changes) or any(
        op.start < crash.end and crash.start < synced_at and _threatens(crash, op)
        for op in changes for crash in crashes)


def _threatens(crash: Crash, op: Op) -> bool:
    if crash.mount != op.mount:
        return False
    # A mount that dies has sent the changes of a directory in order, which protects gzip.
    return op.kind in IMPORTS and not crash.is_expiry
