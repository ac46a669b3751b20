"""overwrite.py FILE MIB PIECE-KIB TIMES: overwrite random pieces of a file of MIB MiB, TIMES times
its size in all. With TIMES 0 it fills the file instead. Each 4 KiB holds its own number and that of
the write; the latter are kept in $GABION_TEST_WORK. 'overwrite.py FILE' verifies them.
"""
import array
import os
import random
import struct
import sys
from pathlib import Path

PAGE = 4096
PADDING = random.Random(0).randbytes(PAGE - 8)
RECORD = Path(os.environ["GABION_TEST_WORK"], "generations-" + Path(sys.argv[1]).name)


def page(index, generation):
    return struct.pack("II", index, generation) + PADDING


def load():
    return array.array("I", RECORD.read_bytes())


def verify(path):
    with open(path, "rb") as file:
        for index, generation in enumerate(load()):
            assert file.read(PAGE) == page(index, generation), f"page {index} is wrong"
        assert not file.read(1), "the file is too long"


def write(path, mib, piece_kib, times):
    n_pages, per_piece = int(mib) * 256, int(piece_kib) // 4
    n_pieces = n_pages // per_piece
    rng = random.Random(os.environ.get("SEED", "1") + piece_kib + RECORD.name)
    generations = load() if float(times) else array.array("I", [0] * n_pages)
    pieces = [rng.randrange(n_pieces) for _ in range(int(n_pieces * float(times)))]
    fd = os.open(path, os.O_WRONLY | os.O_CREAT)
    for generation, piece in enumerate(pieces or range(n_pieces), max(generations) + 1):
        indexes = range(piece * per_piece, (piece + 1) * per_piece)
        data = b"".join(page(index, generation) for index in indexes)
        assert os.pwrite(fd, data, indexes[0] * PAGE) == len(data), "a short write"
        for index in indexes:
            generations[index] = generation
    os.fsync(fd)
    os.close(fd)
    RECORD.write_bytes(generations.tobytes())


if __name__ == "__main__":
    (verify if len(sys.argv) == 2 else write)(*sys.argv[1:])
