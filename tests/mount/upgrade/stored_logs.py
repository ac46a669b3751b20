"""The ops that the replicas of a dev-cluster have in their Raft logs, but not in their databases.

    stored_logs.py CLUSTER OPS               print how many there are of each; fail unless all occur
    stored_logs.py CLUSTER OPS --has OP...   fail unless these occur in a log, applied or not

OPS is the message Op of the release's metadata.proto. The cluster's files are only copied, so the
nodes may run. Entries that only a redo log has are not counted.
"""
import collections
import contextlib
import re
import shutil
import sqlite3
import sys
import tempfile
from pathlib import Path

BATCH_OP = 2
ENTRY_OPS = 1
VARINT, LENGTH_DELIMITED = 0, 2
FIXED_SIZES = {1: 8, 5: 4}


def read_varint(data, at):
    value = shift = 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return value, at


def nested(message):
    """The number and the bytes of each length-delimited field of a protobuf message."""
    at = 0
    while at < len(message):
        tag, at = read_varint(message, at)
        if tag & 7 == VARINT:
            _, at = read_varint(message, at)
        elif tag & 7 == LENGTH_DELIMITED:
            size, at = read_varint(message, at)
            yield tag >> 3, message[at:at + size]
            at += size
        else:
            at += FIXED_SIZES[tag & 7]


@contextlib.contextmanager
def open_copy(path):
    with tempfile.TemporaryDirectory() as folder:
        for file in path.parent.glob(f"{path.name}*"):
            if file.name in (path.name, f"{path.name}-wal"):
                shutil.copy(file, folder)
        with contextlib.closing(sqlite3.connect(f"{folder}/{path.name}")) as db:
            db.execute("PRAGMA synchronous = OFF")
            yield db


def applied_index(meta, shard):
    with open_copy(meta / f"shard-{shard}.db") as db:
        return db.execute("SELECT applied FROM counter").fetchone()[0]


def read_entries(meta, only_unapplied):
    with open_copy(meta / "raft.db") as log:
        for shard, trimmed in log.execute(
                "SELECT grp, coalesce(idx, 0) FROM replica LEFT JOIN snapshot USING (grp)"):
            applied = applied_index(meta, shard) if only_unapplied else 0
            # A log gets a snapshot only once the database is durable up to there.
            if only_unapplied and trimmed > applied:
                sys.exit(f"{meta}: no power cut leaves shard {shard} at {applied}, "
                         f"below its snapshot at {trimmed}")
            yield from (((shard, index), data) for index, data in log.execute(
                "SELECT idx, data FROM entry WHERE grp = ? AND idx > ? AND kind = ?",
                (shard, applied, ENTRY_OPS)))


def count_ops(metas, names, only_unapplied):
    entries = dict(entry for meta in metas for entry in read_entries(meta, only_unapplied))
    ops = (op for batch in entries.values() for field, op in nested(batch) if field == BATCH_OP)
    return collections.Counter(
        names[number] for op in ops for number, _ in nested(op) if number in names)


def main(cluster, ops, option=None, *wanted):
    body = re.search(r"oneof body \{(.*?)\}", Path(ops).read_text(), re.DOTALL)[1]
    names = {int(number): name for name, number in re.findall(r"(\w+) = (\d+);", body)}
    metas = sorted(Path(cluster).glob("node*/data/meta"))
    if option == "--has":
        sys.exit(not set(wanted) <= set(count_ops(metas[:2], names, only_unapplied=False)))
    counts = count_ops(metas, names, only_unapplied=True)
    print(f"unapplied, of {len(names)} ops:", *(f"{op}={n}" for op, n in sorted(counts.items())))
    missing = set(names.values()) - set(counts)
    if missing:
        sys.exit(f"no log has an unapplied {', '.join(sorted(missing))}")


if __name__ == "__main__":
    main(*sys.argv[1:])
