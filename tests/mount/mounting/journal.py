"""Changes that a mount accepts while its nodes stop, for journal.sh.

    journal.py change DIRECTORY RECORD PID-OF-NODE...    stop the nodes, and record what succeeds
    journal.py check DIRECTORY RECORD                    the directory has all of that
    journal.py cut DIRECTORY                             its ext4 loses what it has not synced
"""
import contextlib
import fcntl
import itertools
import os
import random
import signal
import struct
import sys
import threading
from pathlib import Path

MARK = b"a line that only its owner may read\n"
N_FILES = 20
MIB = 1 << 20
N_STREAM_MIB = 6
PATIENCE_S = 3
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2


def contents(name: str, size: int) -> bytes:
    return MARK + random.Random(name).randbytes(size - len(MARK))


def write_stream(stream: int, first: int, end: int):
    for at in range(first * MIB, end * MIB, MIB):
        os.pwrite(stream, contents(f"stream{at}", MIB), at)
        yield "stream", MIB, at


def write_files(top: Path):
    for i in range(N_FILES):
        name, size = f"{i}.jpg", 500 + 700 * i
        (top / ".part").write_bytes(contents(f"{name}0", size))
        (top / ".part").rename(top / name)
        yield name, size, 0


def change(top: Path, record: Path, nodes: list[int]) -> None:
    """A call may wait for the nodes. It is not recorded then, and fails when the mount ends."""
    def go_on() -> None:
        with contextlib.suppress(OSError):
            for step in itertools.chain(write_files(top), write_stream(stream, 2, N_STREAM_MIB)):
                done.append(step)

    top.mkdir()
    stream = os.open(top / "stream", os.O_WRONLY | os.O_CREAT)
    os.pwrite(stream, MARK, 0)
    os.fsync(stream)
    (top / "lease").touch()
    done = list(write_stream(stream, 0, 2))  # each is a name, a size and an offset
    for node in nodes:
        os.kill(node, signal.SIGSTOP)
    worker = threading.Thread(target=go_on, daemon=True)
    worker.start()
    worker.join(PATIENCE_S)
    lines = [f"{name} {size} {at}\n" for name, size, at in list(done)]
    record.with_suffix(".new").write_text("".join(lines))
    record.with_suffix(".new").rename(record)
    signal.pause()  # the stream stays open


def check(top: Path, record: Path) -> None:
    lines = record.read_text().splitlines()
    print(f"{len(lines)} changes were accepted")
    for name, size, at in map(str.split, lines):
        with (top / name).open("rb") as file:
            file.seek(int(at))
            found = file.read(int(size))
        assert found == contents(f"{name}{at}", int(size)), f"{name} differs at {at}"
    extra = [path.name for path in top.iterdir() if "conflict" in path.name]
    assert not extra, f"there are copies without a conflict: {extra}"


def cut(top: Path) -> None:
    assert os.path.ismount(top)
    fd = os.open(top, os.O_RDONLY)
    fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
    os.close(fd)


if __name__ == "__main__":
    command, directory, *rest = sys.argv[1:]
    if command == "change":
        change(Path(directory), Path(rest[0]), [int(pid) for pid in rest[1:]])
    elif command == "check":
        check(Path(directory), Path(rest[0]))
    else:
        cut(Path(directory))
