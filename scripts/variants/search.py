"""Search for a seed that fails with a changed image, and passes without it.

All limits count CPU time, so that a result does not depend on the load of the machine.
"""

import itertools
import math
import os
import re
import select
import shlex
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from variants.image import Build

CPU_SECONDS_MAX = 300
RESIDENT_PAGES_MAX = 1 << 20
OUT_OF_TIME = "out of CPU time"
TUNABLES = "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=65535"


@dataclass
class Run:
    check: str  # that has failed, or ""
    detail: str
    cpu_seconds: float
    values: dict[str, str]  # of the lines "= KEY VALUE"
    counts: dict[str, int]


def attend(process: subprocess.Popen[bytes]) -> str:
    """Return its output. A changed loop may allocate without end, and is then killed.

    No resource limit can do that, because a run reserves far more memory than it uses.
    """
    assert process.stdout is not None
    output = b""
    while True:
        if select.select([process.stdout], [], [], 0.2)[0]:
            if not (more := process.stdout.read(1 << 16)):
                return output.decode(errors="replace")
            output += more
        elif int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) > RESIDENT_PAGES_MAX:
            os.kill(process.pid, signal.SIGKILL)
            output += b"\n= failed out of memory\n"


def run(build: Build, arguments: Sequence[str], cpu_seconds: float = CPU_SECONDS_MAX) -> Run:
    """Run the program `simulation` once."""
    limit = math.ceil(cpu_seconds)
    words = ["prlimit", f"--cpu={limit}:{limit + 2}", "--core=0", str(build.program), *arguments]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0,
                          env={"GLIBC_TUNABLES": TUNABLES}) as process:
        output = attend(process)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode == -signal.SIGINT:
        raise KeyboardInterrupt  # also in threads other than the main one
    values = dict(reversed(re.findall(r"^= (\w+) (.*)", output, re.M)))
    check, detail = values.get("failed", ""), values.get("detail", "")
    if not check and (process.returncode != 0 or "hash" not in values):
        check, detail = f"exit status {process.returncode}", output[-500:]
    counts = {name: int(n) for n, name in re.findall(r"^= count (\d+) (.*)", output, re.M)}
    return Run(check, " ".join(detail.split()), usage.ru_utime + usage.ru_stime, values, counts)


def is_found(build: Build, image: Path, first: int, cpu_seconds: float,
             options: Sequence[str] = (), checks: Sequence[str] = ()) -> bool:
    """Run the seeds from `first` on, one at a time, and print the result.

    `options` go to the program `simulation`. If there are `checks`, a failure must begin with one.
    """
    name, used = image.stem, 0.0
    changed = [*options, f"--image={image}"]
    for n_seeds, seed in enumerate(map(str, itertools.count(first)), 1):
        result = run(build, [*changed, seed], min(cpu_seconds - used + 1, CPU_SECONDS_MAX))
        used += result.cpu_seconds
        message = f"{result.check}: {result.detail}"
        if used > cpu_seconds:
            break
        if not result.check:
            continue
        if checks and not message.startswith(tuple(checks)):
            print(f"{name}: seed {seed} fails in another way: {message}", flush=True)
        elif (plain := run(build, [*options, seed])).check:
            print(f"{name}: seed {seed} also fails without the change: {plain.check}: "
                  f"{plain.detail}", flush=True)
        else:
            print(f"{name}: found after {used:.0f} s and {n_seeds} seeds: {message}\n"
                  f"    scripts/simulate {seed} --build={build.folder} {shlex.join(changed)}",
                  flush=True)
            return True
    print(f"{name}: NOT found in {cpu_seconds:.0f} s and {n_seeds} seeds", flush=True)
    return False
