"""The NFS client of nfs.sh: nfs.py EXPORTED-MOUNT OTHER-MOUNT PID-FILE"""

import ctypes
import ctypes.util
import os
import signal
import sys
import time
from pathlib import Path

EXPORTED, OTHER, PID_FILE = map(Path, sys.argv[1:])
LIBRARY = ctypes.CDLL(ctypes.util.find_library("nfs"))
LIBRARY.nfs_init_context.restype = ctypes.c_void_p
LIBRARY.nfs_get_error.restype = ctypes.c_char_p
CONTEXT = ctypes.c_void_p(LIBRARY.nfs_init_context())


def nfs(name: str, *arguments: object) -> int:
    result: int = getattr(LIBRARY, f"nfs_{name}")(CONTEXT, *arguments)
    assert result >= 0, (name, LIBRARY.nfs_get_error(CONTEXT))
    return result


def open_file(path: bytes, flags: int) -> ctypes.c_void_p:
    handle = ctypes.c_void_p()
    nfs("open2", path, flags, 0o644, ctypes.byref(handle))
    return handle


def write(handle: ctypes.c_void_p, data: bytes) -> None:
    """An UNSTABLE write, in pieces that libnfs 4 can encode."""
    for start in range(0, len(data), 2048):
        piece = data[start:start + 2048]
        assert nfs("write", handle, ctypes.c_uint64(len(piece)), piece) == len(piece)


def read(path: bytes) -> bytes:
    handle = open_file(path, os.O_RDONLY)
    buffer = ctypes.create_string_buffer(1 << 17)
    size = nfs("read", handle, ctypes.c_uint64(len(buffer)), buffer)
    nfs("close", handle)
    return buffer.raw[:size]


def crash() -> None:
    old = PID_FILE.read_text()
    os.kill(int(old), signal.SIGKILL)
    deadline = time.monotonic() + 60
    while not (PID_FILE.exists() and PID_FILE.read_text() not in ("", old)
               and os.path.ismount(EXPORTED)):
        assert time.monotonic() < deadline, "the mount does not return"
        time.sleep(0.05)


def main() -> None:
    nfs("set_version", 4)
    nfs("mount", b"127.0.0.1", b"/gabion")
    for text in b"first", b"the second":
        (OTHER / "new").write_bytes(text)
        (OTHER / "new").rename(OTHER / "shared")
        assert read(b"/shared") == text

    # Each kind of change comes last once, because a later sync would save it too.
    nfs("mkdir", b"/dir")
    for number in range(20):
        nfs("mkdir", b"/dir/%d" % number)
    nfs("rename", b"/dir/0", b"/dir/20")
    nfs("rmdir", b"/dir/1")
    crash()
    assert sorted(map(int, os.listdir(OTHER / "dir"))) == list(range(2, 21)), "names are lost"

    data = os.urandom(1 << 16)
    handle = open_file(b"/dir/data", os.O_CREAT | os.O_WRONLY)
    write(handle, data)
    crash()
    assert (OTHER / "dir/data").read_bytes() == data, "data is lost"
    write(handle, b"more")
    nfs("close", handle)
    assert read(b"/dir/data") == data + b"more"

    nfs("fchmod", open_file(b"/dir/private", os.O_CREAT | os.O_WRONLY), 0o600)
    # Unlike this server, another may close no descriptor of the new file before it replies.
    os.fchmod(os.open(EXPORTED / "dir/open", os.O_CREAT | os.O_WRONLY, 0o644), 0o600)
    crash()
    for name in "private", "open":
        assert (OTHER / "dir" / name).stat().st_mode & 0o777 == 0o600, f"the mode of {name} is lost"

    # The COPY of version 4.2, which libnfs lacks. Over existing data, it shares no extents.
    source = os.open(EXPORTED / "dir/data", os.O_RDONLY)
    assert os.copy_file_range(source, os.open(EXPORTED / "shared", os.O_WRONLY), 100) == 100
    crash()
    assert (OTHER / "shared").read_bytes() == data[:100], "a copy is lost"


if __name__ == "__main__":
    main()
