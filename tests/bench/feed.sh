#!/bin/bash
# The time from a change on one mount to its inotify event on another, and how many events of a
# burst arrive. Then both for a new tree, which `inotifywait -r` follows. Three nodes.
#
#   tests/bench/feed.sh BUILD-FOLDER [EVENTS [SAMPLES]]
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
N_NODES=3 N_SHARDS=4

up_and_mount
mkdir "$mnt/samples" "$mnt/burst"
sync "$mnt"
cluster mount "$work/listener" inotify >/dev/null
python3 - "$mnt" "$work/listener" "${2:-100000}" "${3:-30}" <<'END'
import itertools
import multiprocessing
import statistics
import sys
import time
from pathlib import Path

from watcher import Watcher

writer, listener = map(Path, sys.argv[1:3])
n_files, n_samples = -(-int(sys.argv[3]) // 3), int(sys.argv[4])
numbers = itertools.count()


def closed_file(name):
    (writer / name).write_text("x")
    began = time.monotonic()
    return watcher.wait(f"CLOSE_WRITE {name}") - began


def open_file(name):
    with open(writer / name, "wb", 0) as file:
        watcher.wait(f"CREATE {name}")
        file.write(b"x")
        began = time.monotonic()
        return watcher.wait(f"MODIFY {name}") - began


def measure(state, goes_on):
    samples = {closed_file: [], open_file: []}
    while not samples[open_file] or goes_on(len(samples[open_file])):
        for kind, values in samples.items():
            values.append(kind(f"samples/{next(numbers)}") * 1000)
            time.sleep(0.05)
    for kind, values in samples.items():
        print(f"{state}, {kind.__name__.replace('_', ' ')}: median {statistics.median(values):.0f} ms,",
              f"maximum {max(values):.0f} ms, of {len(values)}", flush=True)


def burst():
    began = time.monotonic()
    for i in range(n_files):
        (writer / f"burst/{i}").write_text("x")
    print(f"load: {n_files / (time.monotonic() - began):.0f} files/s", flush=True)


def new_tree(name, n, pause=0):
    paths = [Path(f"{name}/{i // 10}/{i}") for i in range(n)]
    closed = {}
    began = time.monotonic()
    for i, path in enumerate(paths):
        if i % 10 == 0:
            (writer / path.parent).mkdir(parents=True)
        (writer / path).write_text("x")
        closed[f"CLOSE_WRITE {path}"] = time.monotonic()
        if pause:
            time.sleep(pause)
    rate = len(paths) / (time.monotonic() - began)
    n_events = None
    while n_events != len(watcher.events):  # the watcher may miss the last one
        n_events = len(watcher.events)
        time.sleep(2)
    delays = [(watcher.times[event] - at) * 1000 for event, at in closed.items() if event in watcher.times]
    print(f"new tree, {name}: {rate:.0f} files/s,",
          f"median {statistics.median(delays):.0f} ms, maximum {max(delays):.0f} ms,",
          f"{len(delays)} of {len(paths)} files", flush=True)


with Watcher(listener) as watcher:
    measure("idle", lambda n: n < n_samples)
    load = multiprocessing.get_context("fork").Process(target=burst)
    began = time.monotonic()
    load.start()
    measure("under load", lambda _: load.is_alive())
    wanted = [f"{kind} burst/{i}" for i in range(n_files) for kind in ("CREATE", "MODIFY", "CLOSE_WRITE")]
    try:
        print(f"last event after {max(map(watcher.wait, wanted)) - began:.1f} s")
    finally:
        print(f"events: {sum(event in watcher.times for event in wanted)} of {len(wanted)}")
    new_tree("paced", n_files // 10, 0.001)
    new_tree("fast", n_files)
END
! grep "inotify has missed" "$work/cluster/mount.log"
