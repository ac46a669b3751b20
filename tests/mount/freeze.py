"""Write to files, freeze the mount until its session has expired, and see the bytes
saved afterwards, but not those of a file that another mount has written to
meanwhile. Usage: freeze.py DIR OTHER PID SECONDS; OTHER: DIR on another mount, PID
is that of the one to be frozen."""
import os
import signal
import sys
import time

base, other, pid, seconds = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])


def write_and_close(path, data):
    with open(path, "wb", buffering=0) as file:
        file.write(data)


def is_synced(fd):
    try:
        os.fsync(fd)
        return True
    except OSError:
        return False


data = os.urandom(3 << 20)
write_and_close(f"{base}/shared", b"old")
fd = os.open(f"{base}/thawed", os.O_CREAT | os.O_RDWR)
os.fsync(fd)
os.pwrite(fd, data, 0)
write_and_close(f"{base}/shared", b"late")
os.kill(pid, signal.SIGSTOP)
time.sleep(seconds)
write_and_close(f"{other}/shared", b"newer")
os.kill(pid, signal.SIGCONT)
end = time.monotonic() + 60
while not is_synced(fd):
    assert time.monotonic() < end
    time.sleep(0.1)
assert os.pread(fd, len(data), 0) == data
time.sleep(2)  # whatever the background has left it does within a second
with open(f"{other}/shared", "rb") as file:
    assert file.read() == b"newer"
