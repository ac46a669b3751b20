#!/bin/bash
# A snapshot or a backup has what was closed before the command. A snapshot shows one moment
# of all mounts and shards.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 4
mounts_need dir_placement=spread
other=$work/other

up_and_mount
cluster mount "$other" dirsync >/dev/null
mkdir -p "$mnt"/{closed,ring,turns}/{0..5}
touch "$mnt"/ring/0/{0..2}
sync "$mnt/ring/0"

# Files circle through the shards, and the two mounts count in turn.
python3 - "$mnt" "$other" "$work/stop" 2>"$work/load.ring" <<'PYTHON' &
import itertools, os, sys
from concurrent.futures import ThreadPoolExecutor

*mounts, stop = sys.argv[1:]

def steps():
    return itertools.takewhile(lambda _: not os.path.exists(stop), itertools.count())

def circle(name):
    for i in steps():
        os.rename(f"{mounts[1]}/ring/{i % 6}/{name}", f"{mounts[1]}/ring/{(i + 1) % 6}/{name}")

def count():
    for i in steps():
        with open(f"{mounts[i % 2]}/turns/{i % 6}/{i}", "w") as file:
            os.fsync(file.fileno())

with ThreadPoolExecutor(4) as pool:
    for job in [pool.submit(count)] + [pool.submit(circle, name) for name in range(3)]:
        job.result()
PYTHON
loads+=($!)

n_snapshots=$(sized 15 200)
for i in $(seq "$n_snapshots"); do
    mkdir -p "$mnt/closed/$((i % 6))/$i/new"
    seq $((i * 1000)) >"$mnt/closed/$((i % 6))/$i/new/file"
    gabion snapshot create / "$i" --json
done
touch "$work/stop"
end_loads

for i in $(seq "$n_snapshots"); do
    at=$other/.snapshots/$i
    seq $((i * 1000)) | cmp - "$at/closed/$((i % 6))/$i/new/file" || fail "snapshot $i lacks a closed file"
    [ "$(find "$at/ring" -type f -printf '%f\n' | sort | xargs)" = "0 1 2" ] ||
        fail "snapshot $i has half a rename: $(find "$at/ring" -type f)"
    find "$at/turns" -type f -printf '%f\n' | sort -n | awk '$1 != NR - 1 { exit 1 }' ||
        fail "snapshot $i has a file without an earlier one"
done

echo "without the load, whose fsync also flushes the mount"
mkdir -p "$mnt/closed/0/quiet/new"
echo quiet >"$mnt/closed/0/quiet/new/file"
gabion snapshot create / quiet
[ "$(cat "$other/.snapshots/quiet/closed/0/quiet/new/file")" = quiet ] || fail "the snapshot lacks a closed file"
mkdir -p "$mnt/closed/0/last/new"
echo last >"$mnt/closed/0/last/new/deferred"
PATH=$build/storaged:$PATH gabion backup "$work/backup"
[ "$(find "$work/backup" -name '*.db' -exec sqlite3 {} "SELECT size FROM dentry JOIN inode USING (ino)
    WHERE name = CAST('deferred' AS BLOB)" \;)" = 5 ] || fail "the backup lacks a closed file"

if is_long_form; then
    echo "a mount that hangs is reported, and its lease delays a path only until it expires"
    cluster umount "$other"
    mkdir -p "$mnt/closed/0/leased/a/b"
    sync "$mnt/closed/0/leased/a/b"
    pause_processes "$(mount_pid)"
    gabion snapshot create / late --json | grep '"late_mounts": *1'
    gabion snapshot create /closed/0/leased/a/b
fi
check_metadata
