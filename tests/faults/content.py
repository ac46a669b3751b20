"""File content that identifies the operation that wrote it.

Content consists of units of a fixed size. A unit holds the id of its operation, its index within
that operation, and a hash of both, which fills the unit so that it cannot be compressed.
"""
import hashlib
import struct
from collections.abc import Iterable
from typing import NamedTuple

PAGE = 4096
SMALL_UNIT = 64  # of appended records, so that they straddle page boundaries

# Pseudo-ids of units that no operation has written.
ZEROS = 0
GARBAGE = -1
UNREADABLE = -2

_HEADER = struct.Struct("<II")


class Run(NamedTuple):
    """Consecutive units of one operation. `first` is 0 for the pseudo-ids."""

    op: int
    first: int
    length: int


def unit_size(file: str) -> int:
    return SMALL_UNIT if file.startswith("appends/") else PAGE


def encode(op: int, length: int, unit: int) -> bytes:
    return b"".join(_unit(op, index, unit) for index in range(length))


def decode(data: bytes, unit: int) -> list[Run]:
    return merge(_identify(data[start:start + unit], unit) for start in range(0, len(data), unit))


def merge(runs: Iterable[Run]) -> list[Run]:
    """Join the runs that continue each other."""
    merged: list[Run] = []
    for run in runs:
        last = merged[-1] if merged else None
        if last and last.op == run.op and (run.op <= 0 or last.first + last.length == run.first):
            merged[-1] = Run(last.op, last.first, last.length + run.length)
        else:
            merged.append(run)
    return merged


def _unit(op: int, index: int, unit: int) -> bytes:
    header = _HEADER.pack(op, index)
    return header + hashlib.shake_128(header).digest(unit - len(header))


def _identify(data: bytes, unit: int) -> Run:
    if len(data) != unit:
        return Run(GARBAGE, 0, 1)
    if data == bytes(unit):
        return Run(ZEROS, 0, 1)
    op, index = _HEADER.unpack_from(data)
    return Run(op, index, 1) if data == _unit(op, index, unit) else Run(GARBAGE, 0, 1)
