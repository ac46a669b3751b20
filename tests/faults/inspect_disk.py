"""Reads data directories without the help of Gabion, to see whether damage is really repaired."""
import contextlib
import ctypes
import hashlib
import sqlite3
import struct
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from .damage import PAGE, read_sectors

# The fixed part of a record header: see storaged/block/segment/record.h.
HEADER = struct.Struct("<4sBBHQ24sII")
KEY_OBJECT, KEY_PIECE = struct.Struct(">QQ"), struct.Struct("<16xII")
RECORD_BLOCK = 1
RECORD_ALIGN = 64

# The tables of a shard that describe files. They must be equal on all replicas.
FILE_TABLES = ("inode", "dentry", "symlink", "xattr", "extent", "object")
UNIT_SIZE_BITS = 0x1FF000  # of object.unit: see common/object/objio.h

_ISAL = ctypes.CDLL("libisal.so.2")


class Stripe(NamedTuple):
    session: int
    serial: int
    number: int


Block = tuple[Stripe, int]


class Replica(NamedTuple):
    applied: int
    stripes: dict[Stripe, int]  # of the live objects, each with its k


def stored_blocks(data: Path) -> set[bytes]:
    """Return a digest of each intact block record, independent of its location."""
    blocks: set[bytes] = set()
    for path in data.glob("blocks/segments/*.seg"):
        with contextlib.suppress(FileNotFoundError):
            blocks.update(hashlib.sha1(key + payload).digest()
                          for key, payload, checksums in _block_records(read_sectors(path)[0])
                          if _is_intact(payload, checksums))
    return blocks


def intact_blocks(segment: Path) -> set[Block]:
    """Return the blocks of a segment that match all their checksums."""
    blocks = set()
    with contextlib.suppress(FileNotFoundError):
        for key, payload, checksums in _block_records(read_sectors(segment)[0]):
            if _is_intact(payload, checksums):
                session, serial = KEY_OBJECT.unpack_from(key)
                number, index = KEY_PIECE.unpack(key)
                blocks.add((Stripe(session, serial, number), index))
    return blocks


def _block_records(segment: bytes) -> Iterator[tuple[bytes, bytes, tuple[int, ...]]]:
    start = -1
    while 0 <= (start := segment.find(b"GBRC", start + 1)) <= len(segment) - HEADER.size:
        _, _, kind, n_checksums, _, key, length, place = HEADER.unpack_from(segment, start)
        end = start + HEADER.size + 4 * n_checksums
        if (kind == RECORD_BLOCK and place * RECORD_ALIGN == start
                and segment[end:end + 4] == _crc32c(segment[start:end]).to_bytes(4, "little")):
            payload = segment[end + 4:end + 4 + length]
            checksums = struct.unpack_from(f"<{n_checksums}I", segment, start + HEADER.size)
            yield key, payload, checksums


def _is_intact(payload: bytes, checksums: tuple[int, ...]) -> bool:
    """A block may keep its header after it is deleted, or damaged and replaced."""
    return all(_crc32c(payload[i * PAGE:(i + 1) * PAGE]) == checksum
               for i, checksum in enumerate(checksums))


def _crc32c(data: bytes) -> int:
    return ~int(_ISAL.crc32_iscsi(data, len(data), -1)) & 0xFFFFFFFF


@contextlib.contextmanager
def _open_copy(database: Path,
               read: Callable[[Path], bytes] = Path.read_bytes) -> Iterator[sqlite3.Connection]:
    """Open what a restart after a crash would find: a copy of the database and of its WAL."""
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "db").write_bytes(read(database))
        with contextlib.suppress(FileNotFoundError):
            Path(scratch, "db-wal").write_bytes(read(Path(f"{database}-wal")))
        with contextlib.closing(sqlite3.connect(f"{scratch}/db")) as connection:
            connection.text_factory = bytes
            yield connection


def read_replica(database: Path) -> Replica | None:
    """Return None if a checkpoint has raced with the copy. Raise sqlite3.Error for damage."""
    written = database.stat().st_mtime_ns
    with _open_copy(database, lambda path: read_sectors(path)[0]) as copy:
        if database.stat().st_mtime_ns != written:
            return None
        (applied,) = copy.execute("SELECT applied FROM counter").fetchone()
        objects = copy.execute("SELECT session, serial, size, k, unit FROM object WHERE live > 0")
        return Replica(applied, {Stripe(session, serial, number): k
                                 for session, serial, size, k, unit in objects
                                 for number in range(-(-size // (k * (unit & UNIT_SIZE_BITS))))})


def database_problem(database: Path, reference: Path | None) -> str | None:
    """Check the structure of a database, and compare a shard with its replica `reference`.

    A write that races with the copy can cause a false report, so callers retry.
    """
    try:
        with _open_copy(database) as copy:
            (verdict,) = copy.execute("PRAGMA integrity_check(1)").fetchone()
            if verdict != b"ok":
                return f"{database.name} is corrupt: {verdict.decode(errors='replace')}"
            if not copy.execute("SELECT 1 FROM sqlite_schema").fetchone():
                return f"{database.name} is empty"
            if reference is None:
                return None
            with _open_copy(reference) as other:
                for table in FILE_TABLES:
                    query = f"SELECT * FROM {table}"
                    if set(copy.execute(query)) != set(other.execute(query)):
                        return f"table {table} of {database.name} differs from another replica"
    except (OSError, sqlite3.Error, UnicodeError) as error:
        return f"{database.name} cannot be read: {error}"
    return None
