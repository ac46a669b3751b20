"""A client dies with unsaved changes, and something else is wrong too.

    respawn_damage.py CASE DIRECTORY OTHER-DIRECTORY PID-FILE
"""
import ctypes
import errno
import fcntl
import json
import mmap
import os
import select
import signal
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

CASE = sys.argv[1]
HERE, THERE, PID_FILE = map(Path, sys.argv[2:])
UNSAVED = b"unsaved!" * 500
SYS_RT_SIGQUEUEINFO = {"x86_64": 129, "aarch64": 138}[os.uname().machine]
SI_QUEUE = -1
PTRACE_SEIZE = 0x4206
MNT_FORCE, MNT_DETACH = 1, 2
TOOL = os.environ["GABION_TEST_TOOL"]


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


def parent_of(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().split()[3])


def ledger_of(pid):
    return next(path for path in Path(f"/proc/{pid}/fd").iterdir()
                if path.is_file() and "memfd" in os.readlink(path) and path.stat().st_size >> 20)


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def crash(how=lambda pid: os.kill(pid, signal.SIGKILL)):
    pid = client()
    how(pid)
    eventually(lambda: client() not in (0, pid))
    os.statvfs(HERE)


def with_parent_paused(action):
    """Kill the client, and call action() with its ledger before it has a successor."""
    def how(pid):
        parent = parent_of(pid)
        fd = os.open(ledger_of(pid), os.O_RDWR)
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
    eventually(lambda: (THERE / "copy").read_bytes() != b"")  # from the journal
    assert (THERE / "copy").read_bytes() == UNSAVED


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


def listing():
    """A program that renames what it lists does not meet the new names."""
    names = [f"{i:0250}" for i in range(300)]
    for name in names:
        os.mknod(HERE / name)
    with os.scandir(HERE) as entries:
        first = next(entries).name
        os.rename(HERE / first, HERE / "renamed")
        crash()
        crash()
        assert [first] + [entry.name for entry in entries] == names


def handle():
    """The lookup of "." for a forgotten inode counts once, so the removed file is freed."""
    def n_inodes():
        status = subprocess.run([TOOL, "status", "--json"], stdout=subprocess.PIPE).stdout
        return sum(shard["inodes"] for shard in json.loads(status)["shards"])
    handles = sys.executable, Path(__file__).parents[1] / "handles.py"
    crash()
    (THERE / "file").write_text("bytes")
    assert run(*handles, "open", HERE, run(*handles, "of", THERE / "file")) == "bytes"
    eventually(lambda: n_inodes() == 3)  # with the root and this directory
    (HERE / "file").unlink()
    eventually(lambda: n_inodes() == 2)


def neighbor():
    """Another mount starts on this machine before the successor, and must spare its session."""
    def mount_another(_):
        os.getxattr(THERE.parent, "system.gabion.upgrade")  # starts a client
    fd = write_copy()
    fcntl.flock(fd, fcntl.LOCK_EX)
    with_parent_paused(mount_another)
    os.write(fd, UNSAVED)
    os.fsync(fd)
    rival = os.open(THERE / "copy", os.O_RDWR)
    assert error_of(fcntl.flock, rival, fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EAGAIN


def disk():
    """A busy local disk must not delay the successor, so it changes no marker of a session."""
    markers = Path(os.environ["XDG_STATE_HOME"], "gabion/sessions")
    before = markers.stat().st_mtime_ns
    crash()
    assert markers.stat().st_mtime_ns == before


def stuck():
    """A client that cannot finish dying is replaced, also while other children keep ending."""
    pid = client()
    parent = parent_of(pid)
    thread = next(int(task.name) for task in Path(f"/proc/{pid}/task").iterdir()
                  if task.name != str(pid))
    assert ctypes.CDLL(None).ptrace(PTRACE_SEIZE, thread, None, None) == 0
    os.kill(pid, signal.SIGKILL)
    eventually(lambda: os.kill(parent, signal.SIGCHLD) or client() not in (0, pid))
    os.waitpid(thread, 0)
    os.statvfs(HERE)


def end():
    """The mount ends between the crash and the start of the successor."""
    pid = client()
    parent = parent_of(pid)
    parent_fd = os.pidfd_open(parent)
    os.close(write_copy())
    (HERE / "last").write_bytes(UNSAVED)
    os.kill(parent, signal.SIGSTOP)
    os.kill(pid, signal.SIGKILL)
    if CASE == "unmounted":
        assert ctypes.CDLL(None).umount2(bytes(HERE.parent), MNT_FORCE | MNT_DETACH) == 0
    else:
        os.kill(parent, signal.SIGTERM)
    os.kill(parent, signal.SIGCONT)
    assert select.select([parent_fd], [], [], 120)[0]
    assert (THERE / "copy").read_bytes() == (THERE / "last").read_bytes() == UNSAVED
    assert not os.listdir(HERE.parent)


try:
    HERE.mkdir()
    {"faults": faults, "expiry": expiry, "listing": listing, "handle": handle, "disk": disk,
     "stuck": stuck, "neighbor": neighbor, "unmounted": end, "stopped": end}.get(CASE, damage)()
except (AssertionError, OSError):
    sys.excepthook(*sys.exc_info())
    os._exit(1)  # a thread may wait for a lock
