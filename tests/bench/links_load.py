"""The load of links.sh.

links_load.py WRITER READER MARK

Each round writes and syncs a large and a small file on one mount, compares them on another, and
deletes older ones. After a warm-up the file MARK is created. Prints the rounds per second from 5
to 15 s and from 15 to 25 s after that, and the number of failed rounds.
"""
import itertools
import os
import sys
import time
from pathlib import Path

CONTENTS = {"large": os.urandom(1 << 20), "small": os.urandom(8 << 10)}
WARM_UP_S = 2
WINDOWS = ((5, 15), (15, 25))
KEPT_ROUNDS = 100


def run_round(writer, reader, number):
    for kind, content in CONTENTS.items():
        with open(writer / f"{kind}{number}", "wb", 0) as file:
            file.write(content)
            os.fsync(file.fileno())
        assert (reader / f"{kind}{number}").read_bytes() == content
        (writer / f"{kind}{number - KEPT_ROUNDS}").unlink(missing_ok=True)


def main():
    writer, reader, mark = map(Path, sys.argv[1:])
    numbers = itertools.count()
    begin = time.monotonic()
    while time.monotonic() < begin + WARM_UP_S:
        run_round(writer, reader, next(numbers))
    mark.touch()
    begin, ends, n_errors = time.monotonic(), [], 0
    while time.monotonic() < begin + WINDOWS[-1][1]:
        try:
            run_round(writer, reader, next(numbers))
            ends.append(time.monotonic() - begin)
        except OSError as error:
            print(error, file=sys.stderr)
            n_errors += 1
    print(*(sum(a <= end < b for end in ends) / (b - a) for a, b in WINDOWS), n_errors)


main()
