"""Reads data directories without the help of Gabion, to see whether damage is really repaired."""
import contextlib
import hashlib
import shutil
import sqlite3
import struct
import tempfile
from collections.abc import Iterator
from pathlib import Path

from .damage import read_sectors

# The fixed part of a record header: see storaged/block/segment/record.h.
HEADER = struct.Struct("<4sBBHQ24sII")
RECORD_BLOCK = 1
RECORD_ALIGN = 64
ZERO_UNIT = bytes(4096)  # what one checksum covers

# The tables of a shard that describe files. They must be equal on all replicas.
FILE_TABLES = ("inode", "dentry", "symlink", "xattr", "extent", "object")


def stored_blocks(data: Path) -> set[bytes]:
    """Return a digest of each block record with an intact header, independent of its location."""
    blocks: set[bytes] = set()
    for path in data.glob("blocks/segments/*.seg"):
        with contextlib.suppress(FileNotFoundError):
            blocks.update(_segment_blocks(read_sectors(path)[0]))
    return blocks


def _segment_blocks(segment: bytes) -> Iterator[bytes]:
    start = -1
    while 0 <= (start := segment.find(b"GBRC", start + 1)) <= len(segment) - HEADER.size:
        _, _, kind, n_checksums, _, key, length, place = HEADER.unpack_from(segment, start)
        end = start + HEADER.size + 4 * n_checksums
        if (kind == RECORD_BLOCK and place * RECORD_ALIGN == start
                and segment[end:end + 4] == _crc32c(segment[start:end]).to_bytes(4, "little")):
            payload = segment[end + 4:end + 4 + length]
            checksums = struct.unpack_from(f"<{n_checksums}I", segment, start + HEADER.size)
            if not _is_punched(payload, checksums):
                yield hashlib.sha1(key + payload).digest()


def _is_punched(payload: bytes, checksums: tuple[int, ...]) -> bool:
    """A large block keeps its header after it is deleted or replaced."""
    return any(payload.startswith(ZERO_UNIT, i * len(ZERO_UNIT)) and checksum != _crc32c(ZERO_UNIT)
               for i, checksum in enumerate(checksums))


def _crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


@contextlib.contextmanager
def _open_copy(database: Path) -> Iterator[sqlite3.Connection]:
    """Open what a restart after a crash would find: a copy of the database and of its WAL."""
    with tempfile.TemporaryDirectory(dir=database.parents[2]) as scratch:
        shutil.copyfile(database, f"{scratch}/db")
        with contextlib.suppress(FileNotFoundError):
            shutil.copyfile(f"{database}-wal", f"{scratch}/db-wal")
        with contextlib.closing(sqlite3.connect(f"{scratch}/db")) as connection:
            connection.text_factory = bytes
            yield connection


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
