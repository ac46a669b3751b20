"""At any moment of a rollback, each file is the old or the new one. Its snapshot is held,
and outlasts its schedule until a rollback has finished.

usage: rollback_states.py GABION MOUNT
"""
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable

GABION = sys.argv[1]
ROOT = pathlib.Path(sys.argv[2], "paused")
OLD = {f"{kind}{i}": os.urandom(100 + i) for kind in ("removed", "replaced", "written")
       for i in range(20)} | {"written": os.urandom(3 << 20)}


def snapshot(*words: str) -> str:
    return subprocess.check_output([GABION, "snapshot", *words], text=True)


def scheduled() -> list[str]:
    return [word for word in snapshot("list", "/paused").split() if "@auto-" in word]


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def read_files() -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in ROOT.iterdir()}


def damage() -> None:
    for name in OLD:
        if not name.startswith("written"):
            (ROOT / name).unlink()
        if not name.startswith("removed"):
            (ROOT / name).write_bytes(b"new")


def check_states(version: str) -> None:
    """A size is read atomically, so the rollback need not stop for the check."""
    with subprocess.Popen([GABION, "snapshot", "rollback", version],
                          stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            for name, old in OLD.items():
                try:
                    assert (ROOT / name).stat().st_size in (len(b"new"), len(old)), name
                except FileNotFoundError:
                    assert name.startswith("removed"), name
    assert process.returncode == 0 and read_files() == OLD


def check_send_holds(version: str) -> None:
    """The stream does not fit the pipe, so the command cannot end."""
    source, sink = os.pipe()
    with subprocess.Popen([GABION, "send", version], stdout=sink), open(source, "rb", 0) as stream:
        os.close(sink)
        stream.read(1)
        refusal = subprocess.run([GABION, "snapshot", "delete", version], capture_output=True)
        stream.read()
    assert b"held by a send" in refusal.stderr, refusal


def unscheduled() -> list[str]:
    return [name for name in os.listdir(ROOT / ".snapshots") if not name.startswith("auto-")]


def hold_newest() -> str:
    """The schedule may delete a snapshot before it is held."""
    while True:
        version = scheduled()[-1]
        if subprocess.call([GABION, "snapshot", "hold", version, "test"]) == 0:
            return version


def kill_rollback(version: str) -> bool:
    """Returns whether the rollback was unfinished."""
    (ROOT / ("later/" * 30)).mkdir(parents=True, exist_ok=True)  # each level takes a message
    names = unscheduled()
    with subprocess.Popen([GABION, "snapshot", "rollback", version],
                          stdout=subprocess.DEVNULL) as process:
        while process.poll() is None and unscheduled() == names:
            os.sched_yield()
        process.kill()
    # The directory gets its time last, so without that no release is in flight.
    return ROOT.stat().st_mtime != 0


def main() -> None:
    ROOT.mkdir()
    for name, old in OLD.items():
        (ROOT / name).write_bytes(old)
    os.utime(ROOT, (0, 0))
    snapshot("create", "/paused", "old")
    damage()
    check_states("/paused@old")
    check_send_holds("/paused@old")
    snapshot("schedule", "/paused", "--every", "1s", "--last", "1")
    wait_until(scheduled)
    version = hold_newest()
    wait_until(lambda: kill_rollback(version))
    snapshot("release", version, "test")
    released = scheduled()
    wait_until(lambda: scheduled() != released)
    snapshot("rollback", version)
    assert read_files() == OLD
    wait_until(lambda: version not in scheduled())
    snapshot("schedule", "/paused", "--off")


main()
