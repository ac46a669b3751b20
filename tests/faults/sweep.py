"""The damage sweep: every kind of file x damage x role x state. See docs/fault-testing.md."""
import argparse
import asyncio
import contextlib
import itertools
import shutil
import sys
import time
from collections.abc import AsyncIterator
from fnmatch import fnmatchcase
from pathlib import Path
from random import Random

from .damage import files_by_kind
from .disk import MKFS_OPTIONS, Disk
from .process import Failure, run_main
from .sweep_case import DAMAGES, ROLES, STATES, Case, Trial
from .sweep_cluster import SweepCluster
from .sweep_sector import SectorTrial, sector_cases

# A cluster is replaced after so many cases, since every case adds files that all later ones read.
CASES_PER_CLUSTER = 25
SECTORS_PER_CLUSTER = 100
SETUP_FAILURES_MAX = 3
DISK_SIZE = 4 << 30  # for all clusters


class Sweep:
    """Distributes the cases over several clusters that run side by side."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.passed: list[Case] = []
        self.skipped: list[Case] = []
        self.failures: list[str] = []
        self.setup_failures: list[str] = []
        self._options = options
        self._pending: list[Case] | None = None
        self._n_cases = 0
        self._serial = itertools.count(1)

    async def work(self, job: int) -> None:
        """Run cases until none is left, on a new cluster after each failure."""
        while self._pending != []:
            serial = next(self._serial)
            cluster = SweepCluster(self._options.work / f"cluster{serial}", self._options.build,
                                   7700 + 10 * job, Random(f"{self._options.seed} {serial}"))
            try:
                if not await self._start(cluster):
                    continue
                if self._pending is None:
                    self._pending = await self._plan(cluster)
                for _ in range(SECTORS_PER_CLUSTER if self._options.sectors else CASES_PER_CLUSTER):
                    if not self._pending or not await self._try(self._pending.pop(), cluster):
                        break
            finally:
                await cluster.stop()
            shutil.rmtree(cluster.directory)

    async def _start(self, cluster: SweepCluster) -> bool:
        """Start a cluster. A failure is reported, and ends the sweep only if it repeats."""
        if self._options.sectors:
            cluster.separate_metadata()
        try:
            await cluster.start()
        except Failure as failure:
            self._keep_logs(cluster.directory.name, cluster)
            self.setup_failures.append(f"cannot start {cluster.directory.name}: {failure}")
            if len(self.setup_failures) >= SETUP_FAILURES_MAX:
                raise
            return False
        return True

    async def _plan(self, cluster: SweepCluster) -> list[Case]:
        await cluster.write_files((20000,))
        if self._pending is not None:
            return self._pending
        kinds = sorted({kind for node in cluster.nodes for kind in files_by_kind(node.data)})
        print("kinds of file:", *kinds, flush=True)
        if self._options.sectors:
            cases = sector_cases(kinds, self._options.sectors, Random(self._options.seed))
        else:
            cases = [Case(*words) for words in itertools.product(kinds, DAMAGES, ROLES, STATES)]
        cases = [case for case in cases if _is_selected(case, self._options.cases or ["*"])]
        if not cases:
            raise Failure("no case matches")
        Random(self._options.seed).shuffle(cases)
        cases = cases[:self._options.sample]
        self._n_cases = len(cases)
        return cases

    async def _try(self, case: Case, cluster: SweepCluster) -> bool:
        random = Random(f"{self._options.seed} {case}")
        trial: Trial | SectorTrial = (SectorTrial(case, cluster, self._options.disk, random)
                                      if self._options.sectors else Trial(case, cluster, random))
        start = time.monotonic()
        try:
            is_applicable = await trial.run()
        except Failure as failure:
            self.failures.append(f"{case}: {trial.description}: {failure}")
            self._keep_logs(str(case), cluster)
            self._report("FAILED", start, self.failures[-1].splitlines()[0])
            return False
        if is_applicable:
            self.passed.append(case)
            self._report("ok", start, f"{case}: {trial.description}")
        else:
            self.skipped.append(case)
            self._report("n/a", start, f"{case}: the file is absent, empty or unchanged")
        return True

    def _report(self, verdict: str, start: float, text: str) -> None:
        n_done = len(self.passed) + len(self.skipped) + len(self.failures)
        print(f"{n_done}/{self._n_cases} {verdict} {time.monotonic() - start:.1f}s {text}",
              flush=True)

    def _keep_logs(self, name: str, cluster: SweepCluster) -> None:
        directory = self._options.logs / name.replace("/", "_")
        directory.mkdir(parents=True, exist_ok=True)
        for log in cluster.directory.glob("*/log"):
            shutil.copyfile(log, directory / f"{log.parent.name}.log")


def _is_selected(case: Case, patterns: list[str]) -> bool:
    """A pattern is KIND[:DAMAGE[:ROLE[:STATE]]]; each part may contain shell wildcards."""
    return any(all(map(fnmatchcase, str(case).split(":"), pattern.split(":")))
               for pattern in patterns)


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--work", type=Path, required=True, help="an empty directory")
    parser.add_argument("--logs", type=Path, required=True, help="for the logs of failed cases")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--jobs", type=int, default=4, help="clusters that run side by side")
    parser.add_argument("--sample", type=int, help="run only so many cases, chosen by the seed")
    parser.add_argument("--filesystem", choices=MKFS_OPTIONS, help="instead of that of --work")
    parser.add_argument("--sectors", type=int, help="sweep bad sectors, with so many random ones")
    parser.add_argument("cases", nargs="*", metavar="KIND[:DAMAGE[:ROLE[:STATE]]]")
    return parser.parse_intermixed_args()


@contextlib.asynccontextmanager
async def _own_filesystem(options: argparse.Namespace) -> AsyncIterator[None]:
    """With --filesystem or --sectors, move `options.work` to the new `options.disk`."""
    async with contextlib.AsyncExitStack() as stack:
        if options.filesystem or options.sectors:
            disk = Disk(options.work, options.build, options.filesystem or "ext4", DISK_SIZE)
            stack.push_async_callback(disk.remove)
            await disk.replace()
            options.work, options.disk = disk.path, disk
        yield


async def main() -> int:
    options = _parse_arguments()
    sweep = Sweep(options)
    start = time.monotonic()
    try:
        async with _own_filesystem(options), asyncio.TaskGroup() as jobs:
            for job in range(options.jobs):
                jobs.create_task(sweep.work(job))
    except* Failure as failures:
        sweep.failures.extend(f"cannot continue: {failure}" for failure in failures.exceptions)
    finally:
        sweep.failures += sweep.setup_failures
        for failure in sorted(sweep.failures):
            print(f"FAIL: {failure}")
        print(f"{len(sweep.passed)} cases passed, {len(sweep.failures)} failed, "
              f"{len(sweep.skipped)} not applicable; seed {options.seed}, "
              f"{time.monotonic() - start:.0f} s")
    if sweep.failures:
        print(f"logs of the failed cases: {options.logs}")
    return 1 if sweep.failures or not sweep.passed else 0


if __name__ == "__main__":
    sys.exit(run_main(main()))
