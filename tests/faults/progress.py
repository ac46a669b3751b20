"""Checks that work goes on while a fault within the cluster's redundancy lasts."""
import time
from collections import Counter
from pathlib import Path

from . import history
from .process import wait_clear
from .workload import MOUNTS, SYNCING_WORKLOADS

SYNCED_OPS = 4
# This only detects a standstill. The fault lasts until the work is done.
PROGRESS_SECONDS = 90


def stalled(ops: list[history.Op], since: float) -> list[str]:
    """The programs that have begun and synced too few changes since then."""
    done = Counter((op.mount, op.file.partition("/")[0]) for op in ops
                   if op.ok and op.synced and op.start > since)
    return [f"{workload} on {mount}" for mount in MOUNTS for workload in SYNCING_WORKLOADS
            if done[mount, workload] < SYNCED_OPS]


async def wait_for_progress(histories: Path) -> None:
    since = time.monotonic()

    async def problem() -> str | None:
        programs = stalled(history.load(histories.glob("*.jsonl")), since)
        return f"no progress of {', '.join(programs)}" if programs else None

    await wait_clear(problem, PROGRESS_SECONDS, interval=1)
