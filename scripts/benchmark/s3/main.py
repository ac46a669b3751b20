"""Measure Gabion's S3 gateway, and optionally MinIO, and print a table.

The servers take turns in each round, each time with new, empty storage. A cell has the median of
the rounds and their range. Lower is better in rows of ms, and higher in all others.
"""
import argparse
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from benchmark.options import build_folder, positive
from benchmark.report import Results
from benchmark.s3.bucket import Bucket
from benchmark.s3.connection import TIMEOUT_SECONDS, Failure
from benchmark.s3.large import PART_MIB, large_object
from benchmark.s3.servers import gabion, minio
from benchmark.s3.small import small_objects
from benchmark.systems import TOP, run
from benchmark.turns import BASELINE_PORT, groups, take_turns
from benchmark.workloads import Row

WORKLOADS = ("large", "small")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench-s3", description=__doc__,
                                     allow_abbrev=False)
    add = parser.add_argument
    add("--minio", type=Path, metavar="PROGRAM", help="also measure this minio program, with 4+2")
    add("--build", type=Path, default=TOP / "build",
        help="measure this build folder of Gabion instead of building")
    add("--baseline", type=build_folder, metavar="BUILD",
        help="also measure this build folder of Gabion")
    add("--only", nargs="+", choices=WORKLOADS, default=WORKLOADS, help="workloads to run")
    add("--rounds", type=positive, default=3, help="default: %(default)s")
    add("--size", type=positive, default=1024, metavar="MIB",
        help=f"size of the large object, in parts of {PART_MIB} MiB; default: %(default)s")
    add("--keys", type=positive, default=20000,
        help="number of small objects; default: %(default)s")
    add("--seconds", type=positive, default=4,
        help="time limit of a row of small requests; default: %(default)s")
    add("--dir", type=Path, default=Path("/var/tmp"),
        help="a directory on the disk to use; default: %(default)s")
    arguments = parser.parse_args()
    if arguments.size % PART_MIB != 0:
        parser.error(f"--size: {arguments.size} is not a multiple of {PART_MIB}")
    if not (arguments.build / "gateway/gabion-s3").exists():
        parser.error(f"--build: {arguments.build} has no gateway/gabion-s3")
    if arguments.minio and not (arguments.minio.is_file() and os.access(arguments.minio, os.X_OK)):
        parser.error(f"--minio: {arguments.minio} is not an executable file")
    return arguments


def run_workloads(bucket: Bucket, directory: Path, arguments: argparse.Namespace) -> Iterator[Row]:
    bucket.call("PUT")
    if "small" in arguments.only:
        small = partial(small_objects, bucket, arguments.keys, arguments.seconds)
        yield from small(n_connections=1, with_listing=False)
        yield from small(n_connections=16, with_listing=True)
    if "large" in arguments.only:  # last, because freeing its space keeps the disk busy
        yield from large_object(bucket, directory, arguments.size)


def main() -> None:
    arguments = parse_arguments()
    # Process 1 of a namespace ignores signals without a handler. Exiting removes the state.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    run("ip", "link", "set", "lo", "up")
    servers = {"Gabion": partial(gabion, arguments.build.resolve())}
    if arguments.baseline:
        servers["baseline"] = partial(gabion, arguments.baseline, port=BASELINE_PORT)
    if arguments.minio:
        servers["MinIO"] = partial(minio, arguments.minio.absolute())
    results = Results(list(servers))
    for number in range(arguments.rounds):
        for names in groups(list(servers), number):
            os.sync()  # the previous server's writeback must not slow this one down
            with ExitStack() as stack:
                runs = {}
                for name in names:
                    state = stack.enter_context(
                        tempfile.TemporaryDirectory(prefix="gabion-bench.", dir=arguments.dir))
                    bucket = stack.enter_context(servers[name](Path(state).resolve()))
                    runs[name] = run_workloads(bucket, Path(state), arguments)
                take_turns(runs, results)
    print(results.table())


if __name__ == "__main__":
    try:
        main()
    except BlockingIOError:  # how a socket of Connection reports its timeout
        sys.exit(f"bench-s3: the server was unresponsive for {TIMEOUT_SECONDS} seconds")
    except (Failure, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"bench-s3: {error}")
