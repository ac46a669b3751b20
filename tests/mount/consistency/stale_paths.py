"""stale_paths.py SECONDS MOUNT MOUNT: no call that takes a path fails with ESTALE because the other
mount renames, replaces or removes what it names."""
import collections
import ctypes
import errno
import os
import random
import socket
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import checks

SECONDS = float(sys.argv[1])
EXPECTED = {errno.ENOENT, errno.EEXIST, errno.EISDIR, errno.ENOTDIR, errno.ENOTEMPTY, errno.EINVAL,
            errno.EPERM, errno.ENODATA}
libc = ctypes.CDLL(None, use_errno=True)
inotify = libc.inotify_init()


def opener(flags):
    return lambda path, _: os.close(os.open(path, flags))


def watch(path, _):
    number = libc.inotify_add_watch(inotify, path.encode(), 2)
    if number < 0:
        raise OSError(ctypes.get_errno(), "inotify_add_watch")
    libc.inotify_rm_watch(inotify, number)


def bind(path):
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)


CALLS = {
    "rename": os.rename, "link": os.link, "watch": watch,
    "read": opener(os.O_RDONLY), "create": opener(os.O_WRONLY | os.O_CREAT | os.O_TRUNC),
    "symlink": lambda path, _: os.symlink("nowhere", path),
    "chmod": lambda path, _: os.chmod(path, 0o755),
    "chown": lambda path, _: os.chown(path, os.getuid(), -1),
    "truncate": lambda path, _: os.truncate(path, 1),
    "setxattr": lambda path, _: os.setxattr(path, "user.a", b"a"),
    **{call.__name__: lambda path, _, call=call: call(path)
       for call in (os.mkdir, os.mknod, os.unlink, os.rmdir, os.stat, os.listdir, os.readlink,
                    os.utime, os.listxattr, os.statvfs, os.chdir)},
}


def new_name_exists(there, here):
    os.mkdir(here)
    os.chdir(here)
    Path("file").touch()
    creators = [os.mkdir, os.mkfifo, bind, lambda new: os.symlink("x", new),
                lambda new: os.link("file", new)]
    for make in os.mkdir, os.mknod:
        name = make.__name__
        make(name)
        for create in creators:
            os.stat(name)
            os.rename(f"{there}/{name}", f"{there}/{name}+")
            name += "+"
            try:
                create(name)
                raise AssertionError(f"{name} was created again")
            except OSError as error:
                assert error.errno in (errno.EEXIST, errno.EADDRINUSE), error


def moved_directory_can_be_renamed(there, here):
    for path in "a/job/part", "b", "c":
        os.makedirs(f"{here}/{path}")
    os.chdir(f"{here}/a/job/part")
    os.rename(f"{there}/a/job", f"{there}/b/job")
    os.rename(f"{here}/b/job", f"{here}/c/job")
    os.rename(f"{here}/c/job", f"{here}/b/job")
    os.mkdir(f"{here}/b/job/part/new")
    assert os.listdir() == os.listdir(f"{here}/b/job/part") == ["new"]
    assert os.getcwd() == f"{here}/b/job/part"


def moved_directory_can_be_entered(there, here):
    for path in "a/job", "b/current":
        os.makedirs(f"{here}/{path}")
    for old, new in ("a/job", "a/taken"), ("a/taken", "b/current"):
        os.stat(f"{here}/{old}")
        os.rename(f"{there}/{old}", f"{there}/{new}")
        os.chdir(f"{here}/{new}")
        os.stat(f"{here}/{new}")
        assert os.getcwd() == f"{here}/{new}"


def call_at_random(top, names, calls):
    random.seed()
    failures = collections.Counter()
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        call = random.choice(calls)
        try:
            CALLS[call](*(f"{top}/{name}" for name in random.choices(names, k=2)))
        except OSError as error:
            failures[call, errno.errorcode[error.errno]] += error.errno not in EXPECTED
    return failures


def race(there, here, names, changes, calls):
    for name in "ab":
        os.makedirs(f"{here}/{name}")
    with ProcessPoolExecutor(4) as pool:
        jobs = [pool.submit(call_at_random, top, names, chosen)
                for top, chosen in [(there, changes), (here, calls)] * 2]
    failures = sum((job.result() for job in jobs), collections.Counter())
    assert not failures, failures


def files_come_and_go(there, here):
    race(there, here, ["a/x"], ["create", "unlink"], ["create", "unlink"])


def files_move(there, here):
    race(there, here, ["a/x", "a/y", "b/x"],
         ["create", "rename", "rename", "unlink", "rmdir"], list(CALLS))


def directories_move(there, here):
    race(there, here, ["a/x", "a/y", "b/x"] * 2 + ["a/x/z", "b/x/z"],
         ["mkdir", "rename", "rename", "rmdir", "unlink"], list(CALLS) + ["rename"] * 5)


checks.run([new_name_exists, moved_directory_can_be_renamed, moved_directory_can_be_entered,
            files_come_and_go, files_move, directories_move], *sys.argv[2:])
