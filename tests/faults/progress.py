"""Checks that work goes on while a fault within the cluster's redundancy lasts."""
import time
from collections import Counter
from pathlib import Path

from . import history
from .history import MOUNTS
from .process import Failure, wait_clear
from .workload import SYNCING_WORKLOADS

SYNCED_OPS = 4
# The fault lasts until the work is done.
PROGRESS_SECONDS = 90


def stalled(ops: list[history.Op], since: float, n_ops: int = SYNCED_OPS) -> list[str]:
    """The programs that have begun and synced too few changes since then."""
    done = Counter((op.mount, op.area) for op in ops
                   if op.ok and op.synced and op.start > since)
    return [f"{workload} on {mount}" for mount in MOUNTS for workload in SYNCING_WORKLOADS
            if done[mount, workload] < n_ops]


async def wait_for_progress(histories: Path, is_patient: bool) -> None:
    """The limit applies to all changes together, or with `is_patient` to each of them."""
    since = time.monotonic()

    async def problem() -> str | None:
        ops = history.load(histories.glob("*.jsonl"))
        n_due = int((time.monotonic() - since) / PROGRESS_SECONDS)
        if programs := stalled(ops, since, n_due):
            raise Failure(f"a standstill of {', '.join(programs)}")
        programs = stalled(ops, since)
        return f"no progress of {', '.join(programs)}" if programs else None

    await wait_clear(problem, PROGRESS_SECONDS * (SYNCED_OPS if is_patient else 1), interval=1)
