"""Measure what databases and virtual machines do, on six nodes with TLS.

Gabion takes turns in each row with tests/bench/limit.c, the least that FUSE, TLS and a quorum of
syncs cost. The exit status is 1 if the ratio of their median rates is below a row's floor. The
floors apply to the default size and time.
"""
import argparse
import contextlib
import json
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from benchmark.limit import Limit
from benchmark.options import add_common_options
from benchmark.report import Results, markdown, rounded
from benchmark.systems import GabionTls, cpu_seconds, drop_kernel_caches, run
from benchmark.turns import BASELINE_PORT, groups
from benchmark.workloads import MIB, Row

SETTLING_SECONDS = 10  # for the background work of a new cluster
DIRECT = "--direct=1 --ioengine=libaio --iodepth=32"
TIMED = "--runtime={seconds} --time_based"


@dataclass(frozen=True)
class Pattern:
    file: str  # "big" is always there, "image" is a fragmented copy, and fio creates any other
    options: str  # of fio
    floor: float = 0
    share: float = 1  # of --size


PATTERNS = {
    "read_1m": Pattern("big", "--rw=read --bs=1M"),
    "random_4k": Pattern("big", f"--rw=randread --bs=4k {TIMED}", floor=0.7),
    "random_4k_16_threads":
        Pattern("big", f"--rw=randread --bs=4k --numjobs=16 {TIMED}", floor=0.6),
    "random_4k_direct_depth_32":
        Pattern("big", f"--rw=randread --bs=4k {DIRECT} {TIMED}", floor=0.75),
    "synced_8k":
        Pattern("table", f"--rw=randwrite --bs=8k --fdatasync=1 {TIMED}", floor=0.4, share=1 / 16),
    "synced_64k":
        Pattern("log", "--rw=write --bs=64k --fdatasync=1 --runtime={seconds}", floor=0.35),
    "write_4k": Pattern("plain", "--rw=write --bs=4k", share=1 / 8),
    "read_1m_after_random_writes": Pattern("image", "--rw=read --bs=1M", floor=0.6),
}


class Comparison:
    def __init__(self, arguments: argparse.Namespace, state: Path) -> None:
        self.size = arguments.size * MIB
        self.seconds = arguments.seconds
        self.source = state / "big"
        self.clusters = [GabionTls("Gabion", state / "gabion")]
        if arguments.baseline:
            self.clusters.append(
                GabionTls("baseline", state / "baseline", arguments.baseline, BASELINE_PORT))
        self.systems: list[GabionTls | Limit] = [
            *self.clusters, Limit("limit", state / "limit", self.source)]
        self.rates = Results([system.name for system in self.systems])
        self.cpu_times = Results(self.rates.systems)

    def start(self, stack: contextlib.ExitStack) -> None:
        run("dd", "if=/dev/urandom", f"of={self.source}", "bs=1M", f"count={self.size // MIB}",
            "conv=fsync", "status=none")
        for system in self.systems:
            stack.enter_context(system.running())
        for cluster in self.clusters:
            run("cp", self.source, cluster.mountpoint / "big")
            run("sync", cluster.mountpoint / "big")
        time.sleep(SETTLING_SECONDS)

    def prepare_file(self, system: GabionTls | Limit, name: str) -> Path:
        if isinstance(system, Limit):
            return system.mountpoint / "big"
        path = system.mountpoint / name
        if name == "image":  # 51,200 writes for each GiB
            run("cp", self.source, path)
            run("fio", "--name=scatter", f"--filename={path}", "--rw=randwrite", "--bs=4k",
                f"--size={self.size}", f"--io_size={self.size * 200 // 1024}", *DIRECT.split(),
                "--end_fsync=1")
        system.unmount()
        system.mount()
        return path

    def measure(self, system: GabionTls | Limit, name: str) -> None:
        pattern = PATTERNS[name]
        path = self.prepare_file(system, pattern.file)
        pids = system.pids()
        drop_kernel_caches()
        cpu_start = cpu_seconds(pids)
        output = run("fio", "--name=row", f"--filename={path}", "--output-format=json",
                     "--group_reporting", "--fallocate=none", "--randrepeat=0",
                     f"--size={int(self.size * pattern.share)}",
                     *pattern.options.format(seconds=self.seconds).split())
        cpu_us = (cpu_seconds(pids) - cpu_start) * 1e6
        job = json.loads(output)["jobs"][0]
        rate, n_calls = (job["read"][key] + job["write"][key] for key in ("iops", "total_ios"))
        print(f"{system.name}: {name}: {rounded(rate)} calls/s", file=sys.stderr)
        self.rates.add(system.name, Row(name, "calls/s", rate))
        self.cpu_times.add(system.name, Row(name, "CPU µs/call", cpu_us / n_calls))

    def run_round(self, names: list[str], number: int) -> None:
        systems = {system.name: system for system in self.systems}
        for name in names:
            for group in groups(list(systems), number):
                for system in group:
                    self.measure(systems[system], name)
        for cluster in self.clusters:
            for file in {PATTERNS[name].file for name in names} - {"big"}:
                (cluster.mountpoint / file).unlink()

    def ratio(self, name: str, system: str) -> float:
        return self.rates.median(name, system) / self.rates.median(name, "limit")

    def ratio_table(self) -> str:
        systems = [cluster.name for cluster in self.clusters]
        return markdown([*systems, "floor"], [
            [name, "of the limit", *(f"{self.ratio(name, system):.2f}" for system in systems),
             str(PATTERNS[name].floor or "–")] for name in self.rates.units])


def main(words: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench latency", description=__doc__)
    add_common_options(parser, list(PATTERNS), size_mib=1024, seconds=4)
    arguments = parser.parse_args(words)
    run("ip", "link", "set", "lo", "up")
    with (tempfile.TemporaryDirectory(prefix="gabion-bench.", dir=arguments.dir) as state,
          contextlib.ExitStack() as stack):
        comparison = Comparison(arguments, Path(state).resolve())
        comparison.start(stack)
        for number in range(arguments.rounds):
            comparison.run_round(arguments.only, number)
    print(comparison.rates.table(), comparison.cpu_times.table(), comparison.ratio_table(),
          sep="\n\n")
    slow = [name for name in arguments.only
            if comparison.ratio(name, "Gabion") < PATTERNS[name].floor]
    if slow:
        sys.exit(f"bench: below the floor: {', '.join(slow)}")
