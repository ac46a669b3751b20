"""Files that mv and rsync move into a mount, and what a power cut may leave of them."""
import os
import re
from pathlib import Path
from random import Random

from .process import Word

KIB, MIB = 1 << 10, 1 << 20

# How many files a tool gets at most, and the range of their sizes. A close promises up to 4 MiB.
SIZES = ((12, 1, 12 * KIB), (12, 16 * KIB, 200 * KIB), (2, 2 * MIB, 4 * MIB),
         (1, 4 * MIB + 1, 7 * MIB))
# With parity, this exceeds the write memory of a mount with cache_size=256M.
HUGE_SIZE = 70 * MIB

RSYNC_TEMPORARY = re.compile(r"\.(.*)\.\w{6}")


def choose_versions(random: Random) -> list[bytes]:
    return [random.randbytes(random.randint(low, high)) for n, low, high in SIZES
            for _ in range(random.randint(n // 2, n))]


class Import:
    """One run of a tool, which moves files from `source` to `target`.

    `old` are the durable files in `target`. Only rsync replaces them, because mv would remove
    a file before it copies the new one.
    """

    def __init__(self, tool: str, source: Path, target: Path, old: dict[str, bytes]) -> None:
        self.tool = tool
        self.source = source
        self.target = target
        self.old = old
        self.new: dict[str, bytes] = {}

    def add(self, name: str, version: bytes) -> None:
        self.new[name] = version
        (self.source / name).write_bytes(version)

    def command(self) -> tuple[Word, ...]:
        if self.tool == "mv":
            return ("mv", *(self.source / name for name in sorted(self.new)), self.target)
        return ("rsync", "--archive", "--ignore-times", "--remove-source-files",
                f"{self.source}/", self.target)

    def remaining(self) -> set[str]:
        """Return the names of the sources that the tool has not removed."""
        return set(os.listdir(self.source))

    def check(self, accepted: set[str]) -> tuple[list[str], dict[str, bytes]]:
        """Return the violations, and the whole files. The `accepted` ones must be new and whole."""
        found = set(os.listdir(self.target)) if self.target.exists() else set()
        problems = [f"{name}: lost: it is missing" for name in (accepted | set(self.old)) - found]
        whole = {}
        for name in found:
            try:
                content = (self.target / name).read_bytes()
            except OSError as error:
                problems.append(f"{name}: unreadable: {error.strerror}")
                continue
            versions = self._permitted(name, accepted)
            if content in versions:
                whole[name] = content
            elif name in accepted or name in self.old or not self._is_prefix(name, content):
                problems.append(f"{name}: damaged: its {len(content)} bytes are none of the "
                                f"permitted versions, whose sizes are {list(map(len, versions))}")
        return [f"{self.tool}: {problem}" for problem in sorted(problems)], whole

    def _permitted(self, name: str, accepted: set[str]) -> list[bytes]:
        choices = (self.new,) if name in accepted else (self.new, self.old)
        return [versions[name] for versions in choices if name in versions]

    def _is_prefix(self, name: str, content: bytes) -> bool:
        temporary = RSYNC_TEMPORARY.fullmatch(name)
        version = self.new.get(temporary[1] if temporary else name)
        return version is not None and version.startswith(content)
