"""Injects the faults of one round, several at a time.

Limits that keep the documented guarantees in force:

- At most Layout.n_losable servers have a fault at any time, except in a power cut, an outage or a
  shortage of space.
- Only one server per round loses synced data, since fsync promises k+1 blocks and not k+m. It
  counts as faulty until the round ends, when the test waits for the repair.
- Bit rot and bad sectors spare the last intact file that identifies a data directory.
"""
import asyncio
import contextlib
import errno
import signal
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from pathlib import Path
from random import Random

from . import damage, history
from .admin import Admin
from .clock import choose_step
from .disk import stored_sectors
from .history import Crash
from .host import Host
from .machines import Client, Server
from .process import Failure
from .progress import wait_for_progress
from .redundancy import Auditor
from .workload import FLUSHING_WORKLOADS, SYNCING_WORKLOADS, WORKLOADS

# As combined_faults.sh configures the cluster.
N_SHARDS = 4
RESERVE = 16 << 20
ORPHAN_SECONDS = 5
REWRITE_SECONDS = 3

N_SLOTS = 1024
SESSION_SECONDS = 15
OPS_PER_FAULT = 60
TOOL_OPS_PER_FAULT = 8
# A node that has joined the cluster needs one of these files to recognize its data directory.
IDENTITY_FILES = frozenset(("superblock", "formation", "map"))

# The faults of a full round. Each name is a method of Nemesis.
SERVER_FAULTS = {"kill": 3, "pause": 2, "partition": 3, "dead_disk": 1, "full_disk": 1,
                 "bit_rot": 2, "clock_jump": 1, "packet_loss": 1, "large_packets_lost": 1,
                 "slow_disk": 2, "hung_disk": 1, "bad_sectors": 2}
CLIENT_FAULTS = {"kill_mount": 1, "pause_mount": 1, "partition_mount": 2, "expire_session": 1,
                 "clock_jump_mount": 1, "kill_program": 1, "pause_program": 1,
                 "pause_write_back": 1}
# These make the cluster refuse writes.
REFUSALS = {"all_disks_full": 1, "some_disks_full": 1, "metadata_full": 1, "outage": 1}
ROUND = {**SERVER_FAULTS, **CLIENT_FAULTS, **REFUSALS, "power_cut": 2, "signal_programs": 1,
         "move_slots": 1, "packing": 1}
CRASHES = ("power_cut", "dead_disk", "kill_mount")
LONG_FAULTS = ("expire_session", "pause_write_back")
# Any Layout.n_losable of these are within the redundancy.
TOLERATED = ("kill", "pause", "partition", "packet_loss", "large_packets_lost", "clock_jump",
             "partition_mount", "slow_disk", "hung_disk")


def plan_round(kinds: list[str], n_faults: int, crashes_first: bool, random: Random) -> list[str]:
    """Choose at most `n_faults` faults. No kind repeats unless all `kinds` are included.

    A crash excuses the loss of unsynced data. With `crashes_first` it cannot hide that an earlier
    fault has lost such data.
    """
    repeats = [kind for kind in kinds for _ in range(ROUND[kind] - 1)]
    plan = (random.sample(kinds, len(kinds)) + repeats)[:n_faults]
    random.shuffle(plan)
    for kind in LONG_FAULTS:  # they start early, and overlap with the others
        if kind in plan:
            plan.remove(kind)
            plan.insert(random.randrange(len(plan) // 3 + 1), kind)
    if crashes_first:
        plan.sort(key=lambda kind: kind not in CRASHES)
    # A new leader accepts no move before it has a heartbeat of every mount. Later in the round,
    # the moves would often begin only when all other faults are over.
    plan.sort(key=lambda kind: kind != "move_slots")
    return plan


def plan_lasting(kinds: list[str], n_faults: int, size: int, random: Random) -> list[list[str]]:
    """Choose at most `n_faults` tolerated faults, in groups of `size` that last together."""
    tolerated = [kind for kind in kinds if kind in TOLERATED]
    plan = random.sample(tolerated, min(n_faults, len(tolerated)))
    return [plan[first:first + size] for first in range(0, len(plan), size)]


class Nemesis:
    """Each fault is a method that injects it, waits, and removes its cause."""

    def __init__(self, auditor: Auditor, clients: list[Client], admin: Admin, random: Random,
                 log: Callable[[str], None], histories: Path) -> None:
        self.crashes: list[Crash] = []
        self.damaged: Server | None = None  # the server that has lost synced data
        self._auditor = auditor
        self._servers = list(auditor.disks)
        self._layout = auditor.layout
        self._clients = clients
        self._admin = admin
        self._random = random
        self._log = log
        self._histories = histories
        self._faulty: set[Server | Client] = set()
        self._active: list[str] = []  # kinds of fault
        self._intact_identity = IDENTITY_FILES  # of the damaged server
        # Held while processes, disks or links change state, so that such steps do not interleave.
        self._hardware = auditor.hardware
        # Set in run_lasting(). The faults meet there when all are injected, and again to end.
        self._lasting: asyncio.Barrier | None = None

    async def run_lasting(self, kinds: list[str], is_patient: bool) -> str | None:
        """Keep these faults until all programs have made progress. Return the problem, if any."""
        problem = None
        self._lasting = asyncio.Barrier(len(kinds) + 1)
        async with asyncio.TaskGroup() as faults:
            for kind, server in zip(kinds, self._random.sample(self._servers, len(kinds))):
                target = server if kind in SERVER_FAULTS else self._random.choice(self._clients)
                faults.create_task(self._inject(kind, target))
            await self._lasting.wait()
            try:
                await wait_for_progress(self._histories, is_patient)
            except Failure as failure:
                problem = f"during {' and '.join(kinds)}, {failure}"
            await self._lasting.wait()
        self._lasting = None
        return problem

    async def run(self, plan: list[str], interval: float) -> None:
        """Inject the faults in this order, as far as the limits allow, and wait for their end.

        At most `interval` seconds pass before the next fault begins, unless a limit delays it.
        """
        pending = list(plan)
        async with asyncio.TaskGroup() as faults:
            while pending:
                await self._wait_for_load(interval)
                for kind in pending:
                    if targets := self._targets(kind):
                        pending.remove(kind)
                        faults.create_task(self._inject(kind, self._random.choice(targets)))
                        break

    async def _wait_for_load(self, interval: float) -> None:
        """Let the programs make progress, if they can: a fault during an outage tests little."""
        goal = self._count_ops() + OPS_PER_FAULT
        deadline = time.monotonic() + self._random.uniform(0.5, interval)
        await self._sleep(0.1, 0.5)
        while self._count_ops() < goal and time.monotonic() < deadline:
            await asyncio.sleep(0.1)

    async def _wait_for_tools(self, mount: str = "*") -> None:
        """Wait a few seconds at most until tools are running, and their mount defers changes."""
        goal = self._count_ops(f"{mount}-tools-*") + TOOL_OPS_PER_FAULT
        deadline = time.monotonic() + 4
        while self._count_ops(f"{mount}-tools-*") < goal and time.monotonic() < deadline:
            await asyncio.sleep(0.1)

    def _count_ops(self, programs: str = "*") -> int:
        return history.count(self._histories.glob(f"{programs}.jsonl"))

    def _targets(self, kind: str) -> Sequence[Server | Client | None]:
        for group in (REFUSALS, LONG_FAULTS):  # two of a group would leave no program running
            if kind in group and any(other in group for other in self._active):
                return []
        if kind in CLIENT_FAULTS:
            return [client for client in self._clients if client not in self._faulty]
        if "outage" in self._active and kind in (*SERVER_FAULTS, "power_cut"):
            return []
        if kind not in SERVER_FAULTS:
            return [] if self._hardware.locked() else [None]
        faulty = [s for s in self._servers if s in self._faulty or s is self.damaged]
        if kind in ("bit_rot", "bad_sectors") and self.damaged:
            return [] if self.damaged in self._faulty else [self.damaged]
        if len(faulty) >= self._layout.n_losable:
            return [server for server in faulty if server not in self._faulty]
        return [server for server in self._servers if server not in self._faulty]

    async def _inject(self, kind: str, target: Server | Client | None) -> None:
        name = f"{kind} {target.name}" if target else kind
        self._log(f"begin {name}")
        self._active.append(kind)
        if target is None:
            await getattr(self, kind)()
        else:
            self._faulty.add(target)
            await getattr(self, kind)(target)
            self._faulty.remove(target)
        self._active.remove(kind)
        self._log(f"end {name}")

    # Faults of servers

    async def kill(self, server: Server) -> None:
        async with self._hardware:
            await server.node.stop(self._random.choice((signal.SIGKILL,) * 3 + (signal.SIGTERM,)))
        await self._last(0, 3)
        async with self._hardware:
            await server.node.stop()  # a power cut may have started it
            await server.node.start()

    async def pause(self, server: Server) -> None:
        server.node.signal(signal.SIGSTOP)
        await self._last(0.3, 4)
        server.node.signal(signal.SIGCONT)

    async def partition(self, server: Server) -> None:
        servers = [other.host for other in self._servers if other is not server]
        everyone = servers + [client.host for client in self._clients]
        peers = self._random.choice((everyone, servers, self._random.sample(everyone, 4),
                                     self._random.sample(servers, 1)))
        async with self._partitioned(server.host, peers):
            await self._last(0.5, 4)

    async def packet_loss(self, server: Server) -> None:
        percent = self._random.choice((5, 5, 20))
        await self._drop_packets(server, f"numgen random mod 100 < {percent}")

    async def large_packets_lost(self, server: Server) -> None:
        await self._drop_packets(server, "meta length > 1500")

    async def dead_disk(self, server: Server) -> None:
        """The disk fails under the running node. It comes back or is replaced by an empty one."""
        is_replaced = self.damaged in (None, server) and self._random.random() < 0.6
        if is_replaced:
            self.damaged = server
        async with self._hardware:
            server.disk.cut()
        await self._sleep(1, self._random.choice((3, 3, 14)))
        async with self._hardware:
            await server.node.stop()
            self._log(f"the disk of {server.name} is {'replaced' if is_replaced else 'back'}")
            await (server.disk.replace() if is_replaced else server.disk.remount())
            server.node.exits.clear()
            await server.node.start()

    async def slow_disk(self, server: Server) -> None:
        async with self._hardware:
            server.disk.slow_down(self._random.choice((3, 10, 30)))
        await self._last(2, 10)
        server.disk.resume()

    async def hung_disk(self, server: Server) -> None:
        """Now and then this lasts longer than the node's disk_timeout."""
        async with self._hardware:
            server.disk.hang()
        await self._last(1, self._random.choice((5, 5, 30)))
        server.disk.resume()

    async def full_disk(self, server: Server) -> None:
        async with self._hardware:
            server.disk.fill("single", leave=self._random.choice((0, 1 << 20, 12 << 20)))
        await self._sleep(1, 4)
        async with self._hardware:
            await server.disk.free("single")
            await self._start_if_down(server)

    async def bit_rot(self, server: Server) -> None:
        await self._damage_files(server, lambda path: damage.flip_bit(path, self._random))

    async def bad_sectors(self, server: Server) -> None:
        def spoil(path: Path) -> str | None:
            offset = self._random.choice(list(stored_sectors(path)) or [0])
            return f"bad sector at {offset}" if server.disk.spoil(path, offset) else None

        await self._damage_files(server, spoil)

    async def clock_jump(self, server: Server) -> None:
        await self._jump_clock(server.host)
        async with self._hardware:
            await self._start_if_down(server)

    # Faults of the cluster

    async def power_cut(self) -> None:
        """All servers lose power at the same moment, while the mounts live on."""
        async with self._hardware:
            for server in self._servers:
                server.node.signal(signal.SIGSTOP)
            for server in self._servers:
                server.disk.cut()
            await asyncio.gather(*(server.node.stop() for server in self._servers))
            await asyncio.gather(*(server.disk.remount() for server in self._servers))
            for server in self._servers:
                await server.node.start()

    async def all_disks_full(self) -> None:
        """There is room for metadata, but for few blocks or none."""
        leave = self._random.choice((RESERVE * 7 // 8, RESERVE + (256 << 10)))
        await self._keep_full(self._servers, leave)

    async def some_disks_full(self) -> None:
        servers = self._random.sample(self._servers, self._layout.m + self._random.randint(0, 2))
        await self._keep_full(servers, self._random.choice((RESERVE * 7 // 8, RESERVE * 3 // 8)))

    async def metadata_full(self) -> None:
        """The shards accept only changes that free space."""
        await self._keep_full(self._servers, RESERVE * 3 // 8)

    async def outage(self) -> None:
        """As many nodes as may fail, or more, are down until uncommitted blocks are orphans."""
        while self._faulty.intersection(self._servers):
            await asyncio.sleep(0.1)
        await self._wait_for_tools()
        servers = self._random.sample(self._servers, len(self._servers))
        servers.sort(key=lambda server: server is not self.damaged)
        n_losable = self._layout.n_losable
        down = servers[:self._random.choice((n_losable, n_losable + 1, self._layout.m + 1))]
        self._log("down: " + " ".join(server.name for server in down))
        async with self._hardware:
            await asyncio.gather(*(server.node.stop() for server in down))
        await self._sleep(2 * ORPHAN_SECONDS, 3 * ORPHAN_SECONDS)
        async with self._hardware:
            await asyncio.gather(*(server.node.start() for server in down))

    async def move_slots(self) -> None:
        """A third of the slots start to move. The moves continue during the next faults."""
        first = self._random.randrange(1, N_SLOTS * 2 // 3)
        await self._admin.insist("shards", "move", f"{first}-{first + N_SLOTS // 3}",
                                 str(self._random.randrange(N_SHARDS)), "--no-wait")

    async def packing(self) -> None:
        """The nodes pack and rewrite files that the programs are still working on."""
        await self._admin.insist("config", "set", "rewrite_after", "1")
        await self._sleep(5, 8)
        await self._admin.insist("config", "set", "rewrite_after", str(REWRITE_SECONDS))

    # Faults of clients

    async def kill_mount(self, client: Client) -> None:
        if self._random.random() < 0.5:  # with more deferred changes
            client.signal_programs(signal.SIGSTOP, SYNCING_WORKLOADS)
            await self._wait_for_tools(client.name)
        with self._crash(client.name):
            client.mount.signal_all(signal.SIGKILL)
            await client.stop_programs(signal.SIGKILL)
            await client.mount.kill()
        await client.mount.start()
        await client.start_programs()

    async def pause_mount(self, client: Client, seconds: float = 0) -> None:
        client.mount.signal_all(signal.SIGSTOP)
        await self._sleep(seconds + 0.3, seconds + 5)
        client.mount.signal_all(signal.SIGCONT)

    async def partition_mount(self, client: Client, seconds: float = 0) -> None:
        servers = [server.host for server in self._servers]
        sizes = (1,) if self._lasting else (1, self._layout.m, len(servers))
        n_peers = len(servers) if seconds else self._random.choice(sizes)
        async with self._partitioned(client.host, self._random.sample(servers, n_peers)):
            await self._last(seconds + 0.5, seconds + 5)

    async def expire_session(self, client: Client) -> None:
        """The mount is unresponsive until it has lost its locks and leases."""
        isolate = self._random.choice((self.pause_mount, self.partition_mount))
        with self._crash(client.name, is_expiry=True):
            await isolate(client, SESSION_SECONDS + 2)

    async def pause_write_back(self, client: Client) -> None:
        """The session expires while the mount has deferred changes, which any fsync would send."""
        client.signal_programs(signal.SIGSTOP, FLUSHING_WORKLOADS)
        await self._wait_for_tools(client.name)
        with self._crash(client.name, is_expiry=True):
            await self.pause_mount(client, SESSION_SECONDS + 2)
        client.signal_programs(signal.SIGCONT, FLUSHING_WORKLOADS)

    async def clock_jump_mount(self, client: Client) -> None:
        await self._jump_clock(client.host)

    async def kill_program(self, client: Client) -> None:
        await client.stop_programs(signal.SIGKILL, tuple(self._random.sample(WORKLOADS, 3)))
        await client.start_programs()

    async def pause_program(self, client: Client) -> None:
        client.signal_programs(signal.SIGSTOP)
        await self._sleep(0.2, 2)
        client.signal_programs(signal.SIGCONT)

    async def signal_programs(self) -> None:
        """All programs get a signal that they catch, many times."""
        for _ in range(100):
            for client in self._clients:
                client.signal_programs(signal.SIGUSR1)
            await self._sleep(0, 0.1)

    # Shared steps

    async def _sleep(self, shortest: float, longest: float) -> None:
        await asyncio.sleep(self._random.uniform(shortest, longest))

    async def _last(self, shortest: float, longest: float) -> None:
        """Wait while a tolerated fault lasts."""
        if self._lasting:
            await self._lasting.wait()
            await self._lasting.wait()
        else:
            await self._sleep(shortest, longest)

    async def _damage_files(self, server: Server, harm: Callable[[Path], str | None]) -> None:
        """Harm three files of any kind, and three times a segment."""
        self.damaged = server
        async with self._hardware:
            server.node.signal(signal.SIGSTOP)
            kinds = damage.files_by_kind(server.node.data)
            paths = [path for kind in sorted(kinds) for path in kinds[kind]]
            segments = [path for path in paths if path.suffix == ".seg"]
            has_joined = kinds.keys() & {"formation", "map", "founded", "meta/raft.db"}
            for path in (self._random.sample(paths, min(3, len(paths)))
                         + self._random.choices(segments, k=3 if segments else 0)):
                if path.name in IDENTITY_FILES:
                    self._intact_identity -= {path.name}
                    if has_joined and not self._intact_identity & kinds.keys():
                        continue
                try:
                    with self._auditor.disks[server].injecting(path):
                        self._log(f"{server.name} {path.name}: {harm(path)}")
                except OSError as error:  # the file is gone, or has a bad sector nearby
                    if error.errno not in (errno.ENOENT, errno.EIO):
                        raise
            server.node.signal(signal.SIGCONT)

    async def _drop_packets(self, server: Server, match: str) -> None:
        """The server's switch port drops such packets, in one direction or in both."""
        peers = [other.host for other in (*self._servers, *self._clients) if other is not server]
        inbound, outbound = {server.host: peers}, {peer: [server.host] for peer in peers}
        direction, senders = self._random.choice(
            (("to", inbound), ("from", outbound), ("to and from", inbound | outbound)))
        self._log(f"dropped {direction} {server.name}: {match}")
        await asyncio.gather(*(host.drop(server.name, senders[host], match) for host in senders))
        await self._last(2, 8)
        await asyncio.gather(*(host.stop_dropping(server.name) for host in senders))

    async def _keep_full(self, servers: list[Server], leave: int) -> None:
        """Also take the space that deletions, a new disk or a power cut set free."""
        await self._wait_for_tools()
        self._log(f"{leave >> 10} KiB left on " + " ".join(server.name for server in servers))
        for _ in range(self._random.randint(6, 12)):
            async with self._hardware:
                for server in servers:
                    server.disk.fill("shortage", leave)
            await asyncio.sleep(0.5)
        async with self._hardware:
            await asyncio.gather(*(server.disk.free("shortage") for server in servers))
            for server in servers:
                await self._start_if_down(server)

    async def _jump_clock(self, host: Host) -> None:
        seconds = choose_step(self._random)
        self._log(f"the clock of {host.address} is off by {seconds} s")
        host.clock.skew(seconds)
        await self._last(1, 3)
        host.clock.skew(0)

    async def _start_if_down(self, server: Server) -> None:
        """A node may refuse to start while its disk is full or its certificate seems invalid."""
        if server.node.has_given_up():
            self._log(f"{server.name} needs a manual start: {server.node.last_log_line()}")
            await server.node.start()

    @contextlib.contextmanager
    def _crash(self, mount: str, is_expiry: bool = False) -> Iterator[None]:
        start = time.monotonic()
        yield
        self.crashes.append(Crash(start, time.monotonic(), mount, is_expiry))

    @contextlib.asynccontextmanager
    async def _partitioned(self, host: Host, peers: list[Host]) -> AsyncIterator[None]:
        """Cut the links between `host` and `peers` in one direction or in both."""
        outbound, inbound = [(host, peers)], [(peer, [host]) for peer in peers]
        links = self._random.choice((outbound, inbound, outbound + inbound))
        self._log("cut " + " ".join(f"{a.number}>{b.number}" for a, to in links for b in to))
        async with self._hardware:
            await asyncio.gather(*(sender.cut(receivers) for sender, receivers in links))
        yield
        async with self._hardware:
            await asyncio.gather(*(sender.restore(receivers) for sender, receivers in links))
