"""Moves names to and fro between directories of many shards: files, hard links,
directories, and two files that change places, until a file STOP is there.

fsck_load.py MOUNT NUMBER STOP
"""

import ctypes
import os
import random
import sys

from forms import pace, sized

AT_FDCWD = -100
RENAME_EXCHANGE = 2
TURNS_MIN = sized(3, 10)

libc = ctypes.CDLL(None, use_errno=True)


def exchange(a, b):
    if libc.renameat2(AT_FDCWD, a.encode(), AT_FDCWD, b.encode(), RENAME_EXCHANGE) != 0:
        raise OSError(ctypes.get_errno(), "renameat2", a)


def main(top, number, stop):
    chance = random.Random(int(number))
    own = f"{top}/{number}"
    names = {kind: f"{own}/{kind}" for kind in ("hot", "directory", "swap")}
    with open(names["hot"], "w", encoding="ascii") as file:
        file.write("hot")
    with open(names["swap"], "w", encoding="ascii") as file:
        file.write("swap")
    os.makedirs(names["directory"] + "/below/it")
    n = 0
    while n < TURNS_MIN or not os.path.exists(stop):
        there = f"{top}/{chance.randint(5, 16)}"
        for kind in ("hot", "directory"):
            moved = f"{there}/{kind}{number}"
            os.rename(names[kind], moved)
            names[kind] = moved
        os.link(names["hot"], f"{own}/link{n}")
        os.unlink(f"{own}/link{n}")
        os.mkdir(f"{own}/new{n}")
        os.rename(f"{own}/new{n}", f"{there}/new{number}")
        os.rmdir(f"{there}/new{number}")
        exchange(names["hot"], names["swap"])
        n += 1
        pace(0.1)


main(*sys.argv[1:])
