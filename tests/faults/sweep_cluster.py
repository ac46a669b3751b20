"""A small cluster on loopback with known files, for the damage sweep."""
import asyncio
import contextlib
import os
import signal
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random
from typing import Any

from .admin import Admin
from .damage import files_by_kind
from .mount import Mount
from .node import Node
from .process import Failure, run, wait_clear

N_NODES = 6
SCRUB_PERIOD = 1


class SweepCluster:
    """Six nodes with one shard, at the ports above `port`.

    No object is ever deleted, so every block that was once stored must stay.
    """

    def __init__(self, directory: Path, build: Path, port: int, random: Random) -> None:
        self.directory = directory
        self.nodes = [Node(n, directory / f"node{n}", build) for n in range(1, N_NODES + 1)]
        addresses = [f"127.0.0.1:{port + node.number}" for node in self.nodes]
        self.admin = Admin(build, ",".join(addresses))
        self.mount = Mount(directory / "mount", build, f"{self.admin.seeds}:/", "noatime")
        self.first_copies: dict[Path, bytes] = {}  # of all files, from the cluster's early life
        self._build = build
        self._random = random
        self._files: dict[str, bytes] = {}
        self._configure(addresses)

    def separate_metadata(self) -> None:
        """Before start(), give every other node a directory for its metadata and its index."""
        for node in self.nodes[::2]:
            node.data.with_name("ssd").mkdir()
            with node.data.with_name("storaged.conf").open("a") as conf:
                conf.write(f"metadata = {node.data.with_name('ssd')}\n")

    async def start(self) -> None:
        """Create the cluster and write the first files."""
        for node in self.nodes:
            await node.start()
        await run(sys.executable, Path(__file__).parents[1] / "mount/new_cluster.py",
                  self._build / "ctl/gabion", self.directory, seconds=180)
        await self.admin.wait_healthy()
        await self.write_files((100, 5000, 16000, 70000, 1200000))
        for node in self.nodes:
            self.first_copies.update(copy_files(node))
        await self.write_files((3000,) * 30 + (300000,))
        # Any change of the cluster map will do: it makes the first copy of the map an older one.
        status, output = await self.admin.call("node", "weight", "1", "101")
        if status != 0:
            raise Failure(f"gabion node weight: {output}")
        # A clean restart moves the content of the write-ahead logs into the databases.
        await asyncio.gather(*(node.stop(signal.SIGTERM) for node in self.nodes))
        for node in self.nodes:
            await node.start()
        await self.admin.wait_healthy()

    async def stop(self) -> None:
        await self.mount.kill()
        await asyncio.gather(*(node.stop() for node in self.nodes))

    async def write_files(self, sizes: tuple[int, ...], and_verify: bool = False) -> None:
        """Add files of these sizes and replace a small one, durably."""
        files = {f"file{len(self._files) + i}": self._random.randbytes(size)
                 for i, size in enumerate(sizes)}
        files["replaced"] = self._random.randbytes(2000)
        async with self._mounted():
            await asyncio.to_thread(self._write, files)
            self._files.update(files)
            if and_verify:
                await asyncio.to_thread(self._verify)

    async def verify_files(self) -> None:
        """Read all files through a new mount, which has nothing cached."""
        async with self._mounted():
            await asyncio.to_thread(self._verify)

    async def replicas(self) -> tuple[Node, list[Node]]:
        """Return the leader and the followers of the shard."""
        shard: dict[str, Any] = {}

        async def problem() -> str | None:
            nonlocal shard
            try:
                (shard,) = (await self.admin.status())["shards"]
            except Failure as failure:
                return str(failure)
            return None if "leader" in shard else "the shard has no leader"

        await wait_clear(problem, 60)
        leader = self.nodes[shard["leader"] - 1]
        nodes = [self.nodes[replica["node"] - 1] for replica in shard["replicas"]]
        return leader, [node for node in nodes if node is not leader]

    @contextlib.asynccontextmanager
    async def _mounted(self) -> AsyncIterator[None]:
        await self.mount.start()
        try:
            async with asyncio.timeout(180):
                yield
        except OSError as error:
            raise Failure(f"a call on the mount has failed: {error!r} {error.filename}") from None
        await self.mount.unmount()

    def _write(self, files: dict[str, bytes]) -> None:
        for name, content in files.items():
            with (self.mount.path / name).open("wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())

    def _verify(self) -> None:
        if names := set(os.listdir(self.mount.path)) ^ set(self._files):
            raise Failure(f"WRONG NAMES SERVED: {sorted(names)}")
        for name, content in self._files.items():
            if (self.mount.path / name).read_bytes() != content:
                raise Failure(f"WRONG BYTES SERVED in {name}")

    def _configure(self, addresses: list[str]) -> None:
        identities = Path(os.environ["GABION_IDENTITY"]).parent
        cluster = self.directory / "cluster.conf"
        cluster.write_text(
            f"[cluster]\nid = {self._random.getrandbits(63) | 1:016x}\npolicy = ec:4+2\n"
            f"shards = 1\nscrub_period = {SCRUB_PERIOD}\nrewrite_after = 0\n"
            + "".join(f"[node {n}]\naddress = {a}\n" for n, a in enumerate(addresses, 1)))
        for node in self.nodes:
            node.data.mkdir(parents=True)
            node.data.with_name("storaged.conf").write_text(
                f"[node]\nid = {node.number}\ndata = {node.data}\ncluster = {cluster}\n"
                f"identity = {identities}/node-{node.number}.pem\n"
                "metrics = no\nreserve = 16M\n")


def copy_files(node: Node, only_kind: str | None = None) -> dict[Path, bytes]:
    """Return the content of the files in a node's data directory."""
    copies = {}
    for kind, paths in files_by_kind(node.data).items():
        for path in paths if only_kind in (None, kind) else ():
            with contextlib.suppress(FileNotFoundError):
                copies[path] = path.read_bytes()
    return copies
