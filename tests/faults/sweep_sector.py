"""One case of the sweep of bad sectors: make one unreadable, then watch the cluster repair it."""
import contextlib
import itertools
import shutil
from pathlib import Path
from random import Random

from .damage import files_by_kind, read_sectors
from .disk import Disk, stored_sectors
from .inspect_disk import stored_blocks
from .node import Node
from .process import Failure, wait_clear
from .sweep_case import DETECT_SECONDS, LOCK_FILE, REDO_SUFFIXES, STATES, Case
from .sweep_cluster import SweepCluster

# Only a starting node reads these files, and their next write replaces the sector.
READ_AT_START = (LOCK_FILE, "index-stamp", *REDO_SUFFIXES)

WAL_HEADER_SIZE = 32
WAL_FRAME_SIZE = 24 + 4096


def sector_cases(kinds: list[str], n_random: int, random: Random) -> list[Case]:
    """Return the first and last sector of each kind, and random ones, half of them in segments."""
    cases = [Case(*words)
             for words in itertools.product(kinds, ("first", "last"), ("any",), STATES)]
    groups = ([kind for kind in kinds if kind.endswith(".seg")],
              [kind for kind in kinds if kind.endswith((".db", "-wal", "-redo"))])
    return cases + [Case(random.choice(groups[i % 2]), f"random{i:03}", "any",
                         random.choice(STATES)) for i in range(n_random)]


class SectorTrial:
    """Runs a case on a healthy cluster on `disk`, and leaves both sound unless it fails."""

    def __init__(self, case: Case, cluster: SweepCluster, disk: Disk, random: Random) -> None:
        self.description = "before the damage"
        self._case = case
        self._cluster = cluster
        self._disk = disk
        self._random = random

    async def run(self) -> bool:
        """Return False if no node has a sector of that kind."""
        cluster = self._cluster
        candidates = [node for node in cluster.nodes if self._sectors(node)]
        if not candidates:
            return False
        node = self._random.choice(candidates)
        blocks = stored_blocks(node.data)
        n_restarts = self._count_restarts()
        spoiled = await self._inflict(node)
        if spoiled is None:
            await cluster.admin.wait_healthy()
            return False
        path, sector = spoiled

        async def problem() -> str | None:
            if node.has_given_up() or self._count_restarts() > n_restarts + 1:
                raise Failure(f"the node stays down or restarts again: {node.last_log_line()}")
            if missing := blocks - stored_blocks(node.data):
                return f"{len(missing)} blocks are missing or damaged"
            if _needs_repair(path):
                return "the sector is still in use"
            return await cluster.admin.health_problem()

        await cluster.write_files((20000,), and_verify=True)
        await wait_clear(problem, DETECT_SECONDS, interval=0.2)
        self.description += f", {self._count_restarts() - n_restarts} restarts"
        self._disk.mend(sector)
        for directory in node.data.glob("meta/damaged-*"):
            shutil.rmtree(directory)
        return True

    def _count_restarts(self) -> int:
        return sum(node.count_restarts() for node in self._cluster.nodes)

    def _sectors(self, node: Node) -> list[tuple[Path, int, int]]:
        """List the file, the offset in it and the offset on the disk of the kind's sectors."""
        sectors: list[tuple[Path, int, int]] = []
        for path in files_by_kind(node.data).get(self._case.kind, []):
            with contextlib.suppress(FileNotFoundError):
                sectors += ((path, *offsets) for offsets in stored_sectors(path).items())
        return sectors

    async def _inflict(self, node: Node) -> tuple[Path, int] | None:
        await self._case.interrupt(node)
        spoiled = None
        if sectors := self._sectors(node):
            edges = {"first": sectors[0], "last": sectors[-1]}
            path, offset, sector = edges.get(self._case.damage, self._random.choice(sectors))
            self.description = f"{node.name} {path.name} unreadable at {offset}"
            spoiled = (path, sector) if self._disk.spoil(path, offset) else None
        await self._case.resume(node)
        return spoiled


def _needs_repair(path: Path) -> bool:
    """Whether a file other than a segment has a bad sector in a part that the node needs."""
    if path.name.endswith((".seg", *READ_AT_START)):
        return False
    try:
        content, unreadable = read_sectors(path)
    except FileNotFoundError:
        return path.parent.name != "meta"  # a replica may be rebuilt on another node
    end = _wal_end(content) if path.name.endswith("-wal") else len(content)
    return any(offset < end for offset in unreadable)


def _wal_end(content: bytes) -> int:
    """Return the end of the last frame that has the salt of the log's header."""
    if not any(content[:WAL_HEADER_SIZE]):
        return WAL_HEADER_SIZE if content.strip(b"\0") else 0  # unreadable, or only preallocated
    return max((start + WAL_FRAME_SIZE
                for start in range(WAL_HEADER_SIZE, len(content), WAL_FRAME_SIZE)
                if content[start + 8:start + 16] == content[16:24]), default=WAL_HEADER_SIZE)
