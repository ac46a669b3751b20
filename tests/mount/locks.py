"""Locks of files, for locks.sh.

    locks.py count KIND FILE N      N times: lock, add one to the number in the
                                    file, unlock. KIND: fcntl, flock or ofd
    locks.py hold KIND FILE READY   lock, make the file READY, wait for the end of
                                    standard input; then write a byte
    locks.py rules FILE OTHER       what POSIX says of fcntl(2); OTHER is the same
                                    file on another mount
    locks.py hand_over FILE OTHER   what is written under a lock is read under the
                                    next one, however the first is given back
    locks.py mapped DIR OTHER       a lock on one file guards the mapping of another
    locks.py circle FILE...         a process for each locks it, and waits for the
                                    next: exactly one is told EDEADLK
    locks.py append FILE N          N lines, some of them by one descriptor
    locks.py upgrade FILE N         N times: lock to read, then to write, unlock
    locks.py insert DATABASE N      N rows into a table of SQLite, one by one"""
import errno
import fcntl
import mmap
import multiprocessing
import os
import signal
import sqlite3
import struct
import sys

F_OFD_SETLKW = 38
FLOCK = struct.Struct("hhqqi4x")


def flock_of(kind, start=0, length=0):
    return FLOCK.pack(kind, os.SEEK_SET, start, length, 0)


def lock(kind, fd, how=fcntl.LOCK_EX):
    if kind == "flock":
        fcntl.flock(fd, how)
    elif kind == "ofd":
        types = {fcntl.LOCK_UN: fcntl.F_UNLCK, fcntl.LOCK_SH: fcntl.F_RDLCK, fcntl.LOCK_EX: fcntl.F_WRLCK}
        fcntl.fcntl(fd, F_OFD_SETLKW, flock_of(types[how]))
    else:
        fcntl.lockf(fd, how)


def count(kind, path, n):
    fd = os.open(path, os.O_RDWR)
    for i in range(int(n)):
        lock(kind, fd)
        number = int(os.pread(fd, 100, 0) or b"0")
        os.pwrite(fd, str(number + 1).encode(), 0)
        if i % 10 == 9:  # a close gives back, too
            os.close(fd)
            fd = os.open(path, os.O_RDWR)
        else:
            lock(kind, fd, fcntl.LOCK_UN)


def hold(kind, path, ready):
    fd = os.open(path, os.O_RDWR)
    lock(kind, fd)
    open(ready, "w").close()
    sys.stdin.read()
    os.pwrite(fd, b"x", 0)


def try_lock(fd, kind, start=0, length=0):
    try:
        fcntl.fcntl(fd, fcntl.F_SETLK, flock_of(kind, start, length))
        return True
    except OSError as e:
        if e.errno not in (errno.EAGAIN, errno.EACCES):
            raise
        return False


def holder(fd, kind, start=0, length=0):
    """(type, start, length) of the lock in the way, or None"""
    found = FLOCK.unpack(fcntl.fcntl(fd, fcntl.F_GETLK, flock_of(kind, start, length)))
    return None if found[0] == fcntl.F_UNLCK else (found[0], found[2], found[3])


def must(what, is_so):
    if not is_so:
        sys.exit(f"not so: {what}")


def interrupted_wait(fd):
    """A lock that others have is waited for until a signal comes."""
    class Alarm(Exception):
        pass

    def ring(*_):
        raise Alarm

    signal.signal(signal.SIGALRM, ring)
    signal.setitimer(signal.ITIMER_REAL, 0.5)
    try:
        fcntl.lockf(fd, fcntl.LOCK_EX)
    except Alarm:
        return True
    return False


def rules(path, other):
    here, there = os.open(path, os.O_RDWR), os.open(other, os.O_RDWR)
    write, read = fcntl.F_WRLCK, fcntl.F_RDLCK
    must("a part is locked", try_lock(here, write, 10, 10))
    must("another mount is kept out", not try_lock(there, read, 19, 1))
    must("the rest is free", try_lock(there, write, 20, 10))
    must("it is told who is in the way", holder(there, read) == (write, 10, 10))
    must("nobody is in the way of what is free", holder(there, write, 20) is None)
    must("a lock is changed in place", try_lock(here, read, 12, 4))
    must("two can read", try_lock(there, read, 12, 4))
    must("what is left of the old one holds", not try_lock(there, read, 11, 2))
    must("a wait can be interrupted", interrupted_wait(there))
    os.close(os.open(path, os.O_RDWR))
    must("any close of the file gives all back", try_lock(there, write))
    must("now the other one has it", not try_lock(here, read))
    os.close(os.open(other, os.O_RDONLY))
    must("also a close of who only reads", try_lock(here, write))
    early = os.open(path, os.O_RDONLY)
    must("it is locked again", try_lock(here, write) and not try_lock(there, read))
    os.close(os.dup(early))
    must("also a close of a copy, which is not the last", try_lock(there, write))
    os.close(there)
    must("until it is closed", try_lock(here, write))
    fcntl.flock(os.open(other, os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)  # not seen by fcntl


def mapped(*directories):
    with open(f"{directories[0]}/mapped", "wb") as file:
        file.write(bytes(1))
    users = [(os.open(f"{directory}/file", os.O_RDWR), mmap.mmap(os.open(f"{directory}/mapped", os.O_RDWR), 1))
             for directory in directories]
    for i, (fd, view) in enumerate(users * 20):
        lock("flock", fd, fcntl.LOCK_EX)
        assert view[0] == i, f"the mapping shows {view[0]} after {i} increments"
        view[0] += 1
        view.flush()
        lock("flock", fd, fcntl.LOCK_UN)


def hand_over(path, other):
    """The descriptor that gives a lock back cannot write, but another one has written."""
    there, guard = os.open(other, os.O_RDWR), os.open(other, os.O_RDONLY)
    stale = []
    for kind in "fcntl", "flock", "ofd":
        # While the other mount has a lock, this one does not lease them.
        guard_kind = "ofd" if kind == "flock" else "flock"
        lock(guard_kind, guard, fcntl.LOCK_SH)
        for how in ("close", "unlock") if kind == "ofd" else ("close", "unlock", "share"):
            reader, writer = os.open(path, os.O_RDONLY), os.open(path, os.O_RDWR)
            # Only flock(2) gives an exclusive lock to who cannot write.
            lock(kind, writer if kind == "fcntl" else reader, fcntl.LOCK_SH if kind == "ofd" else fcntl.LOCK_EX)
            text = f"{kind} {how}".ljust(20).encode()
            os.pwrite(writer, text, 0)
            if how == "close":
                os.close(reader)
            else:
                lock(kind, reader, fcntl.LOCK_UN if how == "unlock" else fcntl.LOCK_SH)
            lock(kind, there, fcntl.LOCK_SH if how == "share" else fcntl.LOCK_EX)
            if os.pread(there, 20, 0) != text:
                stale.append(f"{kind} {how}")
            lock(kind, there, fcntl.LOCK_UN)
            os.close(writer)
            if how != "close":
                os.close(reader)
        lock(guard_kind, guard, fcntl.LOCK_UN)
    must(f"the next one reads what was written: {', '.join(stale)}", not stale)


def upgrade(path, n):
    """Readers that all want to write: flock(2) lets each of them, one by one."""
    fd = os.open(path, os.O_RDWR)
    for _ in range(int(n)):
        fcntl.flock(fd, fcntl.LOCK_SH)
        fcntl.flock(fd, fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_UN)


def circle(*paths):
    def take_two(i):
        signal.alarm(60)
        lock("fcntl", os.open(paths[i - 1], os.O_RDWR))
        all_have_one.wait()
        try:
            lock("fcntl", os.open(paths[i], os.O_RDWR))
        except OSError as e:
            sys.exit(e.errno)

    forking = multiprocessing.get_context("fork")
    all_have_one = forking.Barrier(len(paths))
    processes = [forking.Process(target=take_two, args=(i,)) for i in range(len(paths))]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    errors = [process.exitcode for process in processes if process.exitcode != 0]
    must(f"one is told of the deadlock: {errors}", errors == [errno.EDEADLK])


def append(path, n):
    """O_APPEND is a lock that the filesystem takes by itself."""
    for i in range(0, int(n), 3):
        fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        for j in range(i, i + 3):
            os.write(fd, f"{os.getpid()} {j}\n".encode())
        os.close(fd)


def insert(path, n):
    for i in range(int(n)):
        with sqlite3.connect(path, timeout=120) as db:
            db.execute("INSERT INTO t VALUES (?, ?)", (os.getpid(), i))
        db.close()


if __name__ == "__main__":
    {"append": append, "circle": circle, "count": count, "hand_over": hand_over, "hold": hold,
     "insert": insert, "mapped": mapped, "rules": rules, "upgrade": upgrade}[sys.argv[1]](*sys.argv[2:])
