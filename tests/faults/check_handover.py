"""Checks that work which one mount has handed to another is complete, and stays so."""
import math
from collections.abc import Iterator

from . import markers
from .content import Run
from .history import Crash, FileHistory, Op


class GuardedHistory(FileHistory):
    """Of a file that is read under a lock on another file. A change ends at its unlock.

    Once the lock has passed to another mount, the writer's mount can no longer lose the change.
    """

    def _find_threats(self, change: Op, crashes: list[Crash]) -> list[Crash]:
        passed_at = min((read.end for read in self.reads
                         if read.mount != change.mount and read.start > change.end),
                        default=math.inf)
        return [crash for crash in super()._find_threats(change, crashes)
                if crash.start < passed_at]


def check_markers(ops: list[Op]) -> Iterator[str]:
    """After a marker has been seen, its parts are complete, whatever happens to their mount."""
    writes = {op.file: op for op in ops if op.kind == "write"}
    reads = [op for op in ops if op.kind == "read" and op.ok]
    first_sights = {part: read for read in sorted(reads, key=lambda op: -op.end)
                    if markers.is_marker(read.file) for part in markers.parts_of(read.file)}
    for read in reads:
        sight = first_sights.get(read.file)
        if sight and sight.end <= read.start:
            write = writes[read.file]
            if not _is_complete(read, write):
                yield (f"{read.file}: incomplete: {read} returns {read.runs} of {write}, "
                       f"although {sight} has found the marker")


def _is_complete(read: Op, write: Op) -> bool:
    offset = 0
    for run in read.runs:
        if (run.op, run.first) != (write.id, offset):
            return False
        offset += run.length
    return offset == write.length


def check_database(history: FileHistory) -> Iterator[str]:
    """A row that has been committed or read is never lost, and every row is whole."""
    inserts = {Run(op.id, 0, op.length): op for op in history.changes}
    proofs = {row: op for row, op in inserts.items() if op.ok}
    for read in sorted(history.reads, key=lambda op: op.end):
        rows = set(read.runs)
        if len(rows) < len(read.runs) or not rows <= inserts.keys():
            yield f"{read}: damaged: {sorted(rows - inserts.keys()) or 'a row appears twice'}"
            continue
        for row, proof in proofs.items():
            if proof.end < read.start and row not in rows:
                yield f"{read}: lost: row {row.op}, which existed after {proof}"
        proofs = dict.fromkeys(rows, read) | proofs
