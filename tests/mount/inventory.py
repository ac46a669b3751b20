"""What the nodes of a cluster hold, against what the metadata says.

    inventory.py check CLUSTER-FOLDER   every block of every object is there once,
                                        every shard has its replicas, nothing is
                                        under way, and there is nothing else
    inventory.py count CLUSTER-FOLDER FROM
                                        rows of "SELECT * FROM FROM" in all shards
    inventory.py noise SEGMENT          overwrite a quarter of a segment file
    inventory.py rot DATA-DIRECTORY N   damage a node's blocks of the first N stripes
    inventory.py coding CLUSTER-FOLDER INODE...
                                        how the objects of files are stored: K+M[,zstd]
    inventory.py stored CLUSTER-FOLDER INODE
                                        bytes in the blocks of a file's objects"""
import contextlib
import functools
import glob
import os
import re
import sqlite3
import struct
import subprocess
import sys

INDEX_KEY = struct.Struct(">QQII")
REPLICAS = 5  # 2m + 1


def rows(path, query):
    """A node does not share its WAL index, so an open connection would hide later commits."""
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as db:
        return db.execute(query).fetchall()


@functools.cache
def force_commits(cluster):
    """A replica defers its commit until it is read. A status reads all that are up."""
    with open(f"{cluster}/cluster.conf") as conf:
        seeds = [line.split()[-1] for line in conf if line.startswith("address")]
    subprocess.run([os.environ["GABION_TEST_TOOL"], "status", "--cluster", ",".join(seeds)],
                   stdout=subprocess.DEVNULL)


def newest_shards(cluster):
    """For each shard the database that has applied most."""
    force_commits(cluster)
    newest = {}
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-*.db"):
        applied = rows(path, "SELECT applied FROM counter")[0][0]
        name = os.path.basename(path)
        if applied > newest.get(name, (-1, ""))[0]:
            newest[name] = (applied, path)
    return [path for _, path in newest.values()]


def wanted(cluster):
    blocks = set()
    for path in newest_shards(cluster):
        for session, serial, size, k, m, unit in rows(
                path, "SELECT session, serial, size, k, m, unit & 0x1ff000 FROM object WHERE live > 0"):
            for stripe in range(-(-size // (k * unit))):
                blocks.update((session, serial, stripe, i) for i in range(k + m))
    return blocks


def unfinished(cluster):
    """What is more, or less, than names, files and their blocks."""
    replicas = {}
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-*.db"):
        replicas.setdefault(os.path.basename(path), []).append(path.split("/")[-4])
    for name, nodes in replicas.items():
        if len(nodes) != REPLICAS:
            yield f"{name} is at {', '.join(sorted(nodes))}"
    for path in newest_shards(cluster):
        for what in ("repair", "intent", "lock", "object WHERE live = 0"):
            n = rows(path, f"SELECT count(*) FROM {what}")[0][0]
            if n > 0:
                yield f"{os.path.basename(path)} has {n} rows of {what}"


def check(cluster):
    left = list(unfinished(cluster))
    if left:
        sys.exit("; ".join(left))
    want = wanted(cluster)
    seen = {}
    extra = []
    for path in sorted(glob.glob(f"{cluster}/node*/data/blocks/index.db")):
        node = path.split("/")[-4]
        for (key,) in rows(path, "SELECT key FROM block"):
            key = INDEX_KEY.unpack(key)
            if key not in want or key in seen:
                extra.append((node, key, seen.get(key)))
            seen[key] = node
    missing = want - seen.keys()
    if extra or missing:
        sys.exit(f"{len(want)} blocks wanted, {len(missing)} missing: {sorted(missing)[:3]}, "
                 f"{len(extra)} too many: {extra[:3]}")
    print(f"{len(want)} blocks, each at one node")


def count(cluster, source):
    print(sum(rows(path, f"SELECT count(*) FROM {source}")[0][0] for path in newest_shards(cluster)))


def noise(path):
    size = os.path.getsize(path)
    with open(path, "r+b") as f:
        f.seek(size // 4)
        f.write(os.urandom(size // 4))


def rot(data, n_stripes):
    for path in glob.glob(f"{data}/blocks/segments/*.seg"):
        with open(path, "r+b") as f:
            content = f.read()
            for record in re.finditer(b"GBRC\x01\x01", content):
                stripe, _, length = struct.unpack_from("<III", content, record.start() + 32)
                if stripe < int(n_stripes):
                    f.seek(record.start() + length // 2)
                    f.write(os.urandom(16))


def coding(cluster, *inodes):
    """What the newest replicas of all shards say together, a line for each file."""
    found = {int(ino): set() for ino in inodes}
    for path in newest_shards(cluster):
        for ino, k, m, unit in rows(path, "SELECT DISTINCT ino, k, m, unit FROM extent JOIN object "
                                          f"USING (session, serial) WHERE ino IN ({','.join(map(str, found))})"):
            found[ino].add(f"{k}+{m}{',zstd' if unit & 1 else ''}")
    for codings in found.values():
        print(*sorted(codings))


def stored(cluster, ino):
    objects = {row for path in newest_shards(cluster)
               for row in rows(path, f"SELECT session, serial FROM extent WHERE ino = {int(ino)}")}
    lengths = {key: length for path in glob.glob(f"{cluster}/node*/data/blocks/index.db")
               for key, length in rows(path, "SELECT key, length FROM block")}
    print(sum(length for key, length in lengths.items() if INDEX_KEY.unpack(key)[:2] in objects))


if __name__ == "__main__":
    commands = {"check": check, "count": count, "noise": noise, "rot": rot, "coding": coding, "stored": stored}
    commands[sys.argv[1]](*sys.argv[2:])
