"""A gabion-storaged process, supervised as its systemd unit would do it."""
import asyncio
import re
import signal
from collections.abc import Sequence
from pathlib import Path

from .process import Word, send_signal, spawn, wait_exit

# RestartPreventExitStatus= of the unit.
EXIT_NO_RESTART = 1
RESTART_SECONDS = 1

RESTART_IN_PLACE = re.compile(rb"the node (?:restarts to repair|is down until)")


class Node:
    """The node whose storaged.conf, log and data directory are in `directory`."""

    def __init__(self, number: int, directory: Path, build: Path,
                 prefix: Sequence[Word] = ()) -> None:
        self.number = number
        self.name = f"node{number}"
        self.data = directory / "data"
        self.log = directory / "log"
        self.n_starts = 0
        self.exits: list[int] = []  # statuses of exits that the test has not asked for
        self._command = (*prefix, build / "storaged/gabion-storaged", "--config",
                         directory / "storaged.conf")
        self._process: asyncio.subprocess.Process | None = None
        self._supervisor: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Start the process, without waiting until it is ready."""
        self._process = await spawn(*self._command, log=self.log)
        self.n_starts += 1
        self._supervisor = asyncio.create_task(self._supervise(self._process))

    async def stop(self, number: int = signal.SIGKILL) -> None:
        """End the process with this signal and wait for its exit."""
        if self._supervisor is not None:
            self._supervisor.cancel()
        if self._process is not None:
            self.signal(number)
            await wait_exit(self._process, 60, self.name)

    def signal(self, number: int) -> None:
        send_signal(self._process, number)

    def is_running(self) -> bool:
        return self._process is not None and self._process.returncode is None

    def has_given_up(self) -> bool:
        """Whether the process has exited in a way after which systemd leaves it down."""
        return self._process is not None and self._process.returncode in (0, EXIT_NO_RESTART)

    def count_restarts(self) -> int:
        """Count the unrequested exits, and the times that the process has executed itself again."""
        return len(self.exits) + len(RESTART_IN_PLACE.findall(self.log.read_bytes()))

    def last_log_line(self) -> str:
        return self.log.read_text(errors="replace").rstrip().rpartition("\n")[2]

    async def _supervise(self, process: asyncio.subprocess.Process) -> None:
        self.exits.append(await process.wait())
        if not self.has_given_up():
            await asyncio.sleep(RESTART_SECONDS)
            await self.start()
