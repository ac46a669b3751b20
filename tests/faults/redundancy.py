"""Checks against the disks each claim of `gabion status` that N more nodes may fail.

Only N comes from Gabion. The cluster keeps working, so the disks are read before and after each
claim. An object must be live in both readings, and a block counts if it is intact in either.
"""
import asyncio
import contextlib
import itertools
import re
import sqlite3
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from .admin import Admin
from .inspect_disk import Block, Replica, Stripe, intact_blocks, read_replica
from .layout import Layout
from .machines import Server
from .process import Failure

# Damage that a node has logged may take this long to show in the status.
REPORT_SECONDS = 10
# The pause between two audits is this many times the processor time of one, and at least 1 s.
PAUSE_FACTOR = 5

DAMAGE_LINE = re.compile(rb"damaged block object=(\w+)-(\w+) stripe=(\d+) index=(\d+)")


@dataclass
class Holdings:
    """What one node stores. A replica is None if it counts, but its rows cannot be trusted."""
    replicas: dict[str, Replica | None] = field(default_factory=dict)
    blocks: set[Block] = field(default_factory=set)


Reading = dict[str, Holdings]  # of the nodes whose disks could be read


def _live_stripes(reading: Reading) -> dict[Stripe, int]:
    """Return the k of each stripe, from the most recent replica of each shard."""
    newest: dict[str, Replica] = {}
    for holdings in reading.values():
        for shard, replica in holdings.replicas.items():
            if replica and replica.applied >= newest.get(shard, replica).applied:
                newest[shard] = replica
    return {stripe: k for replica in newest.values() for stripe, k in replica.stripes.items()}


def refute(n_losable: int, running: set[str], before: Reading, after: Reading,
           n_replicas: int = 5) -> str | None:
    """Describe something that is lost if `n_losable` of the `running` nodes fail.

    A running node whose disk could not be read is assumed to have one part of everything.
    """
    read = running & before.keys() & after.keys()
    n_assumed = len(running - read)
    shards = [{shard for holdings in reading.values() for shard in holdings.replicas}
              for reading in (before, after)]
    for shard in sorted(shards[0] & shards[1]):
        members = {node for node, holdings in (*before.items(), *after.items())
                   if shard in holdings.replicas}
        if len(members & read) + n_assumed - n_losable <= min(len(members), n_replicas) // 2:
            return f"{shard} is on {sorted(members)}, of which {sorted(members & running)} run"
    places: dict[Stripe, set[tuple[str, int]]] = defaultdict(set)
    for node in read:
        for stripe, index in before[node].blocks | after[node].blocks:
            places[stripe].add((node, index))
    assumed = {(node, -number) for number, node in enumerate(running - read, 1)}
    for stripe, k in _live_stripes(before).items() & _live_stripes(after).items():
        blocks = places[stripe] | assumed
        if len(set(dict(blocks).values())) - n_losable >= k:
            continue  # enough distinct blocks are on distinct nodes
        for failed in itertools.combinations(sorted(running), min(n_losable, len(running))):
            if len({index for node, index in blocks if node not in failed}) < k:
                return (f"stripe {stripe.number} of object {stripe.session:016x}-{stripe.serial:x} "
                        f"needs {k} of {sorted(blocks)}, and is lost with {failed}")
    return None


class DiskReader:
    """Reads a server's disk. Injected damage does not show until something has read it."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self._excused_until: dict[Block, float] = {}
        self._damaged_files: set[str] = set()
        self._log_offset = 0

    @contextlib.contextmanager
    def injecting(self, path: Path) -> Iterator[None]:
        self._follow_log()
        self._damaged_files.add(path.name.removesuffix("-wal"))
        intact = intact_blocks(path) if path.suffix == ".seg" else set()
        yield
        if intact:
            self._excused_until |= dict.fromkeys(intact - intact_blocks(path), float("inf"))

    def end_excuses(self) -> None:
        self._excused_until.clear()
        self._damaged_files.clear()

    def read_replicas(self, holdings: Holdings) -> None:
        for path in self.server.node.data.glob("meta/shard-*.db"):
            with contextlib.suppress(FileNotFoundError, sqlite3.Error):
                holdings.replicas[path.stem] = (None if path.name in self._damaged_files
                                                else read_replica(path))

    def read_blocks(self, holdings: Holdings) -> None:
        self._follow_log()
        now = time.monotonic()
        holdings.blocks = {block for block, until in self._excused_until.items() if now < until}
        # Compaction moves blocks to the last segment, which may be a new one.
        done: set[Path] = set()
        while paths := set(self.server.node.data.glob("blocks/segments/*.seg")) - done:
            holdings.blocks.update(*map(intact_blocks, sorted(paths)))
            done |= paths

    def _follow_log(self) -> None:
        with self.server.node.log.open("rb") as log:
            log.seek(self._log_offset)
            lines = log.read().rpartition(b"\n")[0]
        self._log_offset += len(lines)
        for session, serial, number, index in DAMAGE_LINE.findall(lines):
            block = Stripe(int(session, 16), int(serial, 16), int(number)), int(index)
            self._excused_until[block] = min(self._excused_until.get(block, 0),
                                             time.monotonic() + REPORT_SECONDS)


class Auditor:
    """Calls `report` for a false claim."""

    def __init__(self, servers: list[Server], layout: Layout, admin: Admin,
                 report: Callable[[str], None]) -> None:
        self.layout = layout
        self.confirmed: Counter[str] = Counter()  # claims, by their N
        self.n_stripes_max = 0  # in one audit
        self.disks = {server: DiskReader(server) for server in servers}
        # Held while a disk is read, and while processes, disks or links change state.
        self.hardware = asyncio.Lock()
        self._admin = admin
        self._report = report

    @contextlib.asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        """Audit continually, up to the first false claim."""
        async def watch() -> None:
            while not is_over.is_set():
                start = time.process_time()
                if await self._claim() > 0 and not await self._audit():
                    return
                pause = max(1, PAUSE_FACTOR * (time.process_time() - start))
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(is_over.wait(), pause)

        is_over = asyncio.Event()
        watcher = asyncio.create_task(watch())
        try:
            yield
        finally:  # a cancelled thread would keep its disk busy
            is_over.set()
            await watcher

    async def audit_scrubbed(self) -> None:
        """Audit after a scrub, which has read everything."""
        for disk in self.disks.values():
            disk.end_excuses()
        await self._audit()

    async def _audit(self) -> bool:
        before = await self._read()
        nodes = [server.node for server in self.disks]
        down = {node: node.n_starts for node in nodes if not node.is_running()}
        n_losable = await self._claim()
        running = {node.name for node in nodes if down.get(node) != node.n_starts}
        moment = time.strftime("%T", time.gmtime())
        if n_losable <= 0:
            return True
        after = await self._read()
        if problem := refute(n_losable, running, before, after, self.layout.n_replicas):
            self._report(f"at {moment} status claims that {n_losable} more may fail, but {problem}")
            return False
        self.confirmed[f"N={n_losable}"] += 1
        self.n_stripes_max = max(self.n_stripes_max, len(_live_stripes(before)))
        return True

    async def _claim(self) -> int:
        try:
            status = await self._admin.status()
        except Failure:  # no node replies
            return 0
        return int(status.get("repair", {}).get("losable_nodes", 0))

    async def _read(self) -> Reading:
        """Blocks are stored before their object is committed, so they are read after it."""
        reading = {server.name: Holdings() for server in self.disks}
        for step in (DiskReader.read_replicas, DiskReader.read_blocks):
            for server, disk in self.disks.items():
                async with self.hardware:
                    if server.name in reading and server.disk.is_sound():
                        await asyncio.to_thread(step, disk, reading[server.name])
                    else:
                        reading.pop(server.name, None)
        return reading
