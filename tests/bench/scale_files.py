#!/usr/bin/env python3
"""One operation on the numbered files of scale.sh. Prints how many files it handled.

  scale_files.py create|stat|list|read|remove tree|flat DIRECTORY FIRST END COUNT SIZE

create makes the files FIRST..END-1 of SIZE bytes. list reads all directories. The others
pick COUNT files at random: in a tree whole directories, as programs that walk trees do.
"""
import os
import random
import sys

PER_DIRECTORY = 100


def path_of(layout, number):
    """Names are scattered, so that new ones land all over the directory's index."""
    name = f"{number * 0x9E3779B1 % 2**32:08x}.txt"
    if layout == "flat":
        return name
    directory = number // PER_DIRECTORY
    return f"{directory // PER_DIRECTORY}/{directory % PER_DIRECTORY}/{name}"


def content(number, size):
    return (b"%15d\n" % number * (size // 16 + 1))[:size]


def sample(layout, first, end, count):
    run = PER_DIRECTORY if layout == "tree" else 1
    starts = random.Random(end).sample(range(first, end, run), count // run)
    return [start + i for start in starts for i in range(run)]


def create(layout, number, size):
    path = path_of(layout, number)
    if layout == "tree" and number % PER_DIRECTORY == 0:
        os.makedirs(os.path.dirname(path))
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
    os.write(fd, content(number, size))
    os.close(fd)


def stat(layout, number, size):
    assert os.stat(path_of(layout, number)).st_size == size


def read(layout, number, size):
    fd = os.open(path_of(layout, number), os.O_RDONLY)
    assert os.read(fd, size + 1) == content(number, size)
    os.close(fd)


def remove(layout, number, _size):
    os.unlink(path_of(layout, number))


def count_files(directory):
    with os.scandir(directory) as entries:
        return sum(count_files(entry.path) if entry.is_dir() else 1 for entry in entries)


def main():
    operation, layout, directory = sys.argv[1:4]
    first, end, count, size = map(int, sys.argv[4:])
    os.chdir(directory)
    if operation == "list":
        print(count_files("."))
        return
    function = {"create": create, "stat": stat, "read": read, "remove": remove}[operation]
    numbers = range(first, end) if operation == "create" else sample(layout, first, end, count)
    for number in numbers:
        function(layout, number, size)
    os.fsync(os.open(".", os.O_RDONLY))
    print(len(numbers))


main()
