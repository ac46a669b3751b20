"""The workload in which all mounts use one SQLite database, with its default settings."""
import contextlib
import sqlite3
from pathlib import Path

from . import content
from .recorder import Recorder

SUFFIX = ".db"


def insert(directory: Path, file: str, length: int, recorder: Recorder) -> None:
    """Commit a row. The logged operation begins when the transaction has its lock."""
    op = recorder.new("insert", file)
    op.length, op.synced = length, True
    with contextlib.suppress(sqlite3.DatabaseError), _connect(directory / file) as db:
        db.execute("BEGIN IMMEDIATE")
        with recorder.logged(op):
            db.execute("CREATE TABLE IF NOT EXISTS record(id INTEGER UNIQUE, data BLOB)")
            db.execute("INSERT INTO record VALUES (?, ?)",
                       (op.id, content.encode(op.id, length, content.SMALL_UNIT)))
            db.execute("COMMIT")


def read(path: Path) -> list[content.Run]:
    with _connect(path) as db:
        if not db.execute("SELECT name FROM sqlite_schema").fetchall():
            return []
        return [run for (data,) in db.execute("SELECT data FROM record")
                for run in content.decode(data or b"", content.SMALL_UNIT)]


def read_checked(path: Path) -> list[content.Run]:
    """Only for use without faults, since SQLite reports EIO from a read as corruption too."""
    with contextlib.suppress(sqlite3.DatabaseError), _connect(path, seconds=120) as db:
        if db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]:
            return read(path)
    return [content.Run(content.GARBAGE, 0, 1)]


def _connect(path: Path, seconds: float = 5) -> contextlib.closing[sqlite3.Connection]:
    return contextlib.closing(sqlite3.connect(path, timeout=seconds, isolation_level=None))
