"""Steps of sync_gate.sh. Those that save end by killing the mount's processes at once.

sync_gate.py STEP DIR PID..."""

import ctypes
import mmap
import os
import signal
import sys
import time

SIZE = 3_000_000
libc = ctypes.CDLL(None, use_errno=True)
step, top, *pids = sys.argv[1:]


def syncfs() -> None:
    assert libc.syncfs(root) == 0, os.strerror(ctypes.get_errno())


def crash() -> None:
    for number in signal.SIGSTOP, signal.SIGKILL:
        for pid in pids:
            os.kill(int(pid), number)
    os._exit(0)


def create(name: str, flags: int, data: bytes) -> int:
    fd = os.open(f"{top}/{name}", os.O_CREAT | flags, 0o644)
    assert os.write(fd, data) == len(data)
    return fd


def files() -> None:
    """Each sync disarms the gate, so each round must arm it again."""
    for i in range(3):
        os.close(create(f"closed{i}", os.O_WRONLY, b"x" * 5000))
        create(f"open{i}", os.O_WRONLY, b"x" * SIZE)
        syncfs()
    crash()


def name() -> None:
    syncfs()
    os.mkdir(f"{top}/made")
    syncfs()
    crash()


def replaced() -> None:
    """The change meets a gate that is being replaced, in a directory that is leased."""
    os.makedirs(f"{top}/leased/old")
    syncfs()
    os.kill(int(pids.pop()), signal.SIGKILL)
    time.sleep(0.02)
    os.rename(f"{top}/leased/old", f"{top}/leased/new")
    syncfs()
    crash()


def mapped(save=syncfs) -> None:
    """No request announces the last stores, and they follow an idle time and a sync."""
    fds = [create(f"mapped{i}", os.O_RDWR, bytes(size)) for i, size in enumerate([SIZE, 8192])]
    for fd in fds:
        os.fsync(fd)
    maps = [mmap.mmap(fd, 0) for fd in fds]
    for value, pause in (b"a", 0), (b"b", 2.5), (b"x", 0):
        time.sleep(pause)
        for pages in maps:
            pages[:] = value * len(pages)
        save()
    crash()


def cached() -> None:
    """The kernel also visits the gate of its own accord, which must not drop pages."""
    pages = mmap.mmap(create("cached", os.O_RDWR, bytes(65536)), 0)
    pages[:] = b"x" * len(pages)
    syncfs()
    resident = (ctypes.c_ubyte * (len(pages) // mmap.PAGESIZE))()
    assert libc.mincore(ctypes.byref(ctypes.c_char.from_buffer(pages)), len(pages), resident) == 0
    assert all(page & 1 for page in resident), "a sync has dropped mapped pages"


root = os.open(top, os.O_RDONLY)
steps = {"files": files, "name": name, "replaced": replaced,
         "mapped": mapped, "cached": cached}
(steps | {"mapped_sync": lambda: mapped(os.sync)})[step]()
