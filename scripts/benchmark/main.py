"""Measure Gabion, without and with TLS, beside GlusterFS, CephFS and libfuse's passthrough_ll.

The systems take turns in each round, each time with a new, empty filesystem.
'scripts/bench copies' runs only rsync and cp on real trees, with TLS, beside passthrough_ll.
'scripts/bench streams' runs one large file with TLS: beside the nodes, apart, and on hard disks.
'scripts/bench disks' measures Gabion alone on emulated hard disks, with workloads of its own.
'scripts/bench wide' compares 8+4 with 4+2, on twelve nodes.
'scripts/bench latency' compares small operations with the least that FUSE and TLS cost.
'scripts/bench links' measures faulty networks instead: see tests/bench/links.sh.
'scripts/bench full' counts the cost of overwrites in a nearly full cluster: tests/bench/full.sh.
"""
import argparse
import contextlib
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from benchmark import latency
from benchmark.applications import APPLICATIONS
from benchmark.ceph import Ceph
from benchmark.copies import COPIES
from benchmark.disks import DISK_WORKLOADS, HardDisks
from benchmark.options import add_common_options, positive
from benchmark.report import Results, baseline_of
from benchmark.systems import (TOP, Gabion, GabionApart, GabionInotify, GabionTls, GabionWatch,
                               Gluster, Passthrough, System, admit_users, run)
from benchmark.turns import BASELINE_PORT, groups, take_turns
from benchmark.wide import WIDE_LAYOUTS, TwelveNodes
from benchmark.workloads import WORKLOADS, Job, Row

PEERS: dict[str, Callable[[str, Path], System]] = {
    "Gabion-TLS": GabionTls, "GlusterFS": Gluster, "CephFS": Ceph, "passthrough_ll": Passthrough,
    "Gabion-apart": GabionApart, "Gabion-watch": GabionWatch, "Gabion-inotify": GabionInotify}
PEER_WORKLOADS = WORKLOADS | COPIES | APPLICATIONS


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench", description=__doc__)
    add = parser.add_argument
    on_disks = "disks" in sys.argv[1:2]
    is_wide = "wide" in sys.argv[1:2]
    is_copies = "copies" in sys.argv[1:2]
    is_streams = "streams" in sys.argv[1:2]
    workloads = list(DISK_WORKLOADS) if on_disks else list(PEER_WORKLOADS)
    peers = [] if on_disks or is_wide else list(PEERS)
    parser.set_defaults(on_disks=on_disks, is_wide=is_wide, is_streams=is_streams,
                        first="Gabion-TLS" if is_copies or is_streams else "Gabion")
    add_common_options(parser, workloads, size_mib=512, seconds=10)
    add("--peers", nargs="*", choices=peers, default=peers[:-3],
        help="systems to compare with; default: all but the last three")
    add("--files", type=positive, default=1000,
        help="files or operations in a row; default: %(default)s")
    add("--scale", type=positive, default=1,
        help=f"a factor for the trees {', '.join(COPIES)}; default: %(default)s")
    add("--user", type=positive, default=0, metavar="UID",
        help="run Gabion's nodes and mounts as this user; default: root")
    add("--chart", type=Path, metavar="FILE.svg", help="also draw a chart")
    if is_wide:
        parser.set_defaults(only=["large"])
    if is_copies:
        parser.set_defaults(only=list(COPIES), peers=["passthrough_ll"])
    if is_streams:
        parser.set_defaults(only=["large"], peers=["Gabion-apart"])
    has_command = on_disks or is_wide or is_copies or is_streams
    arguments = parser.parse_args(sys.argv[2 if has_command else 1:])
    if is_wide and arguments.baseline:
        parser.error("wide takes no --baseline: its baseline is 4+2")
    if arguments.user and (on_disks or is_wide or is_streams):
        parser.error("disks, streams and wide take no --user")
    if "large" in arguments.only and arguments.files > arguments.size * 256:
        parser.error("the large file has fewer 4 KiB pages than --files; raise --size")
    return arguments


def system_names(arguments: argparse.Namespace) -> list[str]:
    """Each system is followed by its baseline, if it has one."""
    if arguments.is_wide:
        return list(WIDE_LAYOUTS)
    names = []
    for name in dict.fromkeys([arguments.first, *arguments.peers]):
        names.append(name)
        if arguments.baseline and (baseline := baseline_of(name)):
            names.append(baseline)
    return names


def make_system(name: str, directory: Path, arguments: argparse.Namespace) -> System:
    if name in WIDE_LAYOUTS:
        return TwelveNodes(name, directory)
    is_baseline = name.startswith("baseline")
    if arguments.on_disks:
        disks = HardDisks(name, directory, arguments.baseline if is_baseline else TOP / "build")
        disks.has_tls = name.endswith("TLS")
        return disks
    if is_baseline:
        kind = {"baseline-TLS": GabionTls, "baseline-apart": GabionApart}.get(name, Gabion)
        return kind(name, directory, arguments.baseline, BASELINE_PORT)
    return PEERS.get(name, Gabion)(name, directory)


def run_workloads(system: System, arguments: argparse.Namespace) -> Iterator[Row]:
    job = Job(system, system.directory, arguments.files, arguments.size, arguments.seconds,
              arguments.scale)
    for workload in arguments.only:
        yield from (DISK_WORKLOADS[workload](system) if isinstance(system, HardDisks)
                    else PEER_WORKLOADS[workload](job))


def run_group(names: list[str], arguments: argparse.Namespace, results: Results) -> None:
    with contextlib.ExitStack() as stack:
        runs = {}
        for name in names:
            state = stack.enter_context(
                tempfile.TemporaryDirectory(prefix="gabion-bench.", dir=arguments.dir))
            system = make_system(name, Path(state).resolve(), arguments)
            stack.enter_context(system.running())
            runs[name] = run_workloads(system, arguments)
        take_turns(runs, results)


def measure(arguments: argparse.Namespace) -> Results:
    """Run all rounds, and print their table."""
    results = Results(system_names(arguments))
    for number in range(arguments.rounds):
        # Emulated disks set their own pace, and take processor time even while they are idle.
        for names in ([[name] for name in results.systems] if arguments.on_disks
                      else groups(results.systems, number)):
            run_group(names, arguments, results)
    print(results.table(), flush=True)
    return results


def main() -> None:
    if sys.argv[1:2] == ["latency"]:
        latency.main(sys.argv[2:])
        return
    arguments = parse_arguments()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    run("ip", "link", "set", "lo", "up")
    if arguments.user:
        Gabion.user = arguments.user
        with tempfile.TemporaryDirectory() as directory:
            admit_users(Path(directory))
    results = measure(arguments)
    if arguments.chart:
        results.write_chart(arguments.chart)
    if arguments.is_streams:
        print("\nOn hard disks:\n")
        vars(arguments).update(on_disks=True, only=["stream"], peers=[])
        measure(arguments)


if __name__ == "__main__":
    try:
        main()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"bench: {error}")
