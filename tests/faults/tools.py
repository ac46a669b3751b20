"""The workloads in which standard tools move, copy and replace durable files without fsync.

Each file is stored durably, and later given to one tool. All operations on its data are logged
under its first name.
"""
import os
import subprocess
import time
from pathlib import Path
from random import Random

from .history import Op
from .recorder import Recorder, call, opened, write_content

DIRECTORIES = ("tmp", "new", "cur")
# Each name is a method of Tools. The input of a local tool is outside the mount.
LOCAL_TOOLS = ("mv_in", "rsync", "maildir")
TOOLS = ("gzip", "gzip", "mv", "ln_rm", "sed", "rm", *LOCAL_TOOLS)
COPY_SUFFIX = ".copy"

# Inputs are stored in advance, so that the tools have work while nothing can be written. They are
# stored in batches, because each fsync ends the deferral of all changes of the mount.
STOCK_MIN = 16
STOCK_MAX = 48
RESTOCK_SECONDS = 4

STALLED_SECONDS = 4
NAMES_REUSED = 4


def _run(*command: str | Path) -> None:
    subprocess.run(("setpriv", "--pdeathsig", "KILL", *command), check=True,
                   env={"PATH": os.environ["PATH"], "LC_ALL": "C"})


class Tools:
    """Works in `directory` of a mount, and in `local`, which all programs of the round share."""

    def __init__(self, directory: Path, local: Path, recorder: Recorder, random: Random) -> None:
        self._directory = directory
        self._local = local
        self._recorder = recorder
        self._random = random
        self._home = directory / "tools" / recorder.mount
        # Has an empty file for each input, so that the stock survives the program.
        self._stock = local / f"{recorder.mount}.stock"
        self._stock.mkdir(exist_ok=True)
        self._restock_at = 0.0
        self._unsynced: dict[str, Path] = {}  # copies, by the first name of their data
        self._reused: set[str] = set()

    def tools(self) -> None:
        """Run a tool on a durable file."""
        stock = sorted(os.listdir(self._stock), key=int)
        if len(stock) < STOCK_MIN and time.monotonic() > self._restock_at:
            self._restock(STOCK_MAX - len(stock))
            self._sync_copies()
            self._restock_at = time.monotonic() + RESTOCK_SECONDS
        tool = self._random.choice(TOOLS if stock else LOCAL_TOOLS)
        if tool in LOCAL_TOOLS:
            self._apply(tool, self._local, self._store_new(self._local, "tools").file)
            return
        (self._stock / stock[0]).unlink()
        file = f"tools/{self._recorder.mount}/tmp/{stock[0]}"
        if self._apply(tool, self._directory, file):
            with (self._local / f"{self._recorder.mount}.done").open("a") as done:
                print(file, file=done)

    def reuse(self) -> None:
        """Store data under the names that the tools of a stalled mount have last finished with.

        That mount may not have sent its removals and renames yet. They must not hit the new data.
        """
        for done in self._local.glob("*.done"):
            if done.stem == self._recorder.mount:
                continue
            if time.time() - done.stat().st_mtime < STALLED_SECONDS:
                continue
            for file in set(done.read_text().split()[-NAMES_REUSED:]) - self._reused:
                if self._store(self._directory, self._recorder.new("store", file)):
                    self._reused.add(file)
        time.sleep(0.3)

    # A tool that leaves a copy unsynced returns its path.

    def gzip(self, source: Path) -> Path:
        _run("gzip", "-1", source)
        return source.with_suffix(".gz")

    def mv(self, source: Path) -> None:
        _run("mv", source, self._target(source, ".moved"))

    def ln_rm(self, source: Path) -> None:
        _run("ln", source, self._target(source, ".link"))
        _run("rm", source)

    def sed(self, source: Path) -> None:
        _run("sed", "-i", "s/a/a/", source)

    def rm(self, source: Path) -> None:
        _run("rm", source)

    def mv_in(self, source: Path) -> Path:
        _run("mv", source, target := self._target(source, COPY_SUFFIX))
        return target

    def rsync(self, source: Path) -> Path:
        target = self._target(source, COPY_SUFFIX)
        _run("rsync", "--archive", "--remove-source-files", source, target)
        return target

    def maildir(self, source: Path) -> None:
        """Deliver a message and remove it from the queue. Then mark it as seen."""
        tmp, new, cur = (self._home / name / source.name for name in DIRECTORIES)
        with tmp.open("xb") as message:
            message.write(source.read_bytes())
            message.flush()
            call("fsync", message.fileno())
        os.link(tmp, new)
        tmp.unlink()
        source.unlink()
        new.rename(f"{cur}:2,S")

    def _target(self, source: Path, suffix: str) -> Path:
        return self._home / self._random.choice(DIRECTORIES) / (source.name + suffix)

    def _apply(self, tool: str, root: Path, file: str) -> bool:
        with self._recorder.logged(self._recorder.new(tool, file)) as op:
            if copy := getattr(self, tool)(root / file):
                self._unsynced[file] = copy
        time.sleep(0.05)
        return op.ok

    def _restock(self, n_files: int) -> None:
        for _ in range(n_files):
            op = self._store_new(self._directory, f"tools/{self._recorder.mount}/tmp")
            if not op.ok:
                return
            (self._stock / str(op.id)).touch()

    def _sync_copies(self) -> None:
        """After this, a crash no longer excuses the loss of these copies."""
        for file, copy in self._unsynced.items():
            with self._recorder.logged(self._recorder.new("sync", file)) as op:
                with opened(copy, os.O_RDONLY) as fd:
                    call("fsync", fd)
            if not op.ok:
                break
        self._unsynced.clear()

    def _store_new(self, root: Path, parent: str) -> Op:
        op = self._recorder.new("store", parent)
        op.file += f"/{op.id}"
        self._store(root, op)
        return op

    def _store(self, root: Path, op: Op) -> bool:
        """Half of the files are small enough to be stored inline, and to be packed later."""
        op.length = self._random.randint(*self._random.choice(((1, 4), (3, 4), (5, 20), (5, 140))))
        op.synced = True
        with self._recorder.logged(op):
            with opened(root / op.file, os.O_WRONLY | os.O_CREAT | os.O_APPEND) as fd:
                write_content(fd, op)
                call("fsync", fd)
        return op.ok
