"""Databases that are written to until somebody dies, for applications.sh.

    applications.py make KIND PATH            an empty database. KIND: lmdb (which
                                              writes by mmap), or a journal mode of SQLite
    applications.py write KIND PATH           add rows one by one; each is told when
                                              it is saved
    applications.py check KIND PATH FILE...   the database is whole, and has all rows
                                              that the files tell of"""
import os
import sqlite3
import sys

import lmdb


class Sqlite:
    def __init__(self, path, mode):
        self.db = sqlite3.connect(path, timeout=60, isolation_level=None)
        self.db.execute(f"PRAGMA journal_mode={mode}")
        self.db.execute("CREATE TABLE IF NOT EXISTS saved(row TEXT PRIMARY KEY, filling BLOB)")

    def add(self, row):
        self.db.execute("INSERT INTO saved VALUES (?, randomblob(3000))", (row,))

    def rows(self):
        found = self.db.execute("PRAGMA integrity_check").fetchall()
        assert found == [("ok",)], found
        return {row for row, in self.db.execute("SELECT row FROM saved")}


class Lmdb:
    def __init__(self, path):
        self.db = lmdb.open(path, map_size=64 << 20, writemap=True)

    def add(self, row):
        with self.db.begin(write=True) as txn:
            txn.put(row.encode(), row.encode() * 200)

    def rows(self):
        with self.db.begin() as txn:
            for key, value in txn.cursor():
                assert value == key * 200, key
            return {key.decode() for key in txn.cursor().iternext(values=False)}


def open_database(kind, path):
    return Lmdb(path) if kind == "lmdb" else Sqlite(path, kind)


def write(kind, path):
    database = open_database(kind, path)
    for i in range(sys.maxsize):
        row = f"{os.getpid()}-{i}"
        database.add(row)
        # SQLite silently skips that sync if it cannot open the directory.
        os.close(os.open(os.path.dirname(path), os.O_RDONLY))
        print(row, flush=True)


def check(kind, path, *told):
    rows = open_database(kind, path).rows()
    saved = {line.strip() for name in told for line in open(name, encoding="ascii")}
    assert saved, "nothing was written"
    assert saved <= rows, f"{kind}: lost: {sorted(saved - rows)[:5]}"
    print(f"{kind}: {len(saved)} rows were saved")


{"make": open_database, "write": write, "check": check}[sys.argv[1]](*sys.argv[2:])
