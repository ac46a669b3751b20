#!/bin/bash
# A full node keeps its replicas in service: the default reserve has room for the logs of all shards,
# and the copies that a backup needs must fit together.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$here/small_disks.sh"
N_NODES=1 N_SHARDS=16
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

mounts_need dir_placement=spread
up_on_small_disks 70
wait_healthy "at the start"
disk=$work/cluster/node1/data

# expect_replicas_in_service CULPRIT
expect_replicas_in_service() {
    ! grep 'disk is full\|out of service\|cannot copy the metadata database' "$work/cluster/node1/log" ||
        fail "$1 have filled the disk"
}

mkdir "$mnt"/dir{1..64}
touch "$mnt"/dir{1..64}/file{1..4}
sync "$mnt"
! dd if=/dev/zero of="$mnt/fill" bs=1M count=70 conv=fsync 2>"$work/dd" || fail "the disk is not full"
grep -q 'No space left' "$work/dd" || fail "not ENOSPC: $(cat "$work/dd")"

echo "all shards of a full cluster change"
for dir in "$mnt"/dir*; do
    rm -r "$dir"
    sync "$mnt"
done
expect_replicas_in_service "the logs"

echo "there is room for some copies, but not for all"
fallocate -l $(($(df --output=avail -B1 "$disk" | tail -1) - (10 << 20))) "$disk/ballast"
expect_error "not enough disk space" gabion backup "$work/backup"
expect_replicas_in_service "the copies"
rm "$disk/ballast" "$mnt/fill"
wait_until 60 gabion backup "$work/backup" >/dev/null || fail "no backup with room"
