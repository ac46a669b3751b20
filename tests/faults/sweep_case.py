"""One case of the damage sweep: damage a file, then watch the cluster repair it."""
import asyncio
import contextlib
import signal
import time
from dataclasses import dataclass
from pathlib import Path
from random import Random

from . import damage
from .inspect_disk import database_problem, stored_blocks
from .node import Node
from .process import Failure, wait_clear
from .sweep_cluster import SweepCluster, copy_files

DAMAGES = ("flip", "zero", "truncate", "delete", "older")
ROLES = ("leader", "follower")
STATES = ("running", "stopped")

# How long status may stay healthy before a scrub has found the damage: many scrub periods,
# because the machine may be overloaded.
DETECT_SECONDS = 60
REPAIR_SECONDS = 180
RESTARTS_MAX = 4

# This file holds no data, and every start writes it again. It needs no repair before that.
LOCK_FILE = "lock"

# These matter only after a crash, and only for the writes of the seconds before it.
REDO_SUFFIXES = ("-redo", "-redo-seal")


@dataclass(frozen=True)
class Case:
    kind: str
    damage: str
    role: str
    state: str

    def __str__(self) -> str:
        return f"{self.kind}:{self.damage}:{self.role}:{self.state}"

    async def interrupt(self, node: Node) -> None:
        """Keep the node from changing its files until resume()."""
        if self.state == "running":
            node.signal(signal.SIGSTOP)
        else:
            # A clean stop would empty the write-ahead logs and the redo log.
            is_log = self.kind.endswith(("-wal", *REDO_SUFFIXES))
            await node.stop(signal.SIGKILL if is_log else signal.SIGTERM)

    async def resume(self, node: Node) -> None:
        if self.state == "running":
            node.signal(signal.SIGCONT)
        else:
            await node.start()


class Trial:
    """Runs a case on a healthy cluster, and leaves the cluster healthy unless it fails."""

    def __init__(self, case: Case, cluster: SweepCluster, random: Random) -> None:
        self.description = "before the damage"
        self._case = case
        self._cluster = cluster
        self._random = random
        self._blocks: set[bytes] = set()
        self._damaged_content: bytes | None = None

    async def run(self) -> bool:
        """Return False if the damage cannot be done, as to an empty or unchanging file."""
        cluster = self._cluster
        copies = {node: copy_files(node, self._case.kind) for node in cluster.nodes}
        await cluster.write_files((1000, 20000))
        await cluster.admin.wait_healthy()
        self._blocks = self._all_blocks()
        leader, followers = await cluster.replicas()
        self._random.shuffle(followers)
        node = leader if self._case.role == "leader" else followers[0]

        node.exits.clear()
        damaged = await self._inflict(node, [copies[node], cluster.first_copies])
        if damaged is None:
            await cluster.admin.wait_healthy()
            return False
        path = damaged
        await asyncio.gather(cluster.verify_files(), self._watch_repair(node, path, followers[1]))
        if self._case.state == "running":
            # Open descriptors and caches can hide damage for as long as the process lives.
            self.description += ", repaired, then killed and restarted"
            await node.stop()
            await node.start()
            await wait_clear(lambda: self._health_problem(node), REPAIR_SECONDS)
            await wait_clear(lambda: self._disk_problem(node, path, followers[1]), DETECT_SECONDS)
        await cluster.verify_files()
        return True

    async def _inflict(self, node: Node, copies: list[dict[Path, bytes]]) -> Path | None:
        await self._case.interrupt(node)
        paths = damage.files_by_kind(node.data).get(self._case.kind, [])
        self._random.shuffle(paths)
        damaged = None
        for path in paths:
            if what := self._damage(path, [copy[path] for copy in copies if path in copy]):
                self.description = f"{node.name} {path.name} {what}"
                self._damaged_content = path.read_bytes() if path.exists() else None
                damaged = path
                break
        await self._case.resume(node)
        return damaged

    def _damage(self, path: Path, copies: list[bytes]) -> str | None:
        match self._case.damage:
            case "flip":
                return damage.flip_bit(path, self._random)
            case "zero":
                return damage.zero_page(path, self._random)
            case "truncate":
                return damage.truncate(path, self._random)
            case "delete":
                return damage.delete(path)
            case _:
                return damage.roll_back(path, copies, self._random)

    async def _watch_repair(self, node: Node, path: Path, witness: Node) -> None:
        """Wait until status is healthy and the disk agrees with it."""
        detect_by = time.monotonic() + DETECT_SECONDS
        if self._is_visible_at_start():
            detect_by = 0

        async def problem() -> str | None:
            if unhealthy := await self._health_problem(node):
                return unhealthy
            is_late = time.monotonic() > detect_by
            found = await self._disk_problem(node, path, witness)
            if found and is_late and not await self._health_problem(node):
                if await self._disk_problem(node, path, witness):
                    raise Failure(f"status is healthy, but {found}")
            return found

        await wait_clear(problem, REPAIR_SECONDS, interval=0.5)

    def _is_visible_at_start(self) -> bool:
        """Blocks that are gone when a node starts must not count as redundancy for a moment."""
        return (self._case.state == "stopped" and self._case.kind.endswith(".seg")
                and self._case.damage in ("truncate", "delete", "older"))

    async def _health_problem(self, node: Node) -> str | None:
        if node.has_given_up() or len(node.exits) > RESTARTS_MAX:
            raise Failure(f"the node stays down: {node.last_log_line()}")
        return await self._cluster.admin.health_problem()

    async def _disk_problem(self, node: Node, path: Path, witness: Node) -> str | None:
        if missing := self._blocks - self._all_blocks():
            return f"{len(missing)} blocks are missing or damaged"
        # fsck starts repairs, so it runs only when the files show that none is needed.
        return (await self._file_problem(node, path, witness)
                or await self._cluster.admin.fsck_problem())

    async def _file_problem(self, node: Node, path: Path, witness: Node) -> str | None:
        if path.suffix == ".seg" or path.name == LOCK_FILE or path.name.endswith(REDO_SUFFIXES):
            return None
        if path.name.endswith((".db", ".db-wal")):
            database = path.with_suffix(".db")
            if not database.name.startswith("shard-"):
                return database_problem(database, None)
            leader, followers = await self._cluster.replicas()
            if node not in (leader, *followers):
                return None  # the replica was rebuilt on another node
            return database_problem(database, witness.data / database.relative_to(node.data))
        with contextlib.suppress(FileNotFoundError):
            return "the file is unchanged" if path.read_bytes() == self._damaged_content else None
        return "the file is missing"

    def _all_blocks(self) -> set[bytes]:
        return set().union(*(stored_blocks(node.data) for node in self._cluster.nodes))
