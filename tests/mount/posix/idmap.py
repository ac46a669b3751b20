"""ID-mapped mounts, and the client's own checks of a caller. Usage: idmap.py MOUNTPOINT NEW-NAME"""
import ctypes
import errno
import mmap
import os
import struct
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

OPEN_TREE, MOUNT_SETATTR = 428, 442
IO_URING_SETUP, IO_URING_ENTER, IORING_OP_STATX, IORING_OFF_SQES = 425, 426, 21, 0x10000000
AT_FDCWD, AT_EMPTY_PATH = -100, 0x1000
OPEN_TREE_CLONE, MOUNT_ATTR_IDMAP, RENAME_WHITEOUT = 1, 0x100000, 4
SHIFT = 100000
UPGRADE = b"system.gabion.upgrade"  # a query of its size only checks the caller
libc = ctypes.CDLL(None, use_errno=True)
mount, name = sys.argv[1:]
closed = f"{mount}/closed/inner/.snapshots/old"  # to group 1001


def checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def open_mapped() -> int:
    """Make a detached mount of the working directory, in which all IDs are higher by SHIFT."""
    with subprocess.Popen(["unshare", "--user", "sh", "-c", "echo; read _"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as pod:
        pod.stdout.readline()
        for kind in "uid", "gid":
            Path(f"/proc/{pod.pid}/{kind}_map").write_text(f"0 {SHIFT} 65536")
        users = os.open(f"/proc/{pod.pid}/ns/user", os.O_RDONLY)
    attr = struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, users)
    tree = checked(libc.syscall(OPEN_TREE, AT_FDCWD, b".", OPEN_TREE_CLONE))
    checked(libc.syscall(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, attr, ctypes.c_size_t(len(attr))))
    return tree


def may(user: int, call: Callable[[], object], real: int | None = None) -> bool:
    """Whether the call, made with this user and group, is permitted and does not return False."""
    real = user if real is None else real
    os.setresgid(real, user, 0)
    os.setresuid(real, user, 0)
    try:
        return call() is not False
    except PermissionError:
        return False
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)


def stat_by_ring(user: int, path: str) -> int:
    """The errno of a statx by a thread of io_uring, or ENOSYS if the user gets no ring."""
    if child := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    os.setgid(user)
    os.setuid(user)
    params = (ctypes.c_uint32 * 30)()
    ring = libc.syscall(IO_URING_SETUP, 1, params)
    if ring < 0:
        os._exit(errno.ENOSYS)
    tail, completions = params[11], params[25]
    queues, entries = mmap.mmap(ring, mmap.PAGESIZE), mmap.mmap(ring, 64, offset=IORING_OFF_SQES)
    text, result = ctypes.create_string_buffer(path.encode()), ctypes.create_string_buffer(256)
    struct.pack_into("BiQQ", entries, 0, IORING_OP_STATX, AT_FDCWD,
                     ctypes.addressof(result), ctypes.addressof(text))
    struct.pack_into("I", queues, tail, 1)
    checked(libc.syscall(IO_URING_ENTER, ring, 1, 1, 1, None, None))
    os._exit(-struct.unpack_from("Qi", queues, completions)[1])


def owner(path: str) -> tuple[int, int]:
    return os.lstat(path).st_uid, os.lstat(path).st_gid


def keeps_mode(user: int, mode: int, call: Callable[[], object]) -> bool:
    os.chmod("file", mode)
    assert may(user, call)
    return os.stat("file").st_mode & 0o7777 == mode


os.setgroups([])
os.umask(0)
os.mkdir(f"{mount}/{name}")
os.chdir(f"{mount}/{name}")
fd = os.open("file", os.O_CREAT | os.O_RDWR, 0o666)
os.write(fd, b"data")
os.chown("file", 1000, 1000)
os.setxattr("file", "trusted.a", b"1")

for user in 0, 1000, 1001:
    print("the checks of user", user, flush=True)
    is_root, is_stranger = user == 0, user == 1001
    for real in user, 0, 1001:  # a file server or set-ID program changes only its effective IDs
        assert may(user, lambda: "trusted.a" in os.listxattr("file"), real) == is_root
        assert may(user, lambda: os.listdir(closed), real) != is_stranger
    assert may(user, lambda: checked(libc.getxattr(mount.encode(), UPGRADE, None, 0))) == is_root
    assert may(user, lambda: subprocess.check_call(f"{mount}/.snapshots/old/setuid")) == is_root
    assert may(user, lambda: os.setxattr("file", "gabion.policy", b"copies:1")) != is_stranger
    assert may(user, lambda: os.removexattr("file", "gabion.policy")) != is_stranger
    assert keeps_mode(user, 0o4666, lambda: os.posix_fallocate(fd, 0, 9)) == is_root
    assert keeps_mode(user, 0o4666, lambda: os.copy_file_range(fd, fd, 1, 0, 2)) == is_root
    assert keeps_mode(user, 0o2666, lambda: os.truncate("file", 4)) != is_stranger
assert keeps_mode(0, 0o2666, lambda: os.chown("file", 1000, 1000))
assert not may(0, lambda: os.access(closed, os.R_OK), real=1001)
assert stat_by_ring(1000, closed) in (0, errno.ENOSYS)
assert stat_by_ring(1001, closed) in (errno.EACCES, errno.ENOSYS)
if name == "unmapped":  # the mount allows no mappings, so the kernel names every caller
    assert stat_by_ring(0, closed) in (0, errno.ENOSYS)
    sys.exit()

print("a mapped mount", flush=True)
os.fchdir(open_mapped())
assert owner("file") == (SHIFT + 1000, SHIFT + 1000)
for path, make in {
    "regular": lambda: Path("regular").write_text("text"),
    "directory": lambda: os.mkdir("directory"),
    "link": lambda: os.symlink("file", "link"),
    "pipe": lambda: os.mkfifo("pipe"),
    "file": lambda: checked(libc.renameat2(AT_FDCWD, b"file", AT_FDCWD, b"moved", RENAME_WHITEOUT)),
}.items():
    assert may(SHIFT + 5, make), path
    assert owner(f"{mount}/{name}/{path}") == (5, 5), path
assert not may(SHIFT, lambda: "trusted.a" in os.listxattr("moved"))
assert not may(SHIFT, lambda: os.setxattr("moved", "gabion.policy", b"copies:1"))

print("an ACL clears set-group-ID unless the mapped caller is in the group", flush=True)
acl = struct.pack("<I" + "HHi" * 3, 2, 0x01, 7, -1, 0x04, 5, -1, 0x20, 0, -1)
for group, mode in (5, 0o2750), (6, 0o750):
    os.chown("directory", -1, SHIFT + group)
    os.chmod("directory", 0o2777)
    assert may(SHIFT + 5, lambda: os.setxattr("directory", "system.posix_acl_access", acl))
    assert os.stat("directory").st_mode & 0o7777 == mode
