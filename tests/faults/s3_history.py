"""The history of operations on one key, and its checks.

A *value* identifies one write; ABSENT stands for no object. The key is a register, whose
linearizability tests/mount/linear.py decides.
"""
import dataclasses
import hashlib
import random
from typing import Optional

from mount import linear

ABSENT = 0
ANY = -1  # the condition of an unconditional write

DONE = "done"
REFUSED = "refused"  # the condition did not hold
UNKNOWN = "unknown"  # no reply, or a server error


class Violation(Exception):
    pass


@dataclasses.dataclass(frozen=True)
class Operation:
    """A read that returned `value`, or a write of `value` if the key has `condition`.

    A deletion writes ABSENT."""
    text: str
    begin: float
    end: float
    value: int
    condition: Optional[int] = None  # None: a read
    outcome: str = DONE

    def holds(self, state):
        return self.condition in (ANY, state)


def content(value):
    """The bytes of a write. Their number is the value, and no two writes share a prefix."""
    return random.Random(value).randbytes(value)


def identify(data):
    """The value that was read. Raises a Violation unless it is one complete write."""
    if not data or data != content(len(data)):
        raise Violation(f"read {len(data)} bytes that are not one complete write")
    return len(data)


def check_etag(value, etag):
    """An ETag without a dash must be the MD5 of the value's bytes."""
    if "-" not in etag and etag.strip('"') != hashlib.md5(content(value)).hexdigest():
        raise Violation(f"the object of {value} bytes has the wrong ETag {etag}")


def as_call(operation):
    def steps(_stage, state):
        if operation.condition is None:
            return [(None, state)] if state == operation.value else []
        if operation.outcome == REFUSED:
            return [] if operation.holds(state) else [(None, state)]
        return [(None, operation.value)] if operation.holds(state) else []

    return linear.Call(operation.begin, None if operation.outcome == UNKNOWN else operation.end,
                       steps, reads=operation.condition is None or operation.outcome == REFUSED,
                       text=str(operation))


def check_linearizable(operations):
    """Raises a Violation unless some order explains the operations on a new key."""
    found = linear.first_impossible([as_call(operation) for operation in operations], ABSENT)
    if found is not None:
        call, states = found
        raise Violation(f"no order explains {call.text}; the key could be {sorted(states)}")


def check_race(operations):
    """As check_linearizable(), for writers that raced to create a key, and a final read."""
    check_linearizable(operations)
    if max(operations, key=lambda operation: operation.begin).value == ABSENT:
        raise Violation("no writer has won the race")
