"""A client dies with unsaved changes, and something else is wrong too.

    respawn_damage.py CASE DIRECTORY OTHER-DIRECTORY PID-FILE
"""
import ctypes
import errno
import fcntl
import mmap
import os
import signal
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CASE = sys.argv[1]
HERE, THERE, PID_FILE = map(Path, sys.argv[2:])
UNSAVED = b"unsaved!" * 500
SYS_RT_SIGQUEUEINFO = {"x86_64": 129, "aarch64": 138}[os.uname().machine]
SI_QUEUE = -1


def eventually(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def client():
    return int(PID_FILE.read_text() or 0)


def crash(how=lambda pid: os.kill(pid, signal.SIGKILL)):
    pid = client()
    how(pid)
    eventually(lambda: client() not in (0, pid))
    os.statvfs(HERE)


def with_parent_paused(action):
    """Kill the client, and call action() with its ledger before it has a successor."""
    def how(pid):
        parent = int(Path(f"/proc/{pid}/stat").read_text().split()[3])
        ledger = next(path for path in Path(f"/proc/{pid}/fd").iterdir()
                      if path.is_file() and "memfd" in os.readlink(path) and path.stat().st_size >> 20)
        fd = os.open(ledger, os.O_RDWR)
        os.kill(parent, signal.SIGSTOP)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: len(os.listdir(f"/proc/{pid}/task")) == 1)
        action(fd)
        os.kill(parent, signal.SIGCONT)
    crash(how)


def plant_damage(fd):
    memory = mmap.mmap(fd, 0)
    if CASE == "bit":
        while (at := memory.find(UNSAVED)) >= 0:
            memory[at + 9] ^= 1
    elif CASE == "header":
        memory[:32] = bytes(32)
    elif CASE == "noise":
        memory[:] = os.urandom(len(memory))
    else:
        os.ftruncate(fd, 0)


def start_wait():
    """Returns the holder of a lock, and the future result of a call that waits for it."""
    holder = os.open(THERE / "lock", os.O_CREAT)
    fcntl.flock(holder, fcntl.LOCK_EX)
    fd = os.open(HERE / "lock", os.O_RDONLY)
    result = ThreadPoolExecutor().submit(error_of, fcntl.flock, fd, fcntl.LOCK_EX)
    eventually(lambda: any(f" {fd:#x} {fcntl.LOCK_EX:#x} " in call.read_text()
                           for call in Path("/proc/self/task").glob("*/syscall")))
    return holder, result


def write_copy():
    for i in range(20):  # enough to lease the directory
        (HERE / str(i)).touch()
    fd = os.open(HERE / "copy", os.O_CREAT | os.O_RDWR)
    os.fsync(fd)
    os.write(fd, UNSAVED)
    return fd


def damage():
    (THERE / "original").write_bytes(b"saved")
    holder, wait = start_wait()
    fd = write_copy()
    with_parent_paused(plant_damage)
    os.close(holder)
    assert wait.result(120) in (0, errno.EIO)
    for event in crash, lambda: os.getxattr(HERE.parent, "system.gabion.upgrade"), lambda: None:
        for call in ((os.unlink, HERE / "original"), (os.truncate, HERE / "original", 0),
                     (os.rename, HERE / "copy", HERE / "original"), (os.mkdir, HERE / "new"),
                     (os.fsync, fd)):
            assert error_of(*call) == errno.EROFS, call
        assert error_of(os.write, fd, b"x") in (errno.EROFS, errno.EIO)
        assert error_of(os.pread, fd, 1, 0) == errno.EIO
        assert CASE not in ("bit", "header") or error_of(open, HERE / "copy") == errno.EIO
        assert (HERE / "original").read_bytes() == b"saved"
        event()
    assert (THERE / "copy").read_bytes() == b""


def faults():
    """A call is repeated after one fault of the client itself, but not after two."""
    def fault(pid):
        info = struct.pack("iiiii108x", signal.SIGABRT, 0, SI_QUEUE, 0, pid)
        assert ctypes.CDLL(None).syscall(SYS_RT_SIGQUEUEINFO, pid, signal.SIGABRT, info) == 0
    holder, wait = start_wait()
    crash(lambda pid: os.kill(pid, signal.SIGSEGV))
    crash(fault)
    assert not wait.done()
    write_copy()
    crash(fault)
    assert wait.result(120) == errno.EIO
    assert (THERE / "copy").read_bytes() == UNSAVED
    fcntl.flock(holder, fcntl.LOCK_UN)
    fcntl.flock(holder, fcntl.LOCK_EX)  # the failed call has left the queue


def expiry():
    """The successor comes after the session has expired, as if the mount had been paused."""
    locked = os.open(HERE / "locked", os.O_CREAT | os.O_RDWR)
    fcntl.flock(locked, fcntl.LOCK_EX)
    os.close(write_copy())
    os.rename(HERE / "copy", HERE / "renamed")
    with_parent_paused(lambda _: fcntl.flock(os.open(THERE / "locked", os.O_RDWR), fcntl.LOCK_EX))
    assert (HERE / "renamed").read_bytes() == (THERE / "renamed").read_bytes() == UNSAVED
    assert error_of(os.write, locked, b"x") == errno.EIO


try:
    HERE.mkdir()
    {"faults": faults, "expiry": expiry}.get(CASE, damage)()
except (AssertionError, OSError):
    sys.excepthook(*sys.exc_info())
    os._exit(1)  # a thread may wait for a lock
