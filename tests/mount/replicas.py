"""The replicas of the metadata shards of a dev-cluster, seen through their
databases. Usage:

    replicas.py caught-up DIR SECONDS  wait until every replica has applied what
                                       any had applied when this began
    replicas.py settled DIR SECONDS    wait until all have applied the same for a
                                       second
    replicas.py equal DIR              compare all tables; the nodes do not run.
                                       Exit code 2: not all have applied the same

DIR is the state folder of dev-cluster."""
import glob
import os
import re
import shutil
import sqlite3
import sys
import tempfile
import time

from inventory import force_commits


def databases(cluster):
    """shard -> {node: path}"""
    shards = {}
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-*.db"):
        node, shard = re.fullmatch(r".*/node(\d+)/data/meta/shard-(\d+)\.db", path).groups()
        shards.setdefault(int(shard), {})[int(node)] = path
    return shards


def applied(path):
    """Of a database that is in use; None when it cannot be read just now."""
    try:
        db = sqlite3.connect(f"file:{path}?mode=ro", uri=True, timeout=0.1)
        try:
            return db.execute("SELECT applied FROM counter").fetchone()[0]
        finally:
            db.close()
    except sqlite3.OperationalError:
        return None


def all_applied(cluster):
    return {(shard, node): applied(path)
            for shard, nodes in databases(cluster).items() for node, path in nodes.items()}


def lagging(state, wanted):
    return [f"shard {shard} on node {node}: {index} < {wanted[shard]}"
            for (shard, node), index in sorted(state.items()) if index is None or index < wanted[shard]]


def wait_caught_up(cluster, seconds):
    end = time.monotonic() + seconds
    wanted = {}
    force_commits(cluster)
    for (shard, _), index in all_applied(cluster).items():
        wanted[shard] = max(wanted.get(shard, 0), index or 0)
    while behind := lagging(all_applied(cluster), wanted):
        if time.monotonic() > end:
            print("\n".join(behind))
            return 1
        time.sleep(0.3)
    return 0


def wait_settled(cluster, seconds):
    end = time.monotonic() + seconds
    last, since = None, 0
    while time.monotonic() < end:
        state = all_applied(cluster)
        by_shard = {}
        for (shard, _), index in state.items():
            by_shard.setdefault(shard, set()).add(index)
        if any(len(indexes) > 1 or None in indexes for indexes in by_shard.values()):
            last = None
        elif state != last:
            last, since = state, time.monotonic()
        elif time.monotonic() - since > 1.5:
            return 0
        time.sleep(0.3)
    print(f"not settled: {state}")
    return 1


def content(path, scratch):
    """All rows of all tables, of a copy: opening one that was not closed would
    change it."""
    copy = f"{scratch}/copy.db"
    for end in ("", "-wal"):
        if os.path.exists(path + end):
            shutil.copyfile(path + end, copy + end)
    db = sqlite3.connect(copy)
    db.text_factory = bytes
    names = [row[0].decode() for row in db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
    tables = {name: sorted(map(repr, db.execute(f"SELECT * FROM {name}"))) for name in sorted(names)}
    db.close()
    for end in ("", "-wal", "-shm"):
        if os.path.exists(copy + end):
            os.unlink(copy + end)
    return tables


def compare(shard, node, tables, other, other_tables):
    for name in sorted(set(tables) | set(other_tables)):
        mine, others = tables.get(name, []), other_tables.get(name, [])
        if mine != others:
            print(f"shard {shard}, table {name}: nodes {node} and {other} differ")
            for sign, rows in (("-", set(mine) - set(others)), ("+", set(others) - set(mine))):
                print("\n".join(f"  {sign} {row[:200]}" for row in sorted(rows)[:5]))


def check_equal(cluster):
    rc = 0
    with tempfile.TemporaryDirectory(dir=cluster) as scratch:
        for shard, nodes in sorted(databases(cluster).items()):
            contents = {node: content(path, scratch) for node, path in sorted(nodes.items())}
            first, *others = contents
            if any(contents[node]["counter"] != contents[first]["counter"] for node in others):
                rc = rc or 2
            for node in others:
                if contents[node] != contents[first]:
                    compare(shard, first, contents[first], node, contents[node])
                    rc = rc or 1
    return rc


def main():
    command, cluster, *seconds = sys.argv[1:]
    if command == "caught-up":
        return wait_caught_up(cluster, float(seconds[0]))
    if command == "settled":
        return wait_settled(cluster, float(seconds[0]))
    return check_equal(cluster)


sys.exit(main())
