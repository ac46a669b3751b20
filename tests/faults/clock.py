"""A wall clock that a test can set, by tests/mount/skew_clock.c."""
import os
import struct
from pathlib import Path
from random import Random


def choose_step(random: Random) -> int:
    """Seconds. The larger steps back and the largest forward make certificates seem invalid."""
    return random.choice((-1, 1)) * random.choice((2, 40, 600, 4000, 900_000, 400_000_000))


class Clock:
    """The clock of all commands that are run with `prefix`. `file` stores its offset."""

    def __init__(self, build: Path, file: Path) -> None:
        self._file = file
        file.write_bytes(bytes(8))
        self.prefix = ("env", f"LD_PRELOAD={build}/tests/mount/libskew_clock.so",
                       f"GABION_TEST_CLOCK_SKEW={file}")

    def skew(self, seconds: int) -> None:
        with self._file.open("r+b", buffering=0) as file:
            os.pwrite(file.fileno(), struct.pack("q", seconds), 0)
