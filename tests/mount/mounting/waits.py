"""Programs for waits.sh that need more than a shell.

    waits.py tick PATH     create, write, fsync and close PATH under a timer signal
    waits.py threads PATH  the same in a second thread, while the first one sleeps
    waits.py direct PATH   read PATH with O_DIRECT, after a line on standard input
    waits.py dirty PATH    write to PATH and sleep, after a line on standard input
    waits.py lock PATH     wait for a lock on PATH until a caught signal arrives

The C library is called directly where Python would retry on EINTR.
"""
import ctypes
import errno
import fcntl
import mmap
import os
import signal
import sys
import threading
import time

libc = ctypes.CDLL(None, use_errno=True)


def check(name, result):
    if result < 0:
        print(f"{name}: {os.strerror(ctypes.get_errno())}", file=sys.stderr, flush=True)
        os._exit(1)
    return result


def save(path):
    fd = check("open", libc.open(path.encode(), os.O_CREAT | os.O_WRONLY, 0o644))
    check("write", libc.write(fd, b"x", 1))
    check("fsync", libc.fsync(fd))
    check("close", libc.close(fd))


def start_timer():
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)


def tick(path):
    start_timer()
    save(path)
    signal.setitimer(signal.ITIMER_REAL, 0)


def threads(path):
    threading.Thread(target=save, args=(path,)).start()
    time.sleep(600)


def open_and_wait(path, flags):
    fd = os.open(path, flags)
    print("open", flush=True)
    sys.stdin.readline()
    return fd


def direct(path):
    os.readv(open_and_wait(path, os.O_RDONLY | os.O_DIRECT), [mmap.mmap(-1, 1 << 20)])


def dirty(path):
    os.write(open_and_wait(path, os.O_WRONLY), b"y" * 200_000)
    print("written", flush=True)
    time.sleep(600)


def lock(path):
    fcntl.flock(os.open(path, os.O_RDWR), fcntl.LOCK_EX)
    fd = os.open(path, os.O_RDWR)
    start_timer()
    result = libc.flock(fd, fcntl.LOCK_EX)
    signal.setitimer(signal.ITIMER_REAL, 0)
    sys.exit(result == 0 or ctypes.get_errno() != errno.EINTR)


{f.__name__: f for f in (tick, threads, direct, dirty, lock)}[sys.argv[1]](sys.argv[2])
