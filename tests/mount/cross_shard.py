"""Files that move between directories of different shards.

cross_shard.py place TOP N_SHARDS    make TOP/0, TOP/1, ..., each in that shard
cross_shard.py fill DIR N            write N files, each with its name as content
cross_shard.py shuffle TOP SEED STOP move the files at random between TOP's directories, and link
                                     some into TOP/3, until the file STOP exists; print their paths
cross_shard.py check TOP N           each file is in exactly one directory, whole
cross_shard.py entries               add up the log indexes in `gabion status --json` on stdin
"""
import collections
import itertools
import json
import os
import random
import sys

SLOTS = 1024
PLACES = "012"  # TOP/3 has the additional links


def shard_of(path, n_shards):
    return (os.stat(path).st_ino >> 41) % SLOTS * n_shards // SLOTS


def place(top, n_shards):
    missing = set(range(int(n_shards)))
    os.mkdir(top)
    for i in range(1000):
        os.mkdir(f"{top}/new{i}")
        shard = shard_of(f"{top}/new{i}", int(n_shards))
        if shard in missing:
            os.rename(f"{top}/new{i}", f"{top}/{shard}")
            missing.remove(shard)
        else:
            os.rmdir(f"{top}/new{i}")
        if not missing:
            return
    sys.exit(f"no directory is in shards {missing}")


def fill(directory, n):
    for i in range(int(n)):
        with open(f"{directory}/{i}", "x", encoding="ascii") as file:
            file.write(str(i))


def shuffle(top, seed, stop):
    rng = random.Random(seed)
    places = {name: place for place in PLACES for name in os.listdir(f"{top}/{place}")}
    linked = set(os.listdir(f"{top}/3"))
    for step in itertools.count():
        name = rng.choice(sorted(places))
        if rng.random() < 0.7:
            target = rng.choice([place for place in PLACES if place != places[name]])
            os.rename(f"{top}/{places[name]}/{name}", f"{top}/{target}/{name}")
            places[name] = target
        elif name in linked:
            os.unlink(f"{top}/3/{name}")
            linked.remove(name)
        else:
            os.link(f"{top}/{places[name]}/{name}", f"{top}/3/{name}")
            linked.add(name)
        if step == 1000:
            print("running", flush=True)
        if os.path.exists(stop):
            break
    descriptor = os.open(top, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)
    for name, place in places.items():
        print(f"{place}/{name}")


def check(top, n):
    paths = collections.defaultdict(list)
    for directory in PLACES + "3":
        for name in os.listdir(f"{top}/{directory}"):
            paths[name].append(f"{top}/{directory}/{name}")
    assert sorted(map(int, paths)) == list(range(int(n))), "a file is lost"
    for name, found in paths.items():
        assert sum(f"{top}/3/" not in path for path in found) == 1, found
        for path in found:
            assert os.stat(path).st_nlink == len(found), found
            with open(path, encoding="ascii") as file:
                assert file.read() == name, path


def entries():
    print(sum(shard["applied"] for shard in json.load(sys.stdin)["shards"]))


COMMANDS = {"place": place, "fill": fill, "shuffle": shuffle, "check": check, "entries": entries}
COMMANDS[sys.argv[1]](*sys.argv[2:])
