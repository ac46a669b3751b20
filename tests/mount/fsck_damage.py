"""Takes a directory that lies in the root away from the databases of its shard,
on all nodes: a name of shard 0 leads nowhere then.

fsck_damage.py DIR, the state folder of dev-cluster; no node runs
"""

import glob
import sys

import page_stamp

NAME_OF_ANOTHER_SHARD = """
    SELECT ino FROM dentry WHERE parent = 1
    AND ino >> 53 > (SELECT value FROM meta WHERE key = 'last_slot') LIMIT 1
"""


def main(cluster):
    first = glob.glob(f"{cluster}/node*/data/meta/shard-0.db")[0]
    with page_stamp.edit(first) as db:
        ino = db.execute(NAME_OF_ANOTHER_SHARD).fetchone()[0]
    n = 0
    for path in glob.glob(f"{cluster}/node*/data/meta/shard-*.db"):
        with page_stamp.edit(path) as db:
            n += db.execute("DELETE FROM inode WHERE ino = ?", (ino,)).rowcount
    if n == 0:
        sys.exit(f"no database has inode {ino}")


main(*sys.argv[1:])
