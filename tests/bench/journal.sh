#!/bin/bash
# How much of a stream reaches the disk that has the client's journal. Any sync of that disk writes
# the unsettled bytes, so it is an ext4 of its own.
#
#   tests/bench/journal.sh BUILD-FOLDER [GiB]
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
gib=${2:-10}

written() {
    awk '{ print $7 * 512 }' "/sys/dev/block/$(mountpoint -d "$GABION_MOUNT_STATE")/stat"
}

truncate -s 2G "$work/disk"
mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 "$work/disk"
mount -o loop "$work/disk" "$GABION_MOUNT_STATE"
head -c 64M /dev/urandom >"$work/data"
up_and_mount
sync -f "$GABION_MOUNT_STATE"
before=$(written) start=$SECONDS
for ((i = 0; i < gib * 16; i++)); do
    cat "$work/data"
done | dd of="$mnt/stream" bs=1M iflag=fullblock conv=fsync status=none
seconds=$((SECONDS - start))
! grep "each change is committed" "$work/cluster/mount.log" || fail "the mount has no journal"
cluster umount "$mnt"
sync -f "$GABION_MOUNT_STATE"
awk -v bytes=$(($(written) - before)) -v gib="$gib" -v s=$seconds \
    'BEGIN { printf "%d GiB in %d s: %.1f MiB, or %.2f %%, reached the disk\n", gib, s, bytes / 2 ^ 20, 100 * bytes / gib / 2 ^ 30 }'
