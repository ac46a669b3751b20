#!/bin/bash
# gabion recover continues after all disks have lost synced writes, and renews a rolled-back node.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
mounts_need dir_placement=spread

# recover NODE OPTION...
recover() {
    "$build/ctl/gabion" recover --config "$work/cluster/node$1/storaged.conf" "${@:2}"
}

has_moved_aside() {
    compgen -G "$work/cluster/node$1/data/meta/damaged-*/shard-1.db" >/dev/null
}

start_and_check() {
    up_and_mount
    wait_healthy "$1"
    cmp "$work/file" "$mnt/file"
    gabion fsck >"$work/fsck" || fail "$1: $(cat "$work/fsck")"
    cluster down >/dev/null
}

up_and_mount
head -c 100K /dev/urandom | tee "$work/file" >"$mnt/file"
sync "$mnt/file"
expect_error "in use" recover 1 --discard-replicas
expect_error "exclude each other" recover 1 --discard-replicas --accept-older-log
cluster down >/dev/null

echo "one node is rolled back"
cp -a "$work/cluster/node1/data" "$work/older"
start_and_check "after a restart"
rm -r "$work/cluster/node1/data"
mv "$work/older" "$work/cluster/node1/data"
recover 1 --discard-replicas
expect_error "is missing" recover 1 --accept-older-log
start_and_check "with new replicas"

echo "all logs are older than their seals"
for id in $(node_ids); do
    cp -a "$work/cluster/node$id/data/meta" "$work/meta$id"
done
start_and_check "before the loss"
for id in $(node_ids); do
    cp "$work/meta$id"/*.db "$work/cluster/node$id/data/meta"
    cluster start "$id"
    wait_until 60 has_moved_aside "$id" || fail "node $id accepts an older log by itself"
done
cluster down >/dev/null
for id in $(node_ids); do
    recover "$id" --accept-older-log | contains "shard 1" || fail "node $id has no replicas"
done
start_and_check "with the older logs"
