#!/bin/bash
# Random overwrites of large files in a nearly full cluster, each on a new one. Every node has ext4
# on a loop device in memory. For each level of live data and size of pieces it prints, per byte
# overwritten, the bytes of blocks that the nodes store and all bytes that their disks receive. Then
# follow the dead bytes per hundred live ones. Exits with 1 if a floor is missed: no write fails, and
# within ten minutes at most a tenth is dead.
#
#   [LEVELS='50 70 85'] [PIECES_KIB='4 64 1024'] [TIMES=3] [NODES=6] [DISK_MIB=256] [WRITERS=1]
#       full.sh BUILD-FOLDER
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$helpers/disks/small_disks.sh"
N_NODES=${NODES:-6}
times=${TIMES:-3}

make_disk() {
    mkfs.ext4 -q -m 0 -b 4096 -T largefile -N 1024 -E lazy_itable_init=0,lazy_journal_init=0 \
        "$2.img" "$1M" >/dev/null
    mount -o loop "$2.img" "$2"
    rmdir "$2/lost+found"
}

# By the count of the devices.
written_size() {
    local dir device sectors=0
    for dir in "$work"/cluster/node*/data; do
        sync -f "$dir"
        device=$(findmnt -no MAJ:MIN "$dir" | xargs)
        sectors=$((sectors + $(awk '{ print $7 }' "/sys/dev/block/$device/stat")))
    done
    echo $((sectors * 512))
}

measure() {
    local stored written at_end start
    up_on_small_disks "${DISK_MIB:-256}"
    add_writers "${WRITERS:-1}"
    fill_image "$1"
    stored=$(sum_metric gabion_blocks_put_bytes_total) written=$(written_size)
    overwrite "$live_mib" "$2" "$times" || fail "$1 % live, pieces of $2 KiB: $(df -m "$mnt")"
    stored=$(($(sum_metric gabion_blocks_put_bytes_total) - stored))
    written=$(($(written_size) - written)) at_end=$(dead_permille) start=$SECONDS
    wait_until 600 has_few_dead_bytes || fail "$(dead_permille) per thousand stay dead"
    awk "BEGIN { size = $live_mib * 1048576 * $times
        printf \"%4d %% %5d MiB %5d KiB %8.2f %8.2f %9.1f %% %9.1f %% %4d s\n\", $1, $live_mib, $2,
        $stored / size, $written / size, $at_end / 10, $(dead_permille) / 10, $SECONDS - $start }"
    remount
    overwrite
    cluster down >/dev/null
    umount "$work"/cluster/node*/data
    rm -rf "$work/cluster"
}

echo "  live      size     piece   blocks    disks dead at end  afterwards  after"
for level in ${LEVELS:-50 70 85}; do
    for piece_kib in ${PIECES_KIB:-4 64 1024}; do
        measure "$level" "$piece_kib"
    done
done
