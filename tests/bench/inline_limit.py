#!/usr/bin/env python3
"""The disk space of a file's data in its extent's row, against that in a pack.

    inline_limit.py [REPLICAS [EXPANSION]]      defaults: 5 and 1.5, as with ec:4+2

Fills the table `extent` of storaged/meta/db/meta_schema.c as a shard does."""
import sqlite3
import sys

N_FILES = 20000
FIRST_INO = 300 << 53
SHARD_SESSION = (1 << 63) - 1
SCHEMA = """
    CREATE TABLE extent(ino INTEGER, offset INTEGER, length INTEGER, session INTEGER,
        serial INTEGER, object_offset INTEGER, data BLOB, PRIMARY KEY (ino, offset)) WITHOUT ROWID;
    CREATE INDEX extent_object ON extent(session, serial) WHERE session <> 0;"""


def row_bytes(size, is_packed):
    db = sqlite3.connect(":memory:")
    db.executescript(SCHEMA)
    for i in range(N_FILES):
        db.execute("INSERT INTO extent VALUES (?, 0, ?, 0, 0, 0, ?)",
                   (FIRST_INO + i, size, None if is_packed else bytes(size)))
    for i in range(N_FILES if is_packed else 0):
        db.execute("UPDATE extent SET session = ?, serial = ?, object_offset = ? WHERE ino = ?",
                   (SHARD_SESSION, 5 << 56 | i // 1024, i % 1024 * size, FIRST_INO + i))
    query = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
    return db.execute(query).fetchone()[0] / N_FILES


def main():
    replicas = int(sys.argv[1]) if len(sys.argv) > 1 else 5
    expansion = float(sys.argv[2]) if len(sys.argv) > 2 else 1.5
    print("size  inline  packed")
    for size in 32, 64, 96, 128, 192, 256, 1024, 4096:
        inline = replicas * row_bytes(size, False)
        packed = replicas * row_bytes(size, True) + expansion * size
        print(f"{size:4} {inline:7.0f} {packed:7.0f}")


if __name__ == "__main__":
    main()
