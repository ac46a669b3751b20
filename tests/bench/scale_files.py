#!/usr/bin/env python3
"""One operation on the numbered files of scale.sh. Prints how many files it handled.

  scale_files.py create|add|stat|read|remove|find|rm tree|flat DIRECTORY TOTAL COUNT SEED [SIZE]

find runs find -ls, and rm runs rm -r, on all files.
The others pick COUNT of the TOTAL files at random: in a tree whole
directories, as programs that walk trees do. create can pick all, or those that remove has picked.
add creates COUNT / 5 further files with consecutive names.
"""
import os
import random
import subprocess
import sys

PER_DIRECTORY = 100
SIZE = int(sys.argv[7]) if len(sys.argv) > 7 else 200


def path_of(layout, number):
    """Names are scattered, so that new ones land all over the directory's index."""
    name = f"{number * 0x9E3779B1 % 2**32:08x}.txt"
    if layout == "flat":
        return f"flat/{name}"
    directory = number // PER_DIRECTORY
    return f"tree/{directory // PER_DIRECTORY}/{directory % PER_DIRECTORY}/{name}"


def content(number):
    return (b"%15d\n" % number * (SIZE // 16 + 1))[:SIZE]


def sample(layout, total, count, seed):
    if count == total:
        return range(total)
    run = PER_DIRECTORY if layout == "tree" else 1
    starts = random.Random(seed).sample(range(0, total, run), count // run)
    return [start + i for start in starts for i in range(run)]


def create(path, number):
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL
    try:
        fd = os.open(path, flags, 0o644)
    except FileNotFoundError:
        os.makedirs(os.path.dirname(path))
        fd = os.open(path, flags, 0o644)
    os.write(fd, content(number))
    os.close(fd)


def stat(path, _number):
    assert os.stat(path).st_size == SIZE


def read(path, number):
    fd = os.open(path, os.O_RDONLY)
    assert os.read(fd, SIZE + 1) == content(number)
    os.close(fd)


def remove(path, _number):
    os.unlink(path)


def main():
    operation, layout, directory = sys.argv[1:4]
    total, count, seed = map(int, sys.argv[4:7])
    os.chdir(directory)
    if operation in ("find", "rm"):
        numbers = range(total)
        command = ["find", layout, "-ls"] if operation == "find" else ["rm", "-r", layout]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    elif operation == "add":
        numbers = range(count // 5)
        for number in numbers:
            create(f"{os.path.dirname(path_of(layout, 0))}/{seed}.{number}", number)
    else:
        function = {"create": create, "stat": stat, "read": read, "remove": remove}[operation]
        numbers = sample(layout, total, count, seed)
        for number in numbers:
            function(path_of(layout, number), number)
    os.fsync(os.open(".", os.O_RDONLY))
    print(len(numbers))


main()
