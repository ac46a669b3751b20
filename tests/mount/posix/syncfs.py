"""Steps of syncfs.sh that keep files open, since any close would flush them.

syncfs.py STEP DIR CLIENT-PID ARGUMENT"""
import ctypes
import errno
import mmap
import os
import signal
import sys
import time
from pathlib import Path

import crashes

step, top, client, argument = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3]), sys.argv[4]
libc = ctypes.CDLL(None, use_errno=True)
root = os.open(top, os.O_RDONLY)


def syncfs() -> int:
    return ctypes.get_errno() if libc.syncfs(root) else 0


def create(name: str) -> int:
    return os.open(top / name, os.O_RDWR | os.O_CREAT)


def save_and_crash() -> None:
    """Copy the file ARGUMENT in three ways."""
    data = Path(argument).read_bytes()
    mapped = create("mapped")
    os.ftruncate(mapped, len(data))
    pages = mmap.mmap(mapped, 0)
    pages[:] = data
    os.write(create("open"), data)
    (top / "new").write_bytes(data)
    (top / "new").rename(top / "closed")
    if step == "sync":
        os.sync()
    else:
        assert syncfs() == 0
    crashes.crash_machine(client)


def outage() -> None:
    """ARGUMENT is the pid of the only node. The journal has the write."""
    file = create("late")
    os.fsync(file)
    os.write(file, b"late")
    os.kill(int(argument), signal.SIGSTOP)
    while "State:\tT" not in Path(f"/proc/{argument}/status").read_text():
        time.sleep(0.01)
    assert syncfs() == 0
    crashes.kill_processes(client)
    os.kill(int(argument), signal.SIGCONT)


def loss() -> None:
    """ARGUMENT is DIR on another mount, whose lock waits until the session has expired."""
    file = create("contested")
    os.fsync(file)
    os.lockf(file, os.F_LOCK, 0)
    os.write(file, b"lost")
    os.kill(client, signal.SIGSTOP)
    other = os.open(f"{argument}/contested", os.O_RDWR | os.O_SYNC)
    os.lockf(other, os.F_LOCK, 0)
    os.write(other, b"kept")
    os.kill(client, signal.SIGCONT)
    os.sync()
    assert syncfs() == errno.EIO
    assert syncfs() == 0
    assert libc.fsync(file) != 0


{"sync": save_and_crash, "syncfs": save_and_crash, "outage": outage, "loss": loss}[step]()
