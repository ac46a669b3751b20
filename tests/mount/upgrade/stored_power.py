"""Starts the stopped nodes of a dev-cluster on an emulated disk, and cuts the power at each step of
their upgrade. Their data directories then have what the disk has kept.

    stored_power.py BUILD WORK NEWEST-LEVEL SEED
"""
import asyncio
import re
import signal
import sys
import time
from pathlib import Path
from random import Random

from faults.disk import Disk
from faults.process import Failure, run, run_main, spawn

# A cut follows the first line of a node's log that matches. Steps that have passed are left out.
STEPS = ("page checksums added| ready ", " ready ", "shard database migrated", "leads metadata",
         "feature level raised level={newest}")
DELAY_SECONDS_MAX = 0.02
PATIENCE_SECONDS = 120


def read_logs(nodes: list[Path]) -> str:
    return "".join(log.read_text() for node in nodes if (log := node / "log").exists())


async def cut_at(step: str, build: Path, nodes: list[Path], disk: Disk, delay: float) -> None:
    children = [await spawn(build / "storaged/gabion-storaged", "--config", node / "storaged.conf",
                            log=node / "log") for node in nodes]
    try:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while not re.search(step, read_logs(nodes)):
            if time.monotonic() > deadline or any(child.returncode for child in children):
                raise Failure(f"the nodes do not get as far as '{step}'")
            await asyncio.sleep(0.01)
        await asyncio.sleep(delay)
        for child in children:
            child.send_signal(signal.SIGSTOP)
        disk.cut()
    finally:
        for child in children:
            if child.returncode is None:
                child.kill()
        await asyncio.gather(*(child.wait() for child in children))
    await disk.remount()


async def main(build: Path, work: Path, newest: str, random: Random) -> int:
    nodes = sorted(work.glob("cluster/node*"))
    disk = Disk(work, build, "ext4")
    try:
        await disk.replace()
        for node in nodes:
            await run("mv", node / "data", disk.path / node.name)
            (node / "data").symlink_to(disk.path / node.name)
        await run("sync", "--file-system", disk.path)
        disk.delay_flushes()
        for step in (step.format(newest=newest) for step in STEPS):
            if not re.search(step, read_logs(nodes)):
                await cut_at(step, build, nodes, disk, random.uniform(0, DELAY_SECONDS_MAX))
                print(f"the power has failed after '{step}'")
        disk.resume()
        for node in nodes:
            (node / "data").unlink()
            await run("cp", "-a", disk.path / node.name, node / "data")
    finally:
        await disk.remove()
    return 0


if __name__ == "__main__":
    sys.exit(run_main(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], Random(sys.argv[4]))))
