"""The processes of a mount, and its mount point."""
import asyncio
import os
import shutil
import signal
from collections.abc import Sequence
from pathlib import Path

from .process import Failure, Word, capture, run, signal_group, spawn, wait_clear, wait_exit


class Mount:
    """A mount at `directory`/mnt that stands for a machine, with a state directory of its own."""

    def __init__(self, directory: Path, build: Path, source: str, options: str,
                 prefix: Sequence[Word] = ()) -> None:
        self.name = directory.name
        self.path = directory / "mnt"
        self.log = directory / "log"
        self._pid_file = directory / "pid"
        self._state = Path(os.environ["XDG_STATE_HOME"], directory.relative_to("/"))
        self.path.mkdir(parents=True)
        self._command = (*prefix, "env", f"XDG_STATE_HOME={self._state}",
                         build / "fusefs/gabion-fusefs", "-f", source, self.path, "-o",
                         f"identity={os.environ['GABION_IDENTITY']},pid_file={self._pid_file}",
                         "-o", options)
        self._process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        """Mount. Retry while the cluster is unavailable."""
        async def problem() -> str | None:
            if not self.is_running():
                self._process = await spawn(*self._command, log=self.log)
            return None if self._is_mounted() else f"{self.name} is not mounted"

        await wait_clear(problem, 120, interval=0.1)

    async def unmount(self) -> None:
        """Unmount and wait until the process has saved what it can."""
        if self._process is None or not self.is_running():
            raise Failure(f"the process of {self.name} has exited unexpectedly")
        await run("umount", "--internal-only", "--no-canonicalize", "--lazy", self.path)
        status = await wait_exit(self._process, 120, self.name)
        if status < 0:
            raise Failure(f"{self.name} has crashed with signal {-status}")

    async def kill(self) -> None:
        """Lose the machine with its journal, and detach the dead mount."""
        if self._process is not None:
            self.signal_all(signal.SIGKILL)
            await wait_exit(self._process, 60, self.name)
        shutil.rmtree(self._state / "gabion/journal", ignore_errors=True)
        if self._is_mounted():
            await capture("umount", "--internal-only", "--no-canonicalize", "--lazy", self.path)

    async def log_state(self) -> None:
        """Append the connections and the stacks of the client to its log, to explain a hang."""
        if self.is_running():
            pid = self._pid_file.read_text().strip()
            for command in (("nsenter", "-n", "-t", pid, "ss", "-tnio"), ("eu-stack", "-p", pid)):
                await wait_exit(await spawn(*command, log=self.log), 60, command[0])

    def signal_all(self, number: int) -> None:
        """Signal both the client and its parent."""
        signal_group(self._process, number)

    def is_running(self) -> bool:
        return self._process is not None and self._process.returncode is None

    def _is_mounted(self) -> bool:
        return f" {self.path} " in Path("/proc/self/mounts").read_text()
