"""Snapshots during the combined faults. See docs/fault-testing.md."""
import asyncio
import contextlib
import errno
import hashlib
import itertools
import json
import os
import stat
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from random import Random
from typing import Any

from .admin import Admin
from .process import Failure, wait_clear

TREE = "snapshotted"
N_DIRECTORIES = 4
SIZES = (100, 5000, 16384, 70_000, 300_000)
COMMAND_SECONDS = 180

Checksums = dict[str, str]


class Snapshots:
    """Those named kept-N must never change. Each spare-N, taken before it, is deleted."""

    def __init__(self, admin: Admin, root: Path, on_mount: Callable[..., Awaitable[Any]],
                 random: Random) -> None:
        self.n_taken_in_faults = 0
        self._admin = admin
        self._tree = root / TREE
        self._on_mount = on_mount
        self._random = random
        self._kept: dict[str, Checksums] = {}
        self._spares: list[str] = []

    async def take(self, n: int) -> None:
        for number in range(n):
            for name in (f"spare-{number}", f"kept-{number}"):
                await self.change()
                await self._admin.insist("snapshot", "create", f"/{TREE}", name)
            self._spares.append(f"/{TREE}@spare-{number}")
            self._kept[f"kept-{number}"] = await self._on_mount(_checksums, self._tree)
        self._random.shuffle(self._spares)

    async def change(self) -> None:
        await self._on_mount(_change, self._tree, self._random)

    async def set_policy(self, policy: str) -> None:
        await self._admin.insist("policy", "-R", str(self._tree), policy)

    @contextlib.asynccontextmanager
    async def churn(self) -> AsyncIterator[None]:
        """Take and delete other snapshots meanwhile. The commands may fail, but not hang."""
        stop = asyncio.Event()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._churn(stop))
            yield
            stop.set()

    async def _churn(self, stop: asyncio.Event) -> None:
        for turn in itertools.count():
            self.n_taken_in_faults += await self._try("create", "/", "passing")
            if turn < 3 and self._spares and await self._try("delete", self._spares[-1]):
                self._spares.pop()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), 3)
                return
            await self._try("delete", "/@passing")

    async def _try(self, *words: str) -> bool:
        status, output = await self._admin.call("snapshot", *words, seconds=COMMAND_SECONDS)
        if status not in (0, 1, 2):
            raise Failure(f"gabion snapshot {' '.join(words)}: exit status {status}: {output}")
        return status == 0 or (words[0] == "delete" and "does not exist" in output)

    async def end_churn(self) -> None:
        """The last snapshot may have data whose loss a fault has permitted."""
        async def problem() -> str | None:
            return None if await self._try("delete", "/@passing") else "cannot delete a snapshot"

        await wait_clear(problem, COMMAND_SECONDS, interval=1)

    async def problem(self) -> str | None:
        for name, before in self._kept.items():
            now = await self._on_mount(_checksums, self._tree / ".snapshots" / name)
            if changed := [file for file in before | now if before.get(file) != now.get(file)]:
                return (f"snapshot {name} has changed in {changed}: "
                        f"{before.get(changed[0])} is now {now.get(changed[0])}")
        return None

    async def usage_problem(self) -> str | None:
        """Compare `gabion du` with a walk."""
        for path in (TREE, ""):
            status, output = await self._admin.call("du", "--json", f"/{path}")
            du = json.loads(output) if status == 0 else {}
            n_files, sizes = await self._on_mount(_walk, self._tree.parent / path)
            if du.get("files") != n_files or du["bytes"] not in sizes:
                return f"gabion du shows {output.strip()}, a walk {n_files} files, {sizes} bytes"
        return None


def _walk(top: Path) -> tuple[int, range]:
    """Count the inodes below `top`, and their bytes without holes, which st_blocks rounds up."""
    paths = {path.lstat().st_ino: path for path in top.rglob("*")}
    least = most = 0
    for path in paths.values():
        if stat.S_ISREG((found := path.lstat()).st_mode):
            # A failed write to a mapping leaves preallocated pages, which only st_blocks counts.
            data_size = _data_size(path, found.st_size)
            least += min(max(found.st_blocks * 512 - 511, 0), data_size)
            most += min(found.st_blocks * 512, data_size)
    return len(paths), range(least, most + 1)


def _data_size(path: Path, size: int) -> int:
    """Return the size of a file without the holes that lseek finds."""
    total = end = 0
    with path.open("rb", buffering=0) as file:
        while end < size:
            try:
                start = file.seek(end, os.SEEK_DATA)
            except OSError as error:
                if error.errno != errno.ENXIO:
                    raise
                break
            end = file.seek(start, os.SEEK_HOLE)
            total += end - start
    return total


def _checksums(top: Path) -> Checksums:
    def describe(path: Path) -> str:
        found = path.stat()
        data = path.read_bytes() if path.is_file() else b""
        xattrs = [os.getxattr(path, name) for name in os.listxattr(path) if name == "user.note"]
        return (f"{found.st_mode:o} {found.st_nlink} {found.st_mtime_ns} {xattrs} {len(data)} "
                f"{hashlib.sha256(data).hexdigest()}")

    return {str(path.relative_to(top)): describe(path) for path in top.rglob("*")}


def _change(top: Path, random: Random) -> None:
    """Change a few files in each way, durably. The directories are in different shards."""
    def new() -> Path:
        directory = top / f"d{random.randrange(N_DIRECTORIES)}"
        directory.mkdir(parents=True, exist_ok=True)
        return directory / random.randbytes(6).hex()

    def old() -> Path:
        return random.choice(sorted(top.glob("*/*")))

    def write(path: Path, mode: str, offset: int) -> None:
        with path.open(mode, buffering=0) as file:
            os.pwrite(file.fileno(), random.randbytes(random.choice(SIZES)), offset)
            os.fsync(file.fileno())

    write(new(), "wb", 0)
    write(new(), "wb", 0)
    os.link(old(), new())
    old().rename(new())
    old().rename(old())
    old().unlink()
    os.truncate(old(), random.choice(SIZES))
    os.setxattr(old(), "user.note", random.randbytes(4))
    write(old(), "r+b", random.choice(SIZES) // 2)
