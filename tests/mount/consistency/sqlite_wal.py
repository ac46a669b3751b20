"""sqlite_wal.py FIRST SECOND PID: two mounts, and the client of the first."""
import contextlib
import os
import signal
import sqlite3
import subprocess
import sys
import time
from concurrent.futures import ProcessPoolExecutor

import checks

FIRST, SECOND, PID = sys.argv[1:]
INSERT = "INSERT INTO t VALUES (randomblob(500))"


def connect(path):
    return contextlib.closing(sqlite3.connect(path, timeout=60, isolation_level=None))


def create(path):
    with connect(path) as db:
        db.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t (v)")


def succeeds(db, statement):
    try:
        db.execute(statement).fetchall()
    except sqlite3.OperationalError:
        return False
    return True


def insert(path, n=1):
    """Returns the number of committed rows."""
    with connect(path) as db:
        return sum(succeeds(db, INSERT) for _ in range(n))


def expect_rows(path, n):
    with connect(path) as db:
        found, = db.execute("SELECT count(v), (SELECT * FROM pragma_integrity_check) FROM t")
    assert found == (n, "ok"), (found, n)


def the_second_mount_waits_its_turn(first, second):
    create(first)
    for n, (user, other) in enumerate([(first, second), (second, first)]):
        with connect(user) as db, connect(other) as refused:
            db.execute(INSERT)
            assert not succeeds(refused, "SELECT * FROM t") and not succeeds(refused, INSERT)
            subprocess.run(["sqlite3", user, INSERT], check=True)
            db.execute("BEGIN IMMEDIATE")
            blocked = subprocess.run(["sqlite3", user, INSERT], capture_output=True)
            assert b"locked" in blocked.stderr
            db.close()
            refused.execute(INSERT)
        expect_rows(user, 3 * (n + 1))


def insert_in_bursts(path):
    n = 0
    for i in range(25):
        n += insert(path, 3)
        time.sleep(i % 5 * 0.02)
    return n


def one_mount_is_never_refused(first, second):
    create(first)
    with ProcessPoolExecutor(4) as pool:
        assert all(pool.map(insert, [first] * 60))
    expect_rows(second, 60)


def racing_programs_lose_nothing(first, second):
    create(first)
    with ProcessPoolExecutor(4) as pool:
        n = sum(pool.map(insert_in_bursts, [first, second] * 2))
    assert n > 0
    expect_rows(second, n)


def the_program_is_killed(first, second):
    create(first)
    subprocess.run(["sqlite3", first, INSERT, ".system kill -9 $PPID"])
    assert os.path.getsize(second + "-wal") > 0
    expect_rows(second, 1)


def the_first_mount_dies_and_returns(first, second):
    create(first)
    old = subprocess.Popen(["sqlite3", first], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                           text=True)
    with old, connect(second) as new:
        print(f"{INSERT}; PRAGMA synchronous=OFF; BEGIN; {INSERT}; {INSERT}; SELECT 1;",
              file=old.stdin, flush=True)
        assert old.stdout.readline() == "1\n"
        os.kill(int(PID), signal.SIGSTOP)
        try:
            checks.eventually(lambda: succeeds(new, INSERT), "the database does not move")
        finally:
            os.kill(int(PID), signal.SIGCONT)
        os.mkdir(first + ".session")  # waits for a new one
        old.communicate(f"COMMIT;\n{INSERT};\n")
        assert old.returncode != 0
        new.execute(INSERT)
    expect_rows(first, 3)


checks.run([the_second_mount_waits_its_turn, one_mount_is_never_refused,
            racing_programs_lose_nothing, the_program_is_killed, the_first_mount_dies_and_returns],
           FIRST, SECOND)
