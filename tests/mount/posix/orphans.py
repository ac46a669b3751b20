"""Parts of orphans.sh.

    orphans.py hold DIR SAME-DIR  use files in DIR without opening them, remove them through
                                  SAME-DIR, and check them after a byte on standard input
    orphans.py inode CLUSTER NAME the stored inode number of NAME
    orphans.py freed CLUSTER INO  exit status 0 if the shard has freed the inode
"""
import glob
import os
import sqlite3
import sys
import time

DATA = b"held" * 1000


def hold(here, there):
    os.mkfifo(f"{here}/fifo")
    os.mkdir(f"{here}/cwd")
    with open(f"{here}/path", "wb") as file:
        file.write(DATA)
    fifo = os.open(f"{here}/fifo", os.O_RDWR)
    path = os.open(f"{here}/path", os.O_PATH)
    os.chdir(f"{here}/cwd")
    os.unlink(f"{there}/path")
    os.unlink(f"{there}/fifo")
    os.rmdir(f"{there}/cwd")
    print("removed", flush=True)
    os.read(0, 1)

    for fd in fifo, path:
        assert os.fstat(fd).st_nlink == 0
    assert os.stat(".").st_nlink == 0
    os.write(fifo, b"x")
    assert os.read(fifo, 1) == b"x"
    with open(f"/proc/self/fd/{path}", "rb") as file:
        assert file.read() == DATA


def query(cluster, sql, argument):
    """The rows that the replica furthest ahead returns."""
    results = []
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-0.db"):
        db = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=30)
        applied = db.execute("SELECT applied FROM counter").fetchone()[0]
        results.append((applied, db.execute(sql, (argument,)).fetchall()))
        db.close()
    return max(results)[1]


def inode(cluster, name):
    for _ in range(300):
        rows = query(cluster, "SELECT ino FROM dentry WHERE name = ?", name.encode())
        if rows:
            return print(rows[0][0])
        time.sleep(0.1)
    sys.exit(f"no replica has {name}")


def freed(cluster, ino):
    sys.exit(len(query(cluster, "SELECT 1 FROM inode WHERE ino = ?", int(ino))))


{f.__name__: f for f in (hold, inode, freed)}[sys.argv[1]](*sys.argv[2:])
