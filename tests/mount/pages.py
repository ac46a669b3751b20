"""Pages of one file, each written and synced by itself, as a database does. Each of
two writers, 0 and 1, has every other page, and counts in JOURNAL what is synced.

    pages.py write FILE WRITER JOURNAL    until it is killed, or its mount
    pages.py check FILE WRITER JOURNAL
"""
import os
import random
import sys

PAGE = 4096
PAGES = 1009  # of each writer; a prime

command, path, writer, journal = sys.argv[1:]


def offset(n):
    return (n * 389 % PAGES * 2 + int(writer)) * PAGE


def content(n):
    return random.Random(f"{writer} {n}").randbytes(PAGE)


def write(n):
    with open(journal, "ab", buffering=0) as notes:
        while True:
            with open(path, "r+b", buffering=0) as file:
                for _ in range(random.choice([1, 10, 10, 300])):
                    os.pwrite(file.fileno(), content(n), offset(n))
                    os.fsync(file.fileno())
                    notes.write(b".")
                    n += 1


def check(n_synced):
    """Not the oldest page: the write that was under way may have replaced it."""
    with open(path, "rb") as file:
        data = file.read()
    for n in range(max(0, n_synced - PAGES + 1), n_synced):
        if data[offset(n):offset(n) + PAGE] != content(n):
            sys.exit(f"write {n} of {n_synced} by writer {writer} is lost")


{"write": write, "check": check}[command](os.path.getsize(journal))
