"""Damage blocks of a file's first stripe where they lie, while the nodes run.

    damage.py CLUSTER-FOLDER INODE N    N blocks of it, one bit each"""
import glob
import os
import sqlite3
import struct
import sys

from inventory import force_commits

KEY = struct.Struct(">QQII")
PLACE_BITS = 22
ALIGN = 64
UNIT = 4096


def rows(path, query, *values):
    with sqlite3.connect(f"file:{path}?mode=ro", uri=True) as db:
        return db.execute(query, values).fetchall()


def first_object(cluster, inode):
    force_commits(cluster)
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-*.db"):
        found = rows(path, "SELECT session, serial, object_offset FROM extent"
                           " WHERE ino = ? AND session > 0 ORDER BY offset LIMIT 1", inode)
        if found:
            return found[0]
    sys.exit(f"inode {inode} has no object")


def flip(blocks, place, length):
    """A bit in the middle of the payload of the record at a place."""
    segment = glob.glob(f"{blocks}/segments/{place >> PLACE_BITS:016x}-*.seg")[0]
    header = 52 + 4 * -(-length // UNIT)
    offset = (place & (1 << PLACE_BITS) - 1) * ALIGN + header + length // 2
    with open(segment, "r+b") as file:
        byte = os.pread(file.fileno(), 1, offset)[0]
        os.pwrite(file.fileno(), bytes([byte ^ 1]), offset)


cluster, inode, wanted = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
session, serial, offset = first_object(cluster, inode)
stripe = offset >> 20  # of 4 * 256 KiB
damaged = 0
for index in range(6):
    for blocks in sorted(glob.glob(f"{cluster}/node*/data/blocks")):
        found = rows(f"{blocks}/index.db", "SELECT place, length FROM block WHERE key = ? AND NOT damaged",
                     KEY.pack(session, serial, stripe, index))
        if found and damaged < wanted:
            flip(blocks, *found[0])
            damaged += 1
if damaged < wanted:
    sys.exit(f"only {damaged} blocks found")
