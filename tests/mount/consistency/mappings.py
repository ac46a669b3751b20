"""The programs of mappings.sh.

  mappings.py DIR OTHER      the same directory on two mounts"""
import contextlib
import fcntl
import mmap
import multiprocessing
import subprocess
import sys
from pathlib import Path

import lmdb

ADD_KEY = """import lmdb, sys
with lmdb.open(sys.argv[1], subdir=sys.argv[2] == "True").begin(write=True) as change:
    change.put(sys.argv[3].encode(), b"value")"""


def add_key(path, subdir, key):
    """Return the error messages of a new process that adds the key."""
    return subprocess.run([sys.executable, "-c", ADD_KEY, path, str(subdir), key],
                          capture_output=True, text=True, timeout=120).stderr


def lmdb_is_on_one_mount(here, there, subdir):
    with lmdb.open(str(here), subdir=subdir):
        assert "No locks available" in add_key(there, subdir, "refused")
        assert add_key(here, subdir, "neighbor") == ""
    assert add_key(there, subdir, "later") == ""
    with lmdb.open(str(here), subdir=subdir) as database, database.begin() as reader:
        assert [key for key, _ in reader.cursor()] == [b"later", b"neighbor"]


def only_other_mounts_keep_lmdb_out(here, there):
    """A lock on two bytes stands for a process that has its lock, but is not admitted yet."""
    assert add_key(here, True, "first") == ""
    with open(here / "lock.mdb") as ours:
        with open(there / "lock.mdb") as theirs:
            for file in theirs, ours:
                fcntl.lockf(file, fcntl.LOCK_SH, 2)
            for path in here, there:
                assert "No locks available" in add_key(path, True, "refused")
        assert add_key(here, True, "neighbor") == ""


def open_repeatedly(path):
    """Take the locks that LMDB takes to open a database."""
    for _ in range(200):
        with open(path / "lock.mdb", "r+") as file:
            with contextlib.suppress(BlockingIOError):
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1)
                file.truncate(8192)
            fcntl.lockf(file, fcntl.LOCK_SH, 1)


def processes_of_one_mount_are_all_admitted(path):
    with multiprocessing.get_context("fork").Pool(6) as pool:
        pool.map(open_repeatedly, [path] * 6)


def other_lock_files_are_shared(here, there):
    with open(here, "w+") as one, open(there) as other:
        fcntl.lockf(one, fcntl.LOCK_SH, 1)
        fcntl.lockf(other, fcntl.LOCK_SH, 1)


def map_file(path):
    with open(path, "r+b") as file:
        return mmap.mmap(file.fileno(), 0)


def change_through_mappings(here, there):
    for name in "in-turn", "only-read", "synced", "unsynced":
        (here / name).write_bytes(bytes(mmap.PAGESIZE))
    for directory in here, there, here:
        with map_file(directory / "in-turn") as memory:
            memory[0] += 1
            memory.flush()
    with map_file(here / "only-read") as one, map_file(there / "only-read") as other:
        one[0] = other[0] + 1
    for name in "synced", "unsynced":
        with map_file(here / name) as one, map_file(there / name) as other:
            for memory in one, other:
                memory[0] += 1
                if name == "synced":
                    memory.flush()


def main(here, there):
    lmdb_is_on_one_mount(here / "directory", there / "directory", True)
    lmdb_is_on_one_mount(here / "file", there / "file", False)
    only_other_mounts_keep_lmdb_out(here / "racing", there / "racing")
    processes_of_one_mount_are_all_admitted(here / "racing")
    other_lock_files_are_shared(here / "job-lock", there / "job-lock")
    change_through_mappings(here, there)


main(*map(Path, sys.argv[1:]))
