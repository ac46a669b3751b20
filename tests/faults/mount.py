"""A gabion-fusefs process and its mount point."""
import asyncio
import signal
from collections.abc import Sequence
from pathlib import Path

from .process import (Failure, Word, capture, run, send_signal, signal_group, spawn, wait_clear,
                      wait_exit)


class Mount:
    """A mount at `directory`/mnt that keeps its log and its session marks beside that."""

    def __init__(self, directory: Path, build: Path, source: str, options: str,
                 prefix: Sequence[Word] = ()) -> None:
        self.name = directory.name
        self.path = directory / "mnt"
        self.log = directory / "log"
        self.options = options  # for the next start
        self.path.mkdir(parents=True)
        self._command = (*prefix, "env", f"XDG_STATE_HOME={directory}/state",
                         build / "fusefs/gabion-fusefs", "-f", source, self.path)
        self._process: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        """Mount. Retry while the cluster is unavailable."""
        async def problem() -> str | None:
            if not self.is_running():
                self._process = await spawn(*self._command, "-o", self.options, log=self.log)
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
        """Kill the process and detach the dead mount."""
        if self._process is not None:
            self.signal(signal.SIGKILL)
            await wait_exit(self._process, 60, self.name)
        if self._is_mounted():
            await capture("umount", "--internal-only", "--no-canonicalize", "--lazy", self.path)

    async def log_state(self) -> None:
        """Append the connections and the stacks of the process to its log, to explain a hang."""
        if self._process is not None:
            pid = str(self._process.pid)
            for command in (("nsenter", "-n", "-t", pid, "ss", "-tnio"), ("eu-stack", "-p", pid)):
                await wait_exit(await spawn(*command, log=self.log), 60, command[0])

    def signal(self, number: int) -> None:
        send_signal(self._process, number)

    def signal_all(self, number: int) -> None:
        """With respawn, this reaches both the client and its parent."""
        signal_group(self._process, number)

    def is_running(self) -> bool:
        return self._process is not None and self._process.returncode is None

    def _is_mounted(self) -> bool:
        return f" {self.path} " in Path("/proc/self/mounts").read_text()
