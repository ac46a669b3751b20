"""The machines of the combined faults: servers with a disk each, and clients with programs."""
import asyncio
import itertools
import signal
import sys
from pathlib import Path

from .disk import Disk
from .host import Host
from .mount import Mount
from .node import Node
from .process import Failure, send_signal, spawn, wait_clear, wait_exit
from .workload import WORKLOADS


class Server:
    """A node on its own host and disk."""

    def __init__(self, host: Host, directory: Path, build: Path, filesystem: str) -> None:
        self.host = host
        self.node = Node(host.number, directory, build, host.prefix)
        self.name = self.node.name
        self.disk = Disk(directory, build, filesystem)
        self.node.data.rmdir()
        self.node.data.symlink_to(self.disk.path / "data")


class Client:
    """A mount on its own host, with one program for each workload."""

    _program_numbers = itertools.count(1)

    def __init__(self, host: Host, mount: Mount, seed: int) -> None:
        self.host = host
        self.mount = mount
        self.name = mount.name
        self._seed = seed
        self._round = ""
        self._histories = Path()
        self._programs: dict[str, asyncio.subprocess.Process] = {}

    async def begin_round(self, name: str, histories: Path) -> None:
        """Start the programs in the directory `name` of the mount. They log to `histories`."""
        self._round, self._histories = name, histories
        await self.start_programs()

    async def start_programs(self) -> None:
        """Start the programs that are not running."""
        await asyncio.gather(*(self._start(workload) for workload in WORKLOADS
                               if workload not in self._programs))

    async def stop_programs(self, number: int, workloads: tuple[str, ...] = WORKLOADS) -> None:
        """End programs with SIGTERM, which lets them finish their operation, or SIGKILL."""
        programs = {w: self._programs[w] for w in workloads if w in self._programs}
        self.signal_programs(number, workloads)
        for workload, program in programs.items():
            status = await wait_exit(program, 120, f"the {workload} program on {self.name}")
            del self._programs[workload]
            if status not in (0, -signal.SIGKILL):
                raise Failure(f"the {workload} program on {self.name} has exit status {status}")

    def signal_programs(self, number: int, workloads: tuple[str, ...] = WORKLOADS) -> None:
        for workload in workloads:
            send_signal(self._programs.get(workload), number)

    async def _start(self, workload: str) -> None:
        number = next(self._program_numbers)
        history = self._histories / f"{self.name}-{workload}-{number}.jsonl"
        program = await spawn(
            sys.executable, "-BS", "-m", "faults.workload", workload, self.mount.path / self._round,
            self.name, str(number), str(self._seed), history,
            log=self._histories / "programs.log")

        async def problem() -> str | None:
            return None if history.exists() else f"the {workload} program has not started"

        await wait_clear(problem, 60, interval=0.05)
        self._programs[workload] = program
