#!/bin/bash
# The copies that a backup needs must fit together, or they leave no room for the replicas.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$here/small_disks.sh"
N_NODES=1 N_SHARDS=16
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

up_on_small_disks 100 --set-node reserve=8M
wait_healthy "at the start"
disk=$work/cluster/node1/data
fallocate -l $(($(df --output=avail -B1 "$disk" | tail -1) - (6 << 20))) "$disk/ballast"
expect_error "not enough disk space" gabion backup "$work/backup"
! grep 'disk is full\|cannot copy the metadata database' "$work/cluster/node1/log" ||
    fail "the copies have filled the disk"
rm "$disk/ballast"
gabion backup "$work/backup" >/dev/null || fail "no backup with room"
