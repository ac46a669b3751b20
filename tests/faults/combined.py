"""The combined faults: rounds of overlapping faults under load. See docs/fault-testing.md."""
import argparse
import asyncio
import json
import shutil
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any, TypeVar

from . import audit, checker, history
from .admin import Admin
from .disk import MKFS_OPTIONS
from .history import MOUNTS
from .host import Host
from .layout import Layout
from .machines import Client, Server
from .mount import Mount
from .nemesis import CRASHES, N_SHARDS, ROUND, Nemesis, plan_lasting, plan_round
from .process import Failure, run_main, wait_clear
from .redundancy import Auditor
from .snapshots import Snapshots
from .tools import TOOLS
from .workload import AREAS, HANDOVER_WORKLOADS, LOCAL_DIRECTORY

# attr_timeout=0 excludes the documented exception for a machine that stalls during a lookup.
# The first mount creates the directories. The second has the default options.
MOUNT_OPTIONS = (["attr_timeout=0", "timeout=4s", "dir_placement=spread", "cache_size=256M"], [],
                 ["attr_timeout=0", "cache_size=256M"])
# Besides those of the first round, the files of so many rounds are kept and verified again.
ROUNDS_KEPT = 2
DENSE_FAULTS = 125  # in a round with --dense
# A run with fewer faults than a full round has the smaller number of snapshots.
N_SNAPSHOTS, N_SNAPSHOTS_SHORT = 20, 3
# Time limits only detect hangs. They are generous, because the machine may be overloaded.
RECOVERY_SECONDS = 180
# The run continues after a failed check, until so many have failed.
FAILED_CHECKS_MAX = 5

T = TypeVar("T")


class CombinedTest:
    """Runs on the hosts and the configuration that combined_faults.sh has made."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.faults: Counter[str] = Counter()
        self.outcomes: Counter[str] = Counter()
        self._n_violations = 0
        self._n_failed_checks = 0
        self._options = options
        self._layout = Layout(*options.layout)
        self._is_short = options.faults < sum(ROUND.values())
        self._histories = options.work / "histories"
        self._archive: dict[str, audit.Snapshot] = {}
        self._servers = [Server(self._host(n), options.work / f"cluster/node{n}", options.build,
                                options.filesystem) for n in range(1, self._layout.n_servers + 1)]
        self._admin = Admin(options.build, ",".join(s.host.address for s in self._servers))
        self.auditor = Auditor(self._servers, self._layout, self._admin, self._report)
        self._clients = [self._client(index) for index in range(len(MOUNTS))]
        self._root = self._clients[0].mount.path
        self._snapshots = Snapshots(self._admin, self._root, self._on_mount, Random(options.seed))
        self._histories.mkdir()

    async def run(self) -> None:
        start = time.monotonic()
        for server in self._servers:
            await server.disk.replace()
            await server.node.start()
        await self._admin.wait_healthy()
        await asyncio.gather(*(client.mount.start() for client in self._clients))
        await self._snapshots.take(N_SNAPSHOTS_SHORT if self._is_short else N_SNAPSHOTS)
        number = 0
        while (n_left := self._options.faults - self.faults.total()) > 0:
            number += 1
            await self._reshape(number)
            async with self.auditor.watching():
                await self._run_round(f"round{number}", n_left, crashes_first=number % 2 == 1)
            await self.auditor.audit_scrubbed()
            print(f"round {number}: {self.faults.total()} faults, {self.outcomes.total()} "
                  f"operations, {self._n_violations} violations, {time.monotonic() - start:.0f} s",
                  flush=True)
        for name in self._archive:
            await self._verify_archived(name)
        print(f"{self._snapshots.n_taken_in_faults} snapshots were taken during the faults")
        await wait_clear(self._snapshots.usage_problem, RECOVERY_SECONDS, interval=1)
        if self.auditor.n_stripes_max == 0:
            self._report("the auditor has confirmed no claim about any data")
        if self._n_violations or self._n_failed_checks:
            raise Failure(f"{self._n_violations} violations and {self._n_failed_checks} other "
                          "failed checks; see above")

    async def stop(self) -> None:
        for server in self._servers:
            server.disk.resume()
        for client in self._clients:
            client.signal_programs(signal.SIGKILL)
        await asyncio.gather(*(client.mount.kill() for client in self._clients),
                             *(server.node.stop() for server in self._servers))
        await asyncio.gather(*(server.disk.remove() for server in self._servers))

    def keep_logs(self) -> None:
        shutil.copytree(self._histories, self._options.logs, dirs_exist_ok=True)
        for log in [s.node.log for s in self._servers] + [c.mount.log for c in self._clients]:
            if log.exists():
                shutil.copyfile(log, self._options.logs / f"{log.parent.name}.log")

    async def _reshape(self, round_number: int) -> None:
        """Begin work on the snapshots' rows and data that continues during the round."""
        await self._snapshots.change()
        narrower = f"ec:{self._layout.k - 1}+{self._layout.m},zstd"
        await self._snapshots.set_policy(narrower if round_number % 2 == 1 else "default")
        if round_number == 2 and "move_slots" not in self._options.without:
            await self._admin.insist("shards", "grow", str(N_SHARDS + 2), "--no-wait")

    async def _run_round(self, name: str, n_faults: int, crashes_first: bool) -> None:
        random = Random(f"{self._options.seed} {name}")
        kinds = [kind for kind in ROUND if kind not in self._options.without]
        lasting = plan_lasting(kinds, n_faults - min(n_faults, len(kinds)),
                               self._layout.n_losable, random)
        lasting = [] if self._options.dense else lasting
        plan = plan_round(kinds, n_faults - sum(map(len, lasting)), crashes_first, random)
        later_kinds = [kind for kind in kinds if not (crashes_first and kind in CRASHES)]
        while self._options.dense and (n_left := min(n_faults, DENSE_FAULTS) - len(plan)) > 0:
            plan += plan_round(later_kinds or kinds, n_left, False, random)
        histories = self._histories / name
        (histories / LOCAL_DIRECTORY / "tools").mkdir(parents=True)
        nemesis = Nemesis(self.auditor, self._clients, self._admin, random, self._log, histories)
        self._log(name)
        await self._on_mount(audit.prepare, self._root / name)
        await asyncio.gather(*(client.begin_round(name, histories) for client in self._clients))
        await wait_clear(lambda: _idle_workloads(histories), RECOVERY_SECONDS)
        for group in lasting:
            if problem := await nemesis.run_lasting(group, is_patient=self._is_short):
                self._report(f"{name}: {problem}")
            self.faults.update(group)
            await self._admin.wait_healthy(RECOVERY_SECONDS)
        async with self._snapshots.churn():
            await nemesis.run(plan, self._options.interval)
        self.faults.update(plan)
        self._log("recovery")
        await asyncio.gather(*(self._recover(client) for client in self._clients))
        self._check_nodes()
        await self._snapshots.end_churn()
        self._log("audit")
        await self._check_history(name, nemesis.crashes)
        self._log("repair")
        try:
            await self._wait_repaired()
        except Failure as failure:
            self._check_nodes()
            self._report(f"{name}: {failure}")
        if problem := await self._snapshots.problem():
            self._report(f"{name}: {problem}")
        await self._trim_archive()

    async def _recover(self, client: Client) -> None:
        """The mount must work again. Then it is replaced by one that has nothing cached."""
        probe = client.mount.path / f"probe-{client.name}"
        try:
            await wait_clear(lambda: self._on_mount(audit.probe, probe), RECOVERY_SECONDS)
        except Failure:
            await client.mount.log_state()
            raise
        await client.stop_programs(signal.SIGTERM)
        await client.mount.unmount()
        await client.mount.start()

    def _check_nodes(self) -> None:
        for node in (server.node for server in self._servers):
            if node.has_given_up():
                raise Failure(f"{node.name} stays down: {node.last_log_line()}")
            if crashes := [signal.Signals(-status).name for status in node.exits if status < 0]:
                node.exits.clear()
                self._report(f"{node.name} has crashed: {crashes}")

    def _report(self, problem: str) -> None:
        """Record a failed check after which the run can continue."""
        print(f"FAIL: {problem}", flush=True)
        self._log(f"FAIL: {problem}")
        self._n_failed_checks += 1
        if self._n_failed_checks >= FAILED_CHECKS_MAX:
            raise Failure(f"{self._n_failed_checks} checks have failed")

    async def _check_history(self, name: str, crashes: list[history.Crash]) -> None:
        histories = self._histories / name
        ops = history.load(histories.glob("*.jsonl"))
        self.outcomes.update(map(_outcome, ops))
        await wait_clear(lambda: self._on_mount(audit.listing_problem, self._root / name),
                         RECOVERY_SECONDS)
        found = await self._on_mount(audit.snapshot, self._root / name)
        everywhere = found | audit.local_snapshot(histories / LOCAL_DIRECTORY)
        shutil.rmtree(histories / LOCAL_DIRECTORY)
        (histories / "audit.json").write_text(json.dumps(everywhere))
        (histories / "crashes.json").write_text(json.dumps([vars(crash) for crash in crashes]))
        if problems := checker.check(ops + audit.final_reads(everywhere, ops), crashes):
            (histories / "violations").write_text("\n".join(problems))
            first_by_file = {problem.partition(":")[0]: problem for problem in reversed(problems)}
            self._n_violations += len(problems)
            for problem in sorted(first_by_file.values()):
                print(f"FAIL: {name}/{problem}", flush=True)
        self._archive[name] = found

    async def _wait_repaired(self) -> None:
        """All damage must be gone before the next round may damage another server."""
        async def problem() -> str | None:
            self._check_nodes()
            if unhealthy := await self._admin.health_problem():
                return unhealthy
            status, output = await self._admin.call("scrub", "--now", seconds=RECOVERY_SECONDS)
            if status != 0:
                return f"gabion scrub: {output}"
            return await self._admin.fsck_problem() or await self._admin.health_problem()

        await self._admin.insist("shards", "wait", seconds=RECOVERY_SECONDS)
        await wait_clear(problem, RECOVERY_SECONDS, interval=0.5)

    async def _trim_archive(self) -> None:
        for name in list(self._archive)[1:-ROUNDS_KEPT]:
            await self._verify_archived(name)
            await self._on_mount(shutil.rmtree, self._root / name)
            del self._archive[name]

    async def _verify_archived(self, name: str) -> None:
        before, now = self._archive[name], await self._on_mount(audit.snapshot, self._root / name)
        if changed := [file for file in before | now if before.get(file) != now.get(file)]:
            self._report(f"files of {name} have changed in later rounds: {changed}")

    async def _on_mount(self, function: Callable[..., T], *arguments: Any) -> T:
        try:
            return await asyncio.wait_for(asyncio.to_thread(function, *arguments), RECOVERY_SECONDS)
        except OSError as error:  # includes TimeoutError
            raise Failure(f"{function.__name__} {arguments[0]}: {error!r}") from None

    def _log(self, text: str) -> None:
        wall_clock = time.strftime("%T", time.gmtime()) + f"{time.time() % 1:.3f}"[1:]
        with (self._histories / "faults.log").open("a") as log:
            print(f"{wall_clock} {time.monotonic():.3f} {text}", file=log)

    def _host(self, number: int) -> Host:
        return Host(number, self._options.namespaces, self._options.build, self._options.work)

    def _client(self, index: int) -> Client:
        host, work = self._host(101 + index), self._options.work
        options = ["nosharecache", *MOUNT_OPTIONS[index]]
        options += ["log_level=debug"] if self._options.debug else []
        mount = Mount(work / MOUNTS[index], self._options.build, f"{self._admin.seeds}:/",
                      ",".join(options), host.prefix)
        return Client(host, mount, self._options.seed)


def _outcome(op: history.Op) -> str:
    area = "mapped" if op.mapped else op.area
    return f"{op.kind if area == 'tools' else area} {'ok' if op.ok else op.error or 'killed'}"


async def _idle_workloads(histories: Path) -> str | None:
    """Faults begin only when each workload has data that they could harm."""
    ops = history.load(histories.glob("*.jsonl"))
    active = {op.area for op in ops if op.ok and op.kind != "read"
              and (op.synced or op.area in HANDOVER_WORKLOADS)}
    stocked = {op.mount for op in ops if op.kind in TOOLS}
    idle = (set(AREAS) - active) | (set(MOUNTS) - stocked)
    return f"no durable data of {sorted(idle)}" if idle else None


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--work", type=Path, required=True)
    parser.add_argument("--logs", type=Path, required=True, help="for the logs of a failure")
    parser.add_argument("--namespaces", required=True, help="their path without the host number")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--layout", type=int, nargs=3, required=True,
                        metavar=("K", "M", "REPLICAS"), help="as in cluster.conf")
    parser.add_argument("--without", action="append", default=[], choices=ROUND,
                        help="leave out this kind of fault")
    parser.add_argument("--only", action="append", choices=ROUND, help="leave out the other kinds")
    parser.add_argument("--filesystem", default="ext4", choices=MKFS_OPTIONS)
    parser.add_argument("--interval", type=float, default=3,
                        help="the longest time between two faults, in seconds")
    parser.add_argument("--dense", action="store_true",
                        help="longer rounds, of overlapping faults only")
    parser.add_argument("--debug", action="store_true", help="mounts log at level debug")
    parser.add_argument("faults", type=int, nargs="?", default=len(ROUND) + 1)
    options = parser.parse_args()
    options.without += [kind for kind in ROUND if options.only and kind not in options.only]
    return options


def _print_counts(title: str, counts: Counter[str]) -> None:
    print(f"{counts.total()} {title}:", ", ".join(f"{k} {n}" for k, n in sorted(counts.items())))


def _print_failures(group: BaseExceptionGroup) -> None:
    for failure in group.exceptions:
        if isinstance(failure, BaseExceptionGroup):
            _print_failures(failure)
        else:
            print(f"FAIL: {failure}")


async def main() -> int:
    options = _parse_arguments()
    test = CombinedTest(options)
    has_passed = False
    try:
        await test.run()
        has_passed = True
    except* Failure as failures:
        _print_failures(failures)
    finally:
        if not has_passed:
            test.keep_logs()
            print(f"logs and histories: {options.logs}")
        _print_counts("faults", test.faults)
        _print_counts("operations", test.outcomes)
        _print_counts(f"claims confirmed for up to {test.auditor.n_stripes_max} stripes",
                      test.auditor.confirmed)
        await test.stop()
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(run_main(main()))
