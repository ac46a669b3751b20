"""rename_claims.py JOBS MOUNT...: races renames of the same names on all mounts."""
import ctypes
import os
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import checks

N_JOBS = int(sys.argv[1])
MOUNTS = sys.argv[2:]
AT_FDCWD = -100
RENAME_EXCHANGE = 2


def on_all_mounts(work):
    with ThreadPoolExecutor(len(MOUNTS)) as pool:
        return list(pool.map(work, MOUNTS))


def try_rename(old, new):
    try:
        os.rename(old, new)
    except FileNotFoundError:
        return False
    return True


def make_jobs(old, new, make=Path.touch, n_jobs=N_JOBS):
    """`old` and `new` are patterns of paths on the first mount. Returns pairs of relative paths."""
    jobs = [(Path(old.format(i)), Path(new.format(i))) for i in range(n_jobs)]
    for job in jobs:
        for path in job:
            path.parent.mkdir(parents=True, exist_ok=True)
        make(job[0])
    return [[path.relative_to(MOUNTS[0]) for path in job] for job in jobs]


def claim(jobs, prepare=lambda path: None):
    barrier = threading.Barrier(len(MOUNTS), timeout=120)

    def work(mount):
        prepare(mount / old)
        barrier.wait()
        time.sleep(random.random() * 0.004)
        return try_rename(mount / old, mount / new)

    for old, new in jobs:
        won = on_all_mounts(work)
        assert sum(won) == 1, (old, won)


def within_a_directory(top, _):
    claim(make_jobs(top + "/{}", top + "/{}.taken"))


def across_shards(top, _):
    claim(make_jobs(top + "/{}", top + "{}/job"))


def directories(top, _):
    claim(make_jobs(top + "/{}", top + "/{}.taken", Path.mkdir))
    claim(make_jobs(top + "/new/{}", top + "/cur/{}", Path.mkdir))


def files_with_another_link(top, _):
    def make(path):
        path.touch()
        os.link(path, f"{path}.kept")

    claim(make_jobs(top + "/new/{}", top + "/cur/{}", make))


def names_cached_by_a_listing(top, _):
    for make in Path.touch, Path.mkdir:
        folder = f"{top}/{make.__name__}{{}}"
        claim(make_jobs(folder + "/job", folder + "/taken", make, N_JOBS // 4),
              lambda path: os.listdir(path.parent))


def requeued_jobs(top, _):
    """The kernels still have entries for the new names."""
    jobs = make_jobs(top + "/cur/{}", top + "/new/{}")
    for taken, free in jobs:
        on_all_mounts(lambda mount: os.stat(mount / taken))
        os.rename(MOUNTS[0] / taken, MOUNTS[0] / free)
    claim([job[::-1] for job in jobs])


def a_name_as_a_lock(top, _):
    (free, taken), = make_jobs(top + "/free", top + "/taken", n_jobs=1)
    holder = threading.Lock()

    def work(mount):
        for _ in range(N_JOBS * 5):
            if try_rename(mount / free, mount / taken):
                assert holder.acquire(blocking=False), "two workers have the lock"
                time.sleep(0.001)
                holder.release()
                os.rename(mount / taken, mount / free)

    on_all_mounts(work)


def every_exchange_counts(top, _):
    libc = ctypes.CDLL(None, use_errno=True)
    (one, two), = make_jobs(top + "/one", top + "/two", n_jobs=1)
    (MOUNTS[0] / two).write_text("two")

    def work(mount):
        for _ in range(4):
            rc = libc.renameat2(AT_FDCWD, bytes(mount / one), AT_FDCWD, bytes(mount / two),
                                RENAME_EXCHANGE)
            assert rc == 0, os.strerror(ctypes.get_errno())

    for _ in range(N_JOBS // 2):
        on_all_mounts(work)
        assert (MOUNTS[0] / two).read_text() == "two"


def hard_links_stay(first, second):
    Path(first).touch()
    os.stat(second)
    os.link(first, first + ".link")
    for path in second, first:
        os.rename(path, path + ".link")
        assert os.stat(path).st_nlink == os.stat(path + ".link").st_nlink == 2


def moved_names_are_usable(first, second):
    """Relative paths, so that the repeated call sends the same lookup as the refused one."""
    os.mkdir(first)
    Path(first + "/a").touch()
    os.chdir(second)
    for call in Path.read_bytes, Path.stat, Path.touch, lambda path: path.rename("c").rename(path):
        for old, new in "ab", "ba":
            os.stat(old)
            os.rename(f"{first}/{old}", f"{first}/{new}")
            call(Path(new))
    os.chdir("/")


def moved_paths_are_usable(first, second):
    os.makedirs(first + "/a/b/c")
    os.listdir(second + "/a/b/c")
    for path in "/a/b/c", "/a/b", "/a":
        os.rename(first + path, first + path + "2")
    os.listdir(second + "/a2/b2/c2")


def a_directory_leaves_a_moved_parent(first, second):
    """The first rename leaves the kernel's entry in an alias of the parent."""
    for path in "/old/parent", "/new", "/child":
        os.makedirs(first + path)
    Path(first + "/old/parent/file").touch()
    with open(second + "/old/parent/file"), open(second + "/child/file", "w"):
        os.rename(first + "/old/parent", first + "/new/parent")
        os.rename(second + "/child", second + "/new/parent/child")
        os.listdir(second + "/new/parent/..")
        os.rename(second + "/new/parent/child", second + "/child")


checks.run([within_a_directory, across_shards, directories, files_with_another_link,
            names_cached_by_a_listing, requeued_jobs, a_name_as_a_lock, every_exchange_counts,
            hard_links_stay, moved_names_are_usable, moved_paths_are_usable,
            a_directory_leaves_a_moved_parent], *MOUNTS[:2])
