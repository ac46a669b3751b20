#!/usr/bin/env python3
"""What programs do with a tree of small files, for cold.sh.

cold.py make TOP DIRS FILES SIZE   DIRS directories with FILES files of SIZE bytes each
cold.py stat TOP DIRS FILES SIZE   stat(2) all files, in the order of their names
cold.py read TOP DIRS FILES SIZE   open, read and close them likewise
cold.py shuffle TOP DIRS FILES SIZE   read them in random order
"""
import os
import random
import sys

def names(top, n_dirs, n_files):
    for i in range(n_dirs):
        for j in range(n_files):
            yield f"{top}/d{i:02}", f"f{i * n_files + j:05}"


def content(name, size):
    return f"{name:>8}".encode() * (size // 8)


def make(directory, name, size):
    os.makedirs(directory, exist_ok=True)
    with open(f"{directory}/{name}", "xb") as file:
        file.write(content(name, size))


def look(directory, name, size):
    assert os.stat(f"{directory}/{name}").st_size == size, name


def read(directory, name, size):
    fd = os.open(f"{directory}/{name}", os.O_RDONLY)
    assert os.read(fd, 2 * size) == content(name, size), name
    os.close(fd)


def main():
    do = {"make": make, "stat": look, "read": read, "shuffle": read}[sys.argv[1]]
    files = list(names(sys.argv[2], int(sys.argv[3]), int(sys.argv[4])))
    if sys.argv[1] == "shuffle":
        random.Random(1).shuffle(files)
    for directory, name in files:
        do(directory, name, int(sys.argv[5]))


main()
