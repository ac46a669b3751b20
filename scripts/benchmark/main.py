"""Measure Gabion, without and with TLS, beside GlusterFS and libfuse's passthrough_ll.

The systems take turns in each round, each time with a new, empty filesystem.
'scripts/bench links' measures faulty networks instead: see tests/bench/links.sh.
"""
import argparse
import resource
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from benchmark.report import Results, rounded
from benchmark.systems import TOP, Gabion, GabionTls, Gluster, Passthrough, System, run
from benchmark.workloads import WORKLOADS, Job

PEERS: dict[str, Callable[[str, Path], System]] = {
    "Gabion-TLS": GabionTls, "GlusterFS": Gluster, "passthrough_ll": Passthrough}


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is not a positive number")
    return int(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench", description=__doc__)
    add = parser.add_argument
    add("--only", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), help="workloads to run")
    add("--peers", nargs="*", choices=PEERS, default=list(PEERS), help="systems to compare with")
    add("--baseline", type=Path, metavar="BUILD", help="also measure this build folder of Gabion")
    add("--rounds", type=positive, default=3, help="default: %(default)s")
    add("--files", type=positive, default=1000,
        help="files or operations in a row; default: %(default)s")
    add("--size", type=positive, default=512, metavar="MIB",
        help="size of the large file; default: %(default)s")
    add("--dir", type=Path, default=Path("/var/tmp"),
        help="a directory on the disk to use; default: %(default)s")
    add("--chart", type=Path, metavar="FILE.svg", help="also draw a chart")
    arguments = parser.parse_args()
    if "large" in arguments.only and arguments.files > arguments.size * 256:
        parser.error("the large file has fewer 4 KiB pages than --files; raise --size")
    if arguments.baseline and not (arguments.baseline / "storaged/gabion-storaged").exists():
        parser.error(f"--baseline: {arguments.baseline} is not a build folder of Gabion")
    return arguments


def make_system(name: str, directory: Path, baseline: Path) -> System:
    if name in PEERS:
        return PEERS[name](name, directory)
    return Gabion(name, directory, TOP / "build" if name == "Gabion" else baseline.resolve())


def run_workloads(system: System, arguments: argparse.Namespace, results: Results) -> None:
    job = Job(system, system.directory, arguments.files, arguments.size)
    system.mountpoint.mkdir()
    system.start()
    try:
        system.mount()
        for workload in arguments.only:
            for row in WORKLOADS[workload](job):
                print(f"{system.name}: {row.name}: {rounded(row.rate)} {row.unit}", file=sys.stderr)
                results.add(system.name, row)
    finally:
        if system.mountpoint.is_mount():
            system.unmount()
        system.stop()


def main() -> None:
    arguments = parse_arguments()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    run("ip", "link", "set", "lo", "up")
    results = Results(["Gabion", *(["baseline"] if arguments.baseline else []), *arguments.peers])
    for _ in range(arguments.rounds):
        for name in results.systems:
            with tempfile.TemporaryDirectory(prefix="gabion-bench.", dir=arguments.dir) as state:
                system = make_system(name, Path(state).resolve(), arguments.baseline)
                run_workloads(system, arguments, results)
    print(results.table())
    if arguments.chart:
        results.write_chart(arguments.chart)


if __name__ == "__main__":
    try:
        main()
    except (OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"bench: {error}")
