"""What the `gabion` tool reports about a cluster."""
import json
from pathlib import Path
from typing import Any

from .process import Failure, capture, wait_clear


class Admin:
    """The `gabion` tool for the cluster at `seeds`, a comma-separated list of addresses."""

    def __init__(self, build: Path, seeds: str) -> None:
        self.seeds = seeds
        self._tool = build / "ctl/gabion"

    async def call(self, *words: str, seconds: float = 60) -> tuple[int, str]:
        return await capture(self._tool, *words, "--cluster", self.seeds, seconds=seconds)

    async def insist(self, *words: str, seconds: float = 180) -> None:
        """Repeat a command until it succeeds."""
        async def problem() -> str | None:
            status, output = await self.call(*words, seconds=seconds)
            return None if status == 0 else f"gabion {' '.join(words)}: {output.strip()}"

        await wait_clear(problem, seconds, interval=1)

    async def status(self) -> dict[str, Any]:
        """Return `gabion status --json`."""
        _, output = await self.call("status", "--json")
        for line in output.splitlines():
            if line.startswith("{"):
                return dict(json.loads(line))
        raise Failure(f"gabion status: {output.strip()}")

    async def health_problem(self) -> str | None:
        """Return the status report unless the cluster is healthy and all nodes are up."""
        status, output = await self.call("status")
        words = output.partition(" nodes up")[0].split()
        return None if status == 0 and words[-1] == words[-3] else f"not healthy:\n{output}"

    async def fsck_problem(self) -> str | None:
        """Return the report of `gabion fsck` unless it finds nothing wrong."""
        status, output = await self.call("fsck", seconds=180)
        return None if status == 0 else f"gabion fsck: {output.strip()}"

    async def wait_healthy(self, seconds: float = 120) -> None:
        await wait_clear(self.health_problem, seconds)
