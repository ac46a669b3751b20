"""rsync and cp on trees with the sizes of real files. Every copy is compared with its source.

A row ends when the tool, an fsync of the copy's root and a sync of the machine have returned.
"""
import functools
import math
import os
import random
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from benchmark.systems import run
from benchmark.workloads import MIB, Job, Row

# The number of files, their median size, and the deviation of the size's logarithm.
TREES = {"source": (1000, 6e3, 1.3), "documents": (400, 1e5, 1.2), "photos": (60, 3.5e6, 0.4)}
IMAGE_MIB = 768


def write_image(root: Path, scale: int) -> None:
    """A disk image of which a quarter is allocated, in scattered pieces."""
    choose = random.Random("image")
    with open(root / "disk.img", "wb") as image:
        image.truncate(IMAGE_MIB * MIB * scale)
        for slot in range(IMAGE_MIB * scale):
            image.seek(slot * MIB)
            image.write(os.urandom(choose.choice([0, 0, 0, 0, 4096, 65536, MIB, MIB])))


def write_files(root: Path, kind: str, scale: int) -> None:
    choose = random.Random(kind)
    count, median, deviation = TREES[kind]
    for number in range(count * scale):
        folder = root / str(number // 200) / str(number // 20)
        folder.mkdir(parents=True, exist_ok=True)
        size = int(choose.lognormvariate(math.log(median), deviation))
        (folder / f"file{number}").write_bytes(os.urandom(size))


def write_tree(root: Path, kind: str, scale: int) -> None:
    """The same names and sizes each time, with new contents."""
    root.mkdir(exist_ok=True)
    if kind == "image":
        write_image(root, scale)
    else:
        write_files(root, kind, scale)


def copy_tree(kind: str, job: Job) -> Iterator[Row]:
    tree, out = job.scratch / kind, job.scratch / "out"
    copy, other = job.root / "copy", job.root / "other"
    rsync = ["rsync", "-aS" if kind == "image" else "-a"]
    unit, amount = (("MB/s", IMAGE_MIB * MIB / 1e6) if kind == "image"
                    else ("files/s", TREES[kind][0]))

    def measure(name: str, command: list[str], source: Path, target: Path) -> Row:
        job.system.drop_caches()
        if source == tree:  # the local side of the copy is not under test
            run("sh", "-c", 'find "$0" -type f -exec cat {} + >/dev/null', tree)
        start = time.monotonic()
        run(*command, f"{source}/", target)
        run("sync", target)
        os.sync()
        rate = amount * job.scale / (time.monotonic() - start)
        run("diff", "-r", tree, target)
        return Row(f"{kind}: {name}", unit, rate, mean="copies")

    write_tree(tree, kind, job.scale)
    yield measure("rsync, new", rsync, tree, copy)
    yield measure("cp -a", ["cp", "-a"], tree, other)
    write_tree(tree, kind, job.scale)
    yield measure("rsync, all changed", [*rsync, "--ignore-times"], tree, copy)
    yield measure("rsync, out", rsync, copy, out)
    for path in copy, other, out, tree:
        shutil.rmtree(path)


COPIES: dict[str, Callable[[Job], Iterator[Row]]] = {
    kind: functools.partial(copy_tree, kind) for kind in (*TREES, "image")}
