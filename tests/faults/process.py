"""Running commands and waiting for conditions under asyncio."""
import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Awaitable, Callable, Coroutine
from pathlib import Path
from typing import Any

Word = str | Path

# Children are killed with the test, even if the test itself gets SIGKILL.
DIE_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")


class Failure(Exception):
    """The system under test has not done what it must."""


async def capture(*command: Word, seconds: float = 60) -> tuple[int, str]:
    """Run a command. Return its exit status and its output, including stderr."""
    child = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT)
    try:
        output, _ = await asyncio.wait_for(child.communicate(), seconds)
    except TimeoutError:
        raise Failure(f"no result after {seconds} s: {' '.join(map(str, command))}") from None
    finally:
        send_signal(child, signal.SIGKILL)
    return await child.wait(), output.decode(errors="replace")


async def run(*command: Word, seconds: float = 60) -> str:
    """Run a command that must succeed. Return its output."""
    status, output = await capture(*command, seconds=seconds)
    if status != 0:
        raise Failure(f"{' '.join(map(str, command))}: exit status {status}: {output.strip()}")
    return output


async def spawn(*command: Word, log: Path) -> asyncio.subprocess.Process:
    """Start a long-running process whose output is appended to `log`."""
    with log.open("ab") as output:
        return await asyncio.create_subprocess_exec(
            *DIE_WITH_PARENT, *command, stdin=asyncio.subprocess.DEVNULL, stdout=output,
            stderr=output, start_new_session=True)


def send_signal(child: asyncio.subprocess.Process | None, number: int) -> None:
    """Signal a child unless it has exited.

    Process.send_signal() is avoided because it can reap the child behind asyncio's back.
    """
    if child is not None and child.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(child.pid, number)


def signal_group(child: asyncio.subprocess.Process | None, number: int) -> None:
    """Signal a child of spawn() and its descendants, unless it has exited."""
    if child is not None and child.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, number)


async def wait_exit(child: asyncio.subprocess.Process, seconds: float, name: str) -> int:
    """Wait for a child to exit. Return its exit status."""
    try:
        return await asyncio.wait_for(child.wait(), seconds)
    except TimeoutError:
        raise Failure(f"{name} has not exited after {seconds} s") from None


async def wait_clear(problem: Callable[[], Awaitable[str | None]], seconds: float,
                     interval: float = 0.3) -> None:
    """Poll until `problem` returns None. Fail with its last text when the time is over."""
    deadline = time.monotonic() + seconds
    while (text := await problem()) is not None:
        if time.monotonic() > deadline:
            raise Failure(f"after {seconds:.0f} s: {text}")
        await asyncio.sleep(interval)


def run_main(main: Coroutine[Any, Any, int]) -> int:
    """Run a test. SIGTERM cancels it as SIGINT does, so that it cleans up."""
    async def cancellable() -> int:
        task = asyncio.ensure_future(main)
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
        try:
            return await task
        except asyncio.CancelledError:
            return 130

    return asyncio.run(cancellable())
