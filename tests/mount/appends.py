"""appends.py SECONDS MOUNT...: on each mount programs append to one file and read
it, without locks. Who opens it gets all that was closed before, each record in
its place."""
import mmap
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

RECORD = 16
closed = []


def append_one(path, text):
    record = text.ljust(RECORD).encode()
    with open(path, "ab", buffering=0) as file:
        file.write(record)
    closed.append(record)


def append(path, name, end):
    while time.monotonic() < end:
        append_one(path, f"{name} {len(closed)}")


def read(path, end):
    before = b""
    while time.monotonic() < end:
        n_closed = len(closed)
        with open(path, "rb", buffering=0) as file:
            found = file.read(RECORD * (n_closed + 100))
        if len(found) < n_closed * RECORD:
            sys.exit(f"{path}: {len(found) // RECORD} records after {n_closed} were closed")
        if found[:len(before)] != before[:len(found)]:
            sys.exit(f"{path}: records have changed")
        before = found


def check_end(path):
    """A file that others have just changed can be mapped like any other."""
    with open(path, "a+b") as file, mmap.mmap(file.fileno(), 0) as pages:
        if sorted(pages[i:i + RECORD] for i in range(0, len(pages), RECORD)) != sorted(closed):
            sys.exit(f"{path}: not the records that were appended")


def main(seconds, *mounts):
    paths = [f"{mount}/log" for mount in mounts]
    for n, path in enumerate(2 * paths):  # each mount hears that others write
        append_one(path, f"first {n}")
        os.stat(path)
    end = time.monotonic() + int(seconds)
    with ThreadPoolExecutor(2 * len(paths)) as pool:
        loads = [pool.submit(append, path, name, end) for name, path in enumerate(paths)]
        loads += [pool.submit(read, path, end) for path in paths]
    for load in loads:
        load.result()
    for path in paths:
        check_end(path)
    print(f"{len(closed)} records")


main(*sys.argv[1:])
