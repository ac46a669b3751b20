"""Power cuts while mv and rsync move files into a mount. See docs/fault-testing.md."""
import argparse
import asyncio
import re
import shutil
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any, TypeVar

from .admin import Admin
from .disk import MKFS_OPTIONS, Disk
from .imports import HUGE_SIZE, Import, choose_versions
from .mount import Mount
from .node import Node
from .process import Failure, run, run_main, signal_group, spawn, wait_clear, wait_exit

KINDS = ("nodes", "everything")
DISK_SIZE = 3 << 30
# Each series of cuts has its own directory, and ends with a check of the whole cluster.
CUTS_PER_SERIES = 10
HUGE_PERCENT = 3  # of the runs of a tool
# A mount commits within a second, so a later cut would find nothing in flight.
DELAYS_MAX = (0.02, 0.1, 0.3, 1.2)
# Time limits only detect hangs.
RECOVERY_SECONDS = 180

T = TypeVar("T")
Child = asyncio.subprocess.Process


class PowerCutTest:
    """Runs the cluster that power_cuts.sh has configured, with all nodes on one emulated disk."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.counts: Counter[str] = Counter()
        self._options = options
        self._random = Random(options.seed)
        cluster = options.work / "cluster"
        seeds = re.findall(r"^address = (.*)", (cluster / "cluster.conf").read_text(), re.M)
        self._nodes = [Node(n, cluster / f"node{n}", options.build)
                       for n in range(1, len(seeds) + 1)]
        self._admin = Admin(options.build, ",".join(seeds))
        self._disk = Disk(options.work, options.build, options.filesystem, DISK_SIZE)
        self._mount = Mount(options.work / "mount", options.build, f"{self._admin.seeds}:/",
                            "defaults")
        self._tools_log = options.work / "tools.log"
        self._tools: list[Child] = []
        self._documents: dict[str, bytes] = {}  # whole and durable files that rsync may replace

    async def run(self) -> None:
        start = time.monotonic()
        await self._start_cluster()
        for first in range(0, self._options.cuts, CUTS_PER_SERIES):
            end = min(first + CUTS_PER_SERIES, self._options.cuts)
            directory = self._mount.path / f"series{first}"
            await self._begin_series(directory)
            for number in range(first, end):
                await self._run_round(number, directory)
            await self._check_cluster()
            await self._on_mount(shutil.rmtree, directory)
            print(f"{end} cuts, {time.monotonic() - start:.0f} s", flush=True)
        self.counts["sectors lost"] = self._disk.count_lost_sectors()

    async def stop(self) -> None:
        await self._kill_client()
        await asyncio.gather(*(node.stop() for node in self._nodes))
        await self._disk.remove()

    def keep_logs(self) -> None:
        self._options.logs.mkdir(parents=True, exist_ok=True)
        logs = {f"{node.name}.log": node.log for node in self._nodes}
        logs |= {"mount.log": self._mount.log, "tools.log": self._tools_log}
        for name, log in logs.items():
            if log.exists():
                shutil.copyfile(log, self._options.logs / name)

    async def _start_cluster(self) -> None:
        await self._disk.replace()
        self._disk.delay_flushes()
        for node in self._nodes:
            (self._disk.path / "data" / node.name).mkdir()
            node.data.rmdir()
            node.data.symlink_to(self._disk.path / "data" / node.name)
            await node.start()
        await self._admin.wait_healthy()
        await self._mount.start()

    async def _begin_series(self, directory: Path) -> None:
        """Store the first versions of the documents, durably."""
        self._documents = {f"first-{index}": version
                           for index, version in enumerate(choose_versions(self._random))}
        documents = directory / "documents"
        await self._on_mount(documents.mkdir, 0o755, True)
        for name, version in self._documents.items():
            await self._on_mount((documents / name).write_bytes, version)
        await run("sync", documents, *(documents / name for name in self._documents))

    async def _run_round(self, number: int, directory: Path) -> None:
        kind = self._options.only or KINDS[number % len(KINDS)]
        imports = await self._prepare(number, directory)
        self._tools = [await spawn(*each.command(), log=self._tools_log) for each in imports]
        await self._await_moment(imports)
        self.counts[f"cuts of {kind}"] += 1
        self.counts["cuts while a tool ran"] += any(t.returncode is None for t in self._tools)
        await self._cut(kind)
        accepted = await self._await_tools(imports) if kind == "nodes" else [set(), set()]
        await self._mount.start()
        problems = []
        for each, names in zip(imports, accepted):
            found, whole = await self._on_mount(each.check, names)
            problems += found
            n_new = sum(whole.get(name) == version for name, version in each.new.items())
            self.counts["files that arrived"] += n_new
            self.counts["files that did not"] += len(each.new) - n_new
            shutil.rmtree(each.source)
            if each.tool == "rsync":
                self._documents = whole
        if problems:
            raise Failure(f"after cut {number + 1}, of {kind}:\n" + "\n".join(problems))
        await self._on_mount(self._remove_partial, directory / "documents")
        await run("sync", directory / "documents")

    async def _prepare(self, number: int, directory: Path) -> list[Import]:
        work = self._options.work
        mv = Import("mv", work / "to-move", directory / f"moved{number}", {})
        rsync = Import("rsync", work / "to-sync", directory / "documents", self._documents)
        replaced = self._random.sample(sorted(rsync.old), len(rsync.old))
        for each in (mv, rsync):
            each.source.mkdir()
            versions = choose_versions(self._random)
            if self._random.randrange(100) < HUGE_PERCENT:
                versions.append(self._random.randbytes(HUGE_SIZE))
                self.counts["huge files"] += 1
            self._random.shuffle(versions)
            for index, version in enumerate(versions):
                replaces = each is rsync and replaced and self._random.random() < 0.85
                each.add(replaced.pop() if replaces else f"{number}-{index}", version)
        await self._on_mount(mv.target.mkdir)
        return [mv, rsync]

    async def _await_moment(self, imports: list[Import]) -> None:
        """The moment depends on the tools' progress, so that it suits a machine of any speed."""
        n_left = self._random.randrange(sum(len(each.new) for each in imports))

        async def problem() -> str | None:
            is_due = (sum(len(each.remaining()) for each in imports) <= n_left
                      or all(tool.returncode is not None for tool in self._tools))
            return None if is_due else "the tools make no progress"

        await wait_clear(problem, RECOVERY_SECONDS, interval=0.005)
        await asyncio.sleep(self._random.uniform(0, self._random.choice(DELAYS_MAX)))

    async def _cut(self, kind: str) -> None:
        """Processes are stopped first, so that none can react to the failure of another."""
        self._check_nodes()
        if kind == "everything":
            self._mount.signal_all(signal.SIGSTOP)
        for node in self._nodes:
            node.signal(signal.SIGSTOP)
        self._disk.cut()
        await asyncio.gather(*(node.stop() for node in self._nodes))
        if kind == "everything":
            await self._kill_client()
        await self._disk.remount()
        for node in self._nodes:
            await node.start()

    async def _kill_client(self) -> None:
        for tool in self._tools:
            signal_group(tool, signal.SIGKILL)
        self._mount.signal_all(signal.SIGKILL)
        await self._mount.kill()
        for tool in self._tools:
            await wait_exit(tool, RECOVERY_SECONDS, "a killed tool")

    async def _await_tools(self, imports: list[Import]) -> list[set[str]]:
        """Let the tools end, and unmount. Return the files whose sources each tool has removed."""
        for each, tool in zip(imports, self._tools):
            status = await wait_exit(tool, RECOVERY_SECONDS, each.tool)
            if status == 0 and each.remaining():
                raise Failure(f"{each.tool} has succeeded, but left {sorted(each.remaining())}")
            self.counts["failed tools"] += status != 0
        await wait_clear(self._find_absent, RECOVERY_SECONDS)
        await self._mount.unmount()
        return [set(each.new) - each.remaining() for each in imports]

    async def _find_absent(self) -> str | None:
        """An unmount gives up after the mount's timeout, and a busy machine may start later."""
        try:
            status = await self._admin.status()
        except Failure as failure:
            return str(failure)
        is_back = (all(node["state"] == "up" for node in status["nodes"])
                   and all("leader" in shard for shard in status["shards"]))
        return None if is_back else "the nodes have not returned"

    def _remove_partial(self, documents: Path) -> None:
        for path in documents.iterdir():
            if path.name not in self._documents:
                path.unlink()

    def _check_nodes(self) -> None:
        for node in self._nodes:
            if node.exits:
                raise Failure(f"{node.name} has exited with {node.exits}: {node.last_log_line()}")

    async def _check_cluster(self) -> None:
        """Stripes may lack a block for a while, but no object may ever count as lost."""
        async def problem() -> str | None:
            self._check_nodes()
            if n_lost := (await self._admin.status())["repair"]["lost"]:
                raise Failure(f"gabion status reports {n_lost} lost objects")
            return await self._admin.health_problem() or await self._admin.fsck_problem()

        await wait_clear(problem, RECOVERY_SECONDS)

    async def _on_mount(self, function: Callable[..., T], *arguments: Any) -> T:
        try:
            return await asyncio.wait_for(asyncio.to_thread(function, *arguments), RECOVERY_SECONDS)
        except OSError as error:  # includes TimeoutError
            raise Failure(f"{function.__name__}: {error!r} {error.filename}") from None


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--work", type=Path, required=True)
    parser.add_argument("--logs", type=Path, required=True, help="for the logs of a failure")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--only", choices=KINDS, help="what loses power; by default each in turn")
    parser.add_argument("--filesystem", default="ext4", choices=MKFS_OPTIONS)
    parser.add_argument("cuts", type=int)
    return parser.parse_args()


async def main() -> int:
    options = _parse_arguments()
    test = PowerCutTest(options)
    try:
        await test.run()
    except Failure as failure:
        test.keep_logs()
        print(f"FAIL: {failure}\nlogs: {options.logs}")
        return 1
    finally:
        print(", ".join(f"{name}: {n}" for name, n in sorted(test.counts.items())))
        await test.stop()
    return 0


if __name__ == "__main__":
    sys.exit(run_main(main()))
