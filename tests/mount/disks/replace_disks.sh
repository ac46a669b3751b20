#!/bin/bash
# When gabion repair has returned, the next disk can be replaced.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=4

up_and_mount
echo kept >"$mnt/file"
cluster umount "$mnt"
for id in $(node_ids); do
    cluster kill "$id"
    rm -r "$work/cluster/node$id/data"
    mkdir "$work/cluster/node$id/data"
    cluster start "$id"
    said=$(gabion repair)
    [[ $said == *"1 more node may fail"* ]] || fail "after node $id: $said"
done
cluster mount "$mnt"
[ "$(cat "$mnt/file")" = kept ] || fail "the file is lost"
