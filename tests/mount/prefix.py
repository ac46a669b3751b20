"""Numbered files, each written under another name and then renamed, without any
fsync. Whatever moment a mount dies at, the first so many are there, whole.
Usage: prefix.py write DIR; prefix.py check DIR"""
import os
import random
import sys

from forms import pace


def content_of(number):
    rng = random.Random(number)
    return rng.randbytes(rng.choice([0, 10, 3000, 3000, 16384, 16385, 100000]))


def write(base):
    for number in range(1000000):
        with open(f"{base}/new", "wb", buffering=0) as file:
            file.write(content_of(number))
        os.rename(f"{base}/new", f"{base}/{number}")
        pace(0.002)


def check(base):
    names = set(os.listdir(base)) - {"new"}
    missing = [number for number in range(len(names)) if str(number) not in names]
    if missing:
        sys.exit(f"{len(names)} files, but not {missing[:5]}")
    for name in names:
        with open(f"{base}/{name}", "rb") as file:
            got = file.read()
        if got != content_of(int(name)):
            sys.exit(f"of {len(names)} files {name} has {len(got)} bytes that are not its own")
    print(len(names))


{"write": write, "check": check}[sys.argv[1]](sys.argv[2])
