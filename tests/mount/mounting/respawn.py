"""Programs work on a mount while its client is killed. No call may fail, and nothing may be lost
or done twice.

    respawn.py MOUNT OTHER-MOUNT PID-FILE KILLS SEED [WORKLOAD...]

Each workload runs in a process of its own, and checks its results through the other mount.
A third of the kills come during an outage, for which $CLUSTER is a command of dev-cluster. A third
are made by the kernel, if $MEMORY_GROUP is the folder of the client's control group.
"""
import contextlib
import ctypes
import fcntl
import mmap
import multiprocessing
import os
import random
import select
import shlex
import signal
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

MOUNT, OTHER, PID_FILE = map(Path, sys.argv[1:4])
KILLS, SEED = map(int, sys.argv[4:6])
AT_FDCWD, RENAME_NOREPLACE, RENAME_EXCHANGE, PUNCH_HOLE, FOLLOW = -100, 1, 2, 3, 0x400
libc = ctypes.CDLL(None, use_errno=True)
processes = multiprocessing.get_context("fork")
stop = processes.Event()


def rounds():
    n = 0
    while n < 2 or not stop.is_set():
        yield n
        n += 1
    print(f"{multiprocessing.current_process().name}: {n} rounds")


def run(*command):
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0 and result.stderr == "", result
    return result.stdout


def call(name, *arguments):
    if getattr(libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), name)


def make_tree(top):
    for i in range(24):
        (top / str(i % 3)).mkdir(parents=True, exist_ok=True)
        path = top / str(i % 3) / str(i)
        path.write_bytes(random.randbytes(random.choice([0, 90, 9000, 40000, 300000])))
        path.chmod(0o600 + i)
        os.utime(path, (i + 1, i + 1))
    return read_tree(top)


def read_tree(top):
    return {path.relative_to(top): (path.read_bytes(), path.stat().st_mode, path.stat().st_mtime)
            for path in top.glob("*/*")}


def rsync(here, there):
    tree = make_tree(here / "0")
    for n in rounds():
        run("rsync", "-a", "--remove-source-files", f"{here}/{n}/", here / str(n + 1))
        run("rmdir", *(here / str(n)).iterdir(), here / str(n))
        assert read_tree((here if n % 4 else there) / str(n + 1)) == tree


def mv(here, there):
    """Within the mount, and from and to a local disk."""
    local = Path("moved")
    tree = make_tree(local)
    for n in rounds():
        run("mv", local, here / "first")
        run("mv", here / "first", here / "second")
        run("mv", (here if n % 4 else there) / "second", local)
        assert read_tree(local) == tree and not os.listdir(here)


def git(here, there):
    command = ["git", "-c", "user.name=a", "-c", "user.email=a@b", "-c", "gc.auto=0", "-C"]
    run(*command, here, "init", "-q")
    for n in rounds():
        (here / str(n % 7)).write_bytes(random.randbytes(3000))
        run(*command, here, "add", ".")
        run(*command, here, "commit", "-qm", str(n))
        if n % 10 == 9:
            run(*command, here, "gc", "-q")
    run(*command, there, "fsck", "--strict", "--no-dangling")
    assert int(run(*command, there, "rev-list", "--count", "HEAD")) == n + 1


def names(here, there):
    """Most of these calls fail if they are made twice. The other mount recalls the leases."""
    for n in rounds():
        directory, a, b = here / str(n), here / "a", here / str(n) / "b"
        steps = [
            directory.mkdir,
            lambda: a.touch(exist_ok=False),
            lambda: os.setxattr(a, "user.a", b"1", os.XATTR_CREATE),
            lambda: os.link(a, directory / "link"),
            lambda: os.symlink("a", b),
            lambda: call("renameat2", AT_FDCWD, bytes(a), AT_FDCWD, bytes(b), RENAME_EXCHANGE),
            lambda: os.readlink(a),
            lambda: os.removexattr(b, "user.a"),
            lambda: a.rename(b),
            lambda: call("renameat2", AT_FDCWD, bytes(b), AT_FDCWD, bytes(a), RENAME_NOREPLACE),
            a.unlink, (directory / "link").unlink, directory.rmdir]
        for step in steps:
            step()
            if n % 2:
                os.listdir(there)
        assert not os.listdir(here)


def edits(here, there):
    """Writes, truncations and holes in files that stay open."""
    files = [(name, os.open(here / str(name), os.O_CREAT | os.O_RDWR), bytearray())
             for name in (8000, 100000, 2000000)]
    for n in rounds():
        limit, fd, model = random.choice(files)
        start, size, kind = random.randrange(limit), random.randrange(1, limit), random.random()
        if kind < 0.7:
            data = random.randbytes(size)
            assert os.pwrite(fd, data, start) == size
            model[:] = model.ljust(start, b"\0")[:start] + data + model[start + size:]
        elif kind < 0.85:
            os.ftruncate(fd, start)
            model[:] = model.ljust(start, b"\0")[:start]
        else:
            call("fallocate", fd, PUNCH_HOLE, ctypes.c_int64(start), ctypes.c_int64(size))
            model[start:start + size] = bytes(len(model[start:start + size]))
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(fd, 2 * limit, 0) == model
        if n % 50 == 0:
            os.fsync(fd)
            assert (there / str(limit)).read_bytes() == model


def copies(here, there):
    """A copy has changed exactly the bytes that it reports, be they shared or written."""
    data = random.randbytes(3 << 20)
    (here / "source").write_bytes(data)
    source = os.open(here / "source", os.O_RDONLY)
    target = os.open(here / "target", os.O_CREAT | os.O_RDWR)
    for n in rounds():
        os.ftruncate(target, 0)
        os.pwrite(target, bytes(n % 2), 0)  # extents are not shared over data
        start = random.randrange(len(data))
        length = os.copy_file_range(source, target, len(data), start, 0)
        assert 0 < length == os.fstat(target).st_size
        if n % 5 == 0:
            assert (there / "target").read_bytes() == data[start:start + length]


def mappings(here, there):
    """Stores reach the file by msync, or by munmap alone."""
    model = bytearray(300000)
    (here / "array").write_bytes(model)
    for n in rounds():
        with open(here / "array", "r+b") as file, mmap.mmap(file.fileno(), 0) as view:
            for _ in range(5):
                start = random.randrange(len(model))
                data = random.randbytes(random.randrange(len(model) - start + 1))
                view[start:start + len(data)] = model[start:start + len(data)] = data
                stop.wait(0.01)
            if n % 2:
                view.flush()
            assert view[:] == model
        assert ((here if n % 4 else there) / "array").read_bytes() == model


def drafts(here, there):
    """Files from O_TMPFILE, of which some wait for a heartbeat before they get their name."""
    for n in rounds():
        data = random.randbytes(random.choice([90, 40000, 3000000]))
        with open(os.open(here, os.O_TMPFILE | os.O_RDWR), "r+b") as file:
            file.write(data)
            file.flush()
            stop.wait(3.5 if n % 20 == 19 else 0.02)
            if n % 2:
                os.fsync(file)
            call("linkat", AT_FDCWD, b"/proc/self/fd/%d" % file.fileno(),
                 AT_FDCWD, bytes(here / "done"), FOLLOW)
        assert ((here if n % 3 else there) / "done").read_bytes() == data
        (here / "done").unlink()


def in_two_processes(work, first, second):
    """Run work(directory, index) for both, and return the numbers of their rounds."""
    count = processes.Value("q")
    child = processes.Process(target=lambda: setattr(count, "value", work(second, 1)),
                              name=multiprocessing.current_process().name)
    child.start()
    own = work(first, 0)
    child.join()
    assert child.exitcode == 0
    return own, count.value


def database(here, there, mode):
    def work(directory, index):
        db = sqlite3.connect(directory / "db", timeout=3600)
        for n in rounds():
            with db:
                db.execute("INSERT INTO t VALUES (?, ?, randomblob(900))", (index, n))
            stop.wait(0.02)  # SQLite's locks have no queue
        db.close()
        return n + 1
    run("sqlite3", here / "db", f"PRAGMA journal_mode = {mode}; CREATE TABLE t(a, b, c)")
    total = sum(in_two_processes(work, here, there))
    query = "PRAGMA integrity_check; SELECT count(*) FROM t"
    assert run("sqlite3", there / "db", query) == f"ok\n{total}\n"


def sqlite(here, there):
    database(here, there, "DELETE")


def sqlite_wal(here, _):
    database(here, here, "WAL")


def counter(here, there, lock):
    def work(directory, _):
        fd = os.open(directory / "count", os.O_RDWR)
        for n in rounds():
            lock(fd, fcntl.LOCK_EX)
            os.pwrite(fd, b"%20d" % (int(os.pread(fd, 20, 0)) + 1), 0)
            lock(fd, fcntl.LOCK_UN)
            stop.wait(0.01 if n % 20 == 0 else 0)
        os.close(fd)
        return n + 1
    (here / "count").write_bytes(b"%20d" % 0)
    assert sum(in_two_processes(work, here, there)) == int((there / "count").read_bytes())


def shared_counter(here, there):
    counter(here, there, fcntl.lockf)


def leased_counter(here, _):
    counter(here, here, fcntl.flock)


def appends(here, there):
    def work(directory, index):
        fd = os.open(directory / "log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        for n in rounds():
            os.write(fd, b"%d %d\n" % (index, n))
            stop.wait(0.01 if n % 20 == 0 else 0)
        os.close(fd)
        return n + 1
    counts = in_two_processes(work, here, there)
    lines = [line.split() for line in (there / "log").read_text().splitlines()]
    for index, count in enumerate(counts):
        assert [int(n) for writer, n in lines if int(writer) == index] == list(range(count))


def await_successor(last):
    deadline = time.monotonic() + 120
    while (pid := PID_FILE.read_text()) in ("", last):
        assert time.monotonic() < deadline, "no successor"
        time.sleep(0.002)
    return pid


def cluster(*arguments):
    return run(*shlex.split(os.environ["CLUSTER"]), *arguments)


def kill_plainly(pid):
    os.kill(int(pid), signal.SIGKILL)


def kill_in_outage(pid):
    """The nodes hang or are gone, for less time than a session lasts."""
    nodes = [int(path.read_text()) for path in PID_FILE.parents[1].glob("node*/pid")]
    is_restart = random.random() < 0.3
    for node in nodes:
        os.kill(node, signal.SIGKILL if is_restart else signal.SIGSTOP)
    try:
        time.sleep(random.uniform(0, 0.3))
        kill_plainly(pid)
        await_successor(pid)
        time.sleep(random.uniform(0, random.choice([0.3, 0.3, 0.3, 4])))
    finally:
        for node in [] if is_restart else nodes:
            os.kill(node, signal.SIGCONT)
    if is_restart:
        cluster("up")


def kill_for_memory(pid):
    """Another program of its group takes memory, until the kernel has chosen the client."""
    Path(f"/proc/{int(pid)}/oom_score_adj").write_text("1000")
    ended = os.pidfd_open(int(pid))
    hog = processes.Process(target=take_memory, args=(int(pid),))
    hog.start()
    hog.join()
    assert select.select([ended], [], [], 120)[0] or PID_FILE.read_text() != pid, \
        "the client has survived"
    os.close(ended)


def take_memory(pid):
    Path(os.environ["MEMORY_GROUP"], "cgroup.procs").write_text(str(os.getpid()))
    taken = []
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        while "VmSize" in Path(f"/proc/{pid}/status").read_text():
            taken.append(b"x" * (1 << 20))


def kill_client(last, kill):
    """One kill in five comes while the successor is still starting."""
    pid = await_successor(last)
    if random.random() < 0.2:
        time.sleep(random.uniform(0, 0.15))
    else:
        os.statvfs(MOUNT)
        time.sleep(random.uniform(0, random.choice([0.2, 0.2, 1.3])))
    kill(pid)
    return pid


def start(workload):
    def work():
        random.seed(SEED)
        workload(MOUNT / name, OTHER / name)
    name = workload.__name__
    (MOUNT / name).mkdir()
    process = processes.Process(target=work, name=name)
    process.start()
    return process


def main():
    workloads = [rsync, mv, git, names, edits, sqlite, sqlite_wal, shared_counter, leased_counter,
                 appends, copies, mappings, drafts]
    kinds = [kill_plainly, kill_in_outage,
             kill_for_memory if os.environ["MEMORY_GROUP"] else kill_plainly]
    chosen = sys.argv[6:]
    running = [start(work) for work in workloads if work.__name__ in chosen or not chosen]
    random.seed(SEED)
    pid, n_kills = "", 0
    try:
        while n_kills < KILLS and all(process.is_alive() for process in running):
            pid = kill_client(pid, kinds[n_kills % 3])
            n_kills += 1
    finally:
        stop.set()
    for process in running:
        process.join()
    print(f"{n_kills} kills")
    sys.exit(", ".join(f"{p.name} failed" for p in running if p.exitcode != 0) or None)


main()
