#!/bin/bash
# A busy mount uses express connections, unless it or the node has them switched off.
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

log=$work/cluster/node1/log

# The node starts a thread for its first express connection.
has_had_express() {
    cat "/proc/$(cat "$work/cluster/node1/pid")"/task/*/comm | contains rpc-express
}

write_file() {
    dd if=/dev/urandom of="$mnt/file" bs=1M count=24 conv=fsync status=none
}

writes_by_express() {
    write_file
    has_had_express
}

check_unused() {
    for _ in 1 2 3 4; do write_file; done
    ! has_had_express || fail "$1 has express connections switched off in vain"
}

start_cluster --nodes 1 --shards 1
cluster stop 1 >/dev/null
echo "express = no" >>"$work/cluster/node1/storaged.conf"
cluster start 1 >/dev/null
cluster mount "$mnt" >/dev/null
check_unused "the node"

cluster down >/dev/null
sed -i '/^express/d' "$work/cluster/node1/storaged.conf"
start_cluster
cluster mount "$mnt" express=no >/dev/null
check_unused "the mount"

cluster umount "$mnt"
cluster mount "$mnt" >/dev/null
wait_until 60 writes_by_express || fail "the mount uses no express connection"
! grep -E 'versions of gRPC|has not checked|refused=connection' "$log" || fail "the node's check of gRPC has not passed"
