"""What programs keep through upgrades and crashes of their mount.

    handover.py upgrade|crash MOUNT OTHER-MOUNT PID-FILE

Each check gets the paths of a file of its own on both mounts, and yields once, for the event.
No process is started, because closing its copies of the descriptors would flush them.
"""
import fcntl
import mmap
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable, Iterator

Steps = Iterator[None]
EVENT, MOUNT, OTHER, PID_FILE = sys.argv[1:]
MIB = 1 << 20
LOCKS: list[Callable[[int, int], object]] = [fcntl.flock, fcntl.lockf]
pool = ThreadPoolExecutor(8)


def eventually(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def create(path: str, data: bytes = b"saved", flags: int = os.O_RDWR) -> int:
    fd = os.open(path, os.O_CREAT | flags)
    os.write(fd, data)
    os.fsync(fd)
    return fd


def is_locked(path: str, lock: Callable[[int, int], object] = fcntl.flock) -> bool:
    with open(path, "r+b") as file:
        try:
            lock(file.fileno(), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def start_wait(fd: int) -> Callable[[float], None]:
    """Returns a function that waits for the result of a blocked flock."""
    result = pool.submit(fcntl.flock, fd, fcntl.LOCK_EX).result
    eventually(lambda: any(f" {fd:#x} {fcntl.LOCK_EX:#x} " in call.read_text()
                           for call in Path("/proc/self/task").glob("*/syscall")))
    return result


def saved_file(here: str, there: str) -> Steps:
    os.mkdir(here)
    fd = create(f"{here}/file")
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.chdir(here)
    yield
    os.write(fd, b" and more")
    os.fsync(fd)
    os.close(fd)
    os.rename("file", "renamed")
    assert Path(there, "renamed").read_bytes() == b"saved and more"
    os.chmod(there, 0o700)
    assert os.stat(".").st_mode & 0o777 == 0o700
    os.chmod(there, 0o750)
    assert os.stat(".").st_mode & 0o777 == 0o750


def listing(here: str, _: str) -> Steps:
    names = [f"{i:0200}" for i in range(400)]
    os.mkdir(here)
    for name in names:
        os.mknod(f"{here}/{name}")
    os.fsync(os.open(here, os.O_RDONLY))
    entries = os.scandir(here)
    first = next(entries)
    yield
    assert sorted(entry.name for entry in [first, *entries]) == names


def dirty_mapping(here: str, there: str) -> Steps:
    pages = mmap.mmap(create(here), 0)
    pages[:2] = b"mo"
    yield
    pages.flush()
    assert Path(there).read_bytes() == b"moved"


def mapping_follows(here: str, there: str) -> Steps:
    pages = mmap.mmap(create(here), 0)
    assert pages[:] == b"saved"
    yield
    create(there, b"other")
    eventually(lambda: pages[:] == b"other")


def unlinked_file(here: str, _: str) -> Steps:
    data = os.urandom(MIB)
    fd = create(here, data)
    os.unlink(here)
    os.fsync(fd)
    yield
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    assert Path(f"/proc/self/fd/{fd}").read_bytes() == data


def snapshot(_here: str, _there: str) -> Steps:
    path = Path(MOUNT, "../.snapshots/first/kept")
    directory = os.open(path.parent, os.O_RDONLY)
    fd = os.open(path, os.O_RDONLY | os.O_DIRECT)
    number = path.stat().st_ino
    yield
    assert os.read(fd, 9) == b"kept\n"
    assert "kept" in os.listdir(directory)
    os.close(fd)
    os.close(directory)
    assert path.read_bytes() == b"kept\n" and path.stat().st_ino == number


def locks(here: str, there: str) -> Steps:
    """Frequent use leases the locks of a file, and a test by the other mount ends that."""
    held = []
    for lock in LOCKS:
        for is_leased in True, False:
            name = f"{lock.__name__}{is_leased}"
            fd = create(here + name)
            for operation in [fcntl.LOCK_UN, fcntl.LOCK_EX] * 12:
                lock(fd, operation)
            assert is_leased or is_locked(there + name, lock)
            held.append((lock, name, fd))
    yield
    for lock, name, fd in held:
        assert is_locked(there + name, lock), name
        os.write(fd, b"x")
        os.close(fd)
        eventually(lambda: not is_locked(there + name, lock))
        os.truncate(here + name, 0)


def covered_locks(here: str, there: str) -> Steps:
    """Only the lease of their directory protects these locks."""
    os.mkdir(here)
    held = [(lock, create(f"{here}/{lock.__name__}")) for lock in LOCKS]
    for lock, fd in held:
        lock(fd, fcntl.LOCK_EX)
    yield
    for lock, fd in held:
        assert is_locked(f"{there}/{lock.__name__}", lock), lock
        os.close(fd)


def released_locks(here: str, there: str) -> Steps:
    """Any descriptor of the file can release a lock of fcntl(2), or a part of it."""
    files = []
    for is_leased in True, False:
        for unlock in None, (0, 0), (4, 2), (3, 2), (3, 3):
            name = f"{is_leased}{unlock}"
            fd = create(here + name)
            for operation in [fcntl.LOCK_UN, fcntl.LOCK_EX] * 12:
                fcntl.lockf(fd, operation, 4, 2)
            assert is_leased or is_locked(there + name, fcntl.lockf)
            second = os.open(here + name, os.O_RDWR)
            if unlock:
                fcntl.lockf(second, fcntl.LOCK_UN, *unlock)
            else:
                os.close(second)
            files.append((name, fd, unlock is not None and unlock[0] == 3))
    yield
    for name, fd, has_lock in files:
        assert is_locked(there + name, fcntl.lockf) == has_lock, name
        os.write(fd, b"x")
        os.close(fd)


def lock_wait(here: str, there: str) -> Steps:
    holder = create(there)
    fcntl.flock(holder, fcntl.LOCK_EX)
    result = start_wait(os.open(here, os.O_RDWR))
    yield
    os.close(holder)
    result(60)
    assert is_locked(there)


def long_appends(here: str, there: str) -> Steps:
    """The kernel splits these writes, so the event comes between their parts."""
    size = 2 * MIB + 1
    stop = threading.Event()

    def append(path: str, byte: bytes) -> int:
        fd = create(path, b"", os.O_WRONLY | os.O_APPEND)
        total = os.write(fd, byte * size)
        while not stop.is_set() and total < 60 * MIB:
            total += os.write(fd, byte * size)
        os.close(fd)
        return total
    writers = [pool.submit(append, here, b"a"), pool.submit(append, there, b"b")]
    yield
    stop.set()
    assert sum(writer.result(60) for writer in writers) == os.stat(there).st_size
    with open(there, "rb") as file:
        while record := file.read(size):
            assert record == record[:1] * size


def unsaved_writes(here: str, there: str) -> Steps:
    """Comes last, because other checks would save them."""
    os.mkdir(here)
    for i in range(12):
        os.close(create(f"{here}/{i}"))
    fd = create(f"{here}/open")
    reader = os.open(f"{here}/open", os.O_RDONLY)
    with open(f"{here}/11", "ab") as closed:
        closed.write(b" later")
    os.mknod(f"{here}/new")
    os.pwrite(fd, b"fresh", 0)
    yield
    assert os.read(reader, 9) == Path(there, "open").read_bytes() == b"fresh"
    assert Path(there, "11").read_bytes() == b"saved later"
    assert os.path.exists(f"{there}/new")
    os.write(fd, b"x")
    os.close(fd)
    for name in "open", "11", ".":
        os.fsync(os.open(f"{here}/{name}", os.O_RDONLY))


def upgrade() -> None:
    old = Path(PID_FILE).read_text()
    reply = os.getxattr(f"{MOUNT}/..", "system.gabion.upgrade").decode()
    assert reply.startswith("upgraded") and Path(PID_FILE).read_text() != old, reply
    print(reply)


def crash() -> None:
    old = Path(PID_FILE).read_text()
    os.kill(int(old), signal.SIGKILL)
    eventually(lambda: Path(PID_FILE).read_text() not in ("", old))
    os.statvfs(MOUNT)


def main() -> None:
    checks = [saved_file, listing, dirty_mapping, mapping_follows, unlinked_file, snapshot, locks,
              released_locks, lock_wait, long_appends, covered_locks, unsaved_writes]
    running = [check(f"{MOUNT}/{check.__name__}", f"{OTHER}/{check.__name__}") for check in checks]
    for steps in running:
        next(steps)
    # Each successor must pass on what it has inherited.
    for event in [upgrade, upgrade] if EVENT == "upgrade" else [crash, upgrade, crash]:
        event()
    for steps in running:
        next(steps, None)


try:
    main()
except (AssertionError, OSError):
    sys.excepthook(*sys.exc_info())
    os._exit(1)  # threads may wait for locks
