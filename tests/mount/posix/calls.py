"""calls.py MOUNT SECOND-MOUNT [hidden]: rare forms of calls have the results of ext4."""
import ctypes
import errno
import fcntl
import mmap
import os
import struct
import subprocess
import sys

import checks

RWF_APPEND, RWF_NOAPPEND = 0x10, 0x20
OLD_NS = 1_500_000_000 * 10**9
NOBODY = 65534

libc, long = ctypes.CDLL(None), ctypes.c_long
AIO_CALLS = {"x86_64": (206, 208, 209), "aarch64": (0, 4, 2)}
IO_SETUP, IO_GETEVENTS, IO_SUBMIT = AIO_CALLS[os.uname().machine]
context = long(0)
assert libc.syscall(IO_SETUP, 1, ctypes.byref(context)) == 0


def aio(is_write, fd, buffer, offset, flags=0):
    """One request of Linux AIO. Returns its result."""
    event = ctypes.create_string_buffer(32)
    request = ctypes.create_string_buffer(struct.pack(
        "QIIHhIQQqQII", 0, 0, flags, is_write, 0, fd, ctypes.addressof(buffer), len(buffer), offset,
        0, 0, 0))
    requests = ctypes.byref(ctypes.c_void_p(ctypes.addressof(request)))
    assert libc.syscall(IO_SUBMIT, context, long(1), requests) == 1
    assert libc.syscall(IO_GETEVENTS, context, long(1), long(1), event, None) == 1
    return struct.unpack("QQqq", event.raw)[2]


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def has_noappend():
    return error_of(os.pwritev, os.memfd_create("probe"), [b"x"], 0, RWF_NOAPPEND) == 0


def asynchronous_reads_follow_appends(path, other):
    log = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(log, bytes(100))
    os.stat(other)
    os.write(log, bytes(100))  # the file is contended when the follower opens it
    follower, buffer = os.open(other, os.O_RDONLY), ctypes.create_string_buffer(4096)
    assert aio(False, follower, buffer, 0) == 200
    for end in range(200, 2200, 100):
        os.write(log, bytes(100))
        assert aio(False, follower, buffer, end) == 100, end


def noappend_overwrites(path, other):
    if not has_noappend():
        return
    for mode in os.O_WRONLY, os.O_RDWR:
        file = os.open(path, mode | os.O_CREAT | os.O_TRUNC | os.O_APPEND)
        os.write(file, b"old:body")
        os.pwritev(file, [b"new"], 0, RWF_NOAPPEND)
        os.write(file, b"+")
        assert aio(True, file, ctypes.create_string_buffer(b"B", 1), 4, RWF_NOAPPEND) == 1
        os.close(file)
        assert read(other) == b"new:Body+"
        file = os.open(path, mode | os.O_APPEND)
        os.pwritev(file, [b"one"], 0, RWF_NOAPPEND)
        os.close(file)
        assert read(other) == b"one:Body+"


def noappend_works_beside_another_mount(path, other):
    if not has_noappend():
        return
    file, log = (os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND) for name in (path, other))
    os.write(log, b"old:theirs")
    os.pwritev(file, [b"new"], 0, RWF_NOAPPEND)
    os.write(file, b",mine")
    os.pwritev(file, [b"far"], 20, RWF_NOAPPEND)
    assert read(other) == b"new:theirs,mine" + bytes(5) + b"far"
    large = os.urandom(3 << 20)
    os.pwritev(file, [large], 4, RWF_NOAPPEND)
    assert read(other) == b"new:" + large


def appends_overwrite_nothing(path, other):
    files = [os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND) for name in (path, other)]
    lines = [b"%d\n" % i for i in range(40)]
    for i, line in enumerate(lines):
        buffer = ctypes.create_string_buffer(line, len(line))
        assert aio(True, files[i // 2 % 2], buffer, 0) == len(line)
        if i % 3 == 0:
            os.stat(path)
    assert read(path) == b"".join(lines)


def the_flag_of_one_call_appends(path, other):
    files = [os.open(name, os.O_WRONLY | os.O_CREAT) for name in (path, other)]
    lines = [b"%d\n" % i for i in range(20)] + [os.urandom(3 << 20), b"end"]
    for i, line in enumerate(lines):
        os.pwritev(files[i % 2], [line], 0, RWF_APPEND)
    assert read(path) == read(other) == b"".join(lines)


def make_old_and_cached(path):
    write(path, bytes(50000))
    read(path)
    os.utime(path, ns=(OLD_NS, OLD_NS))


def tar_preserves_access_times(path, other):
    os.mkdir(path)
    make_old_and_cached(f"{path}/file")
    os.listdir(path)
    os.utime(path, ns=(OLD_NS, OLD_NS))
    subprocess.run(["tar", "-C", path, "--atime-preserve", "-c", "."],
                   stdout=subprocess.PIPE, check=True)
    for name in path, f"{path}/file", other, f"{other}/file":
        assert os.stat(name).st_atime_ns == OLD_NS, name


def a_cached_read_moves_the_access_time_and_its_open_does_not(path, _):
    make_old_and_cached(path)
    with open(path, "rb", buffering=0) as file:
        assert os.fstat(file.fileno()).st_atime_ns == OLD_NS
        file.read(1)
        assert os.fstat(file.fileno()).st_atime_ns > OLD_NS


def a_cached_mapping_moves_the_access_time(path, _):
    make_old_and_cached(path)
    with open(path, "rb", buffering=0) as file:
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            assert mapping[0] == 0
    checks.eventually(lambda: os.stat(path).st_atime_ns > OLD_NS, "the mapping does not count")


def lock(file, first, length=1, kind=fcntl.LOCK_EX):
    return error_of(fcntl.lockf, file, kind | fcntl.LOCK_NB, length, first)


def granted_locks_stay_within_the_limit(path, other):
    file, n_held = os.open(path, os.O_RDWR | os.O_CREAT), 0
    while (error := lock(file, 2 * n_held)) == 0 and n_held <= 4096:
        n_held += 1
    assert (error, n_held) == (errno.ENOLCK, 4096), (error, n_held)
    second = os.open(other, os.O_RDWR)
    assert [lock(second, 0), lock(second, 2 * n_held - 2)] == [errno.EAGAIN] * 2
    os.pwrite(file, b"x", 0)
    os.close(file)
    assert lock(second, 0, 0) == 0


def chown_without_ids_updates_the_ctime(path, other):
    os.mkdir(path)
    write(f"{path}/file", b"text")
    os.symlink("file", f"{path}/link")
    for name in "", "/file", "/link":
        for mount in path, other, path:
            before = os.lstat(mount + name)
            os.lchown(mount + name, -1, -1)
            after = os.lstat(mount + name)
            assert after.st_ctime_ns > before.st_ctime_ns, name
            assert after.st_atime_ns == before.st_atime_ns, name
            assert after.st_mtime_ns == before.st_mtime_ns and after[:7] == before[:7], name
        assert os.lstat(other + name).st_ctime_ns == after.st_ctime_ns


def only_the_owner_clears_set_id_bits_by_chown(path, other):
    write(path, b"program")
    os.chmod(path, 0o6755)
    os.seteuid(NOBODY)
    error = error_of(os.chown, path, -1, -1)
    os.seteuid(0)
    assert (error, os.stat(path).st_mode & 0o7777) == (errno.EPERM, 0o6755)
    os.chown(path, -1, -1)
    assert os.stat(other).st_mode & 0o7777 == 0o755


if sys.argv[3:] == ["hidden"]:  # The first mount cannot see this process.
    checks.run([noappend_overwrites, appends_overwrite_nothing,
                chown_without_ids_updates_the_ctime], *sys.argv[1:3])
checks.run([asynchronous_reads_follow_appends, noappend_overwrites,
            noappend_works_beside_another_mount, appends_overwrite_nothing,
            the_flag_of_one_call_appends, tar_preserves_access_times,
            a_cached_read_moves_the_access_time_and_its_open_does_not,
            a_cached_mapping_moves_the_access_time, granted_locks_stay_within_the_limit,
            chown_without_ids_updates_the_ctime,
            only_the_owner_clears_set_id_bits_by_chown], *sys.argv[1:3])
