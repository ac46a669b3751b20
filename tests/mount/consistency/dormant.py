"""A program whose mount is paused in the midst of its work: see dormant.sh.
Usage: dormant.py kept|claimed MOUNT PID FILM FIFO"""
import errno
import fcntl
import os
import sqlite3
import sys
import time
from pathlib import Path

from pausing import pause

NAME, MOUNT, PID, FILM, FIFO = sys.argv[1:]
HOME = Path(MOUNT) / NAME
STEP = 1 << 20

HOME.mkdir()
database = sqlite3.connect(HOME / "visits", isolation_level=None)
database.executescript("pragma journal_mode = wal; create table visits (n)")
scratch = os.open(HOME / "scratch", os.O_RDWR | os.O_CREAT)
os.unlink(HOME / "scratch")
os.write(scratch, b"scratch")
mailbox = os.open(HOME / "mailbox", os.O_WRONLY | os.O_CREAT)
fcntl.flock(mailbox, fcntl.LOCK_EX)
copy = os.open(HOME / "film", os.O_RDWR | os.O_CREAT)
for fd in scratch, mailbox, copy:
    os.fsync(fd)

# The mount frees the memory of these bytes long before it commits them.
film = Path(FILM).read_bytes()
for offset in range(0, len(film) - STEP, STEP):
    os.write(copy, film[offset:offset + STEP])
time.sleep(1)
for _ in range(100):
    os.write(mailbox, b"line\n")
pause([PID])
print("paused", flush=True)
Path(FIFO).read_text()

if NAME == "kept":
    os.posix_fadvise(copy, 0, 0, os.POSIX_FADV_DONTNEED)
    assert os.pread(copy, STEP, 0) == film[:STEP]
    os.write(mailbox, b"line\n")
    os.fsync(mailbox)
    os.fsync(scratch)
    database.execute("insert into visits values (1)")
else:
    try:
        os.write(mailbox, b"line\n")
        sys.exit("a write under a lost lock succeeds")
    except OSError as error:
        assert error.errno == errno.EIO, error
os.write(copy, film[-STEP:])
os.fsync(copy)
os._exit(0)  # the closes of lost locks may fail
