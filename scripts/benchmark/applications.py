"""Workloads of PostgreSQL and QEMU, as measured by their own benchmarks, with cold caches."""
import contextlib
import itertools
import math
import re
from collections.abc import Callable, Iterator

from benchmark.systems import run
from benchmark.workloads import MIB, Job, Row, write_file

PAGE = 4096
STEP_MAX = 1 << 30  # qemu-img takes an int


def figure(pattern: str, output: str) -> float:
    match = re.search(pattern, output)
    if match is None:
        raise OSError(f"no result in this output: {output}")
    return float(match[1])


class Postgres:
    """A server with the default settings and its data on the mount."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.programs = run("/usr/bin/pg_config", "--bindir").strip()

    def run(self, program: str, *arguments: object) -> str:
        # PostgreSQL refuses to run as root. In a user namespace only the filesystem sees root,
        # so it need not admit other users.
        return run("unshare", "--map-user=nobody", "env", "--ignore-environment", "--chdir=/",
                   f"PGDATA={self.job.root}/postgres", "PGHOST=@bench", "PGDATABASE=postgres",
                   f"{self.programs}/{program}", *arguments)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        self.run("pg_ctl", "start", "--timeout=600", f"--log={self.job.scratch}/postgres.log",
                 "--options=-k @bench -c listen_addresses=")
        try:
            yield
        finally:
            self.run("pg_ctl", "stop", "--timeout=600")


def pgbench(job: Job) -> Iterator[Row]:
    """The default transactions, on tables of about half the size of the large file."""
    postgres = Postgres(job)
    postgres.run("initdb", "--auth=trust", "--no-sync")
    with postgres.running():
        postgres.run("pgbench", "--initialize", "--quiet", f"--scale={max(job.size_mib // 32, 1)}")
    for name, n_clients in ("pgbench, 1 client", 1), ("pgbench, 8 clients", 8):
        job.system.drop_caches()
        with postgres.running():
            output = postgres.run("pgbench", "--no-vacuum", f"--client={n_clients}",
                                  f"--time={job.seconds}")
        yield Row(name, "transactions/s", figure(r"tps = ([\d.]+)", output))


def scattering_step(size: int) -> int:
    """qemu-img has no random order. This step visits each page once, far from the recent ones."""
    golden_section = int(min(size, STEP_MAX) // PAGE * (math.sqrt(5) - 1) / 2)
    return PAGE * next(n for n in itertools.count(golden_section) if math.gcd(n, size // PAGE) == 1)


def qemu_img(job: Job) -> Iterator[Row]:
    """Scattered requests to a raw image, as from a virtual machine with cache=none,aio=native."""
    path, size = job.root / "image", job.size_mib * MIB

    def bench(name: str, depth: int, *options: str) -> Row:
        count = job.n_files * (1 if depth == 1 else 10)
        job.system.drop_caches()
        output = run("qemu-img", "bench", "-f", "raw", "-t", "none", "-i", "native", "-s", PAGE,
                     "-S", scattering_step(size), "-c", count, "-d", depth, *options, path)
        seconds = max(figure(r"completed in ([\d.]+)", output), 0.001)  # its resolution
        return Row(f"qemu-img, {name}, depth {depth}", "ops/s", count / seconds)

    if not job.system.has_direct_io:
        return
    write_file(path, size, syncs=True)
    for depth in 1, 32:
        yield bench("4 KiB read", depth)
    for depth in 1, 32:
        yield bench("4 KiB write + flush", depth, "-w", "--pattern=1", f"--flush-interval={depth}")


APPLICATIONS: dict[str, Callable[[Job], Iterator[Row]]] = {
    "pgbench": pgbench,
    "qemu-img": qemu_img,
}
