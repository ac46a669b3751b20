#!/bin/bash
# A node loses blocks, running or stopped. The first status that says "healthy"
# afterwards is true: the blocks are back, without a command.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

data=$work/cluster/node3/data

write_files() {
    local i
    for i in 1 2 3; do
        dd if=/dev/urandom of="$mnt/$1$i" bs=100K count=1 conv=fsync status=none
    done
}

is_complete() {
    gabion fsck --json >"$work/fsck" 2>&1
}

# With three copies on three nodes, all nodes hold the same number of blocks.
check_repaired() {
    wait_until 120 gabion status --json >"$work/status" || fail "$1: not repaired: $(gabion status)"
    tail -1 "$work/status" | python3 -c 'import json, sys
sys.exit(len({node["blocks"] for node in json.load(sys.stdin)["nodes"]}) != 1)' ||
        fail "$1: healthy without its blocks: $(tail -1 "$work/status")"
    is_complete || fail "$1: healthy, but fsck says: $(cat "$work/fsck")"
}

up_and_mount --nodes 3 --shards 1
write_files a
wait_healthy "at the start"

echo "a segment is truncated while the node runs"
truncate -s 150K "$data"/blocks/segments/*
check_repaired "truncated"

echo "the data directory is rolled back to an earlier clean stop"
cluster stop 3
cp -a "$data" "$work/older"
cluster start 3
wait_healthy "after a clean restart"
write_files b
wait_healthy "after more writes"
cluster stop 3
rm -r "$data"
mv "$work/older" "$data"
cluster start 3
check_repaired "rolled back"

echo "the blocks are rolled back to a snapshot of the running node, which looks like a crash"
sleep 4 # the leader samples the node's log, or else it checks all objects
gabion df &>/dev/null
signal_nodes STOP 3
cp -a "$data/blocks" "$work/snapshot"
signal_nodes CONT 3
write_files c
wait_healthy "after the snapshot"
cluster kill 3
rm -r "$data/blocks"
mv "$work/snapshot" "$data/blocks"
cluster start 3
check_repaired "rolled back to a snapshot"

echo "the directory of blocks is removed while the node runs"
rm -r "$data/blocks"
check_repaired "removed"
