"""Ending a mount so that no successor takes over.

    crashes.py machine|processes PID-OF-CLIENT...
"""
import contextlib
import os
import re
import shutil
import signal
import sys
import time
from pathlib import Path

PATIENCE_S = 60


def parent_of(client: int) -> int | None:
    """Return the process that would start a successor. Mounts of earlier releases may have none."""
    parent = int(Path(f"/proc/{client}/stat").read_text().rpartition(")")[2].split()[1])
    return parent if Path(f"/proc/{parent}/comm").read_text() == "gabion-respawn\n" else None


def has_ended(pid: int) -> bool:
    for status in Path(f"/proc/{pid}/task").glob("*/status"):
        with contextlib.suppress(OSError):
            if not re.search(r"^State:\t[ZX]", status.read_text(), re.MULTILINE):
                return False
    return True


def _processes(clients: tuple[int, ...]) -> list[int]:
    return [parent for client in clients if (parent := parent_of(client))] + list(clients)


def _open_journals(pid: int) -> set[Path]:
    journals = set()
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if found := re.match(r".*/gabion/journal/[^/]+", os.readlink(link)):
                journals.add(Path(found[0]))
    return journals


def kill_processes(*clients: int) -> None:
    """Kill the clients and their parents, and wait for their end. The journals stay."""
    pids = _processes(clients)
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    deadline = time.monotonic() + PATIENCE_S
    while not all(map(has_ended, pids)):
        assert time.monotonic() < deadline, f"one of the processes {pids} outlives SIGKILL"
        time.sleep(0.01)


def crash_machine(*clients: int) -> None:
    """As kill_processes(), but the journals are lost too: only what the cluster has remains."""
    journals = set().union(*map(_open_journals, _processes(clients)))
    kill_processes(*clients)
    for journal in journals:
        if journal.is_dir():
            shutil.rmtree(journal)
        else:
            journal.unlink(missing_ok=True)


if __name__ == "__main__":
    {"machine": crash_machine, "processes": kill_processes}[sys.argv[1]](*map(int, sys.argv[2:]))
