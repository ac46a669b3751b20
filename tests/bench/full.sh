#!/bin/bash
# Random overwrites of one file in a nearly full cluster, each on a new one. For each level of
# live data and size of pieces it prints the bytes of blocks that the nodes store per byte
# overwritten, parity included, and the dead bytes per hundred live ones. Exits with 1 if a floor is
# missed: no write fails, and within ten minutes at most a tenth is dead.
#
#   [LEVELS='50 70 85'] [PIECES_KIB='4 64 1024'] [TIMES=3] [NODES=6] [DISK_MIB=256] full.sh BUILD-FOLDER
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$helpers/disks/small_disks.sh"
N_NODES=${NODES:-6} N_SHARDS=4
times=${TIMES:-3}

measure() {
    local before stored at_end
    up_on_small_disks "${DISK_MIB:-256}"
    fill_image "$1"
    before=$(sum_metric gabion_blocks_put_bytes_total)
    overwrite "$live_mib" "$2" "$times" || fail "$1 % live, pieces of $2 KiB: $(df -m "$mnt")"
    stored=$(($(sum_metric gabion_blocks_put_bytes_total) - before))
    at_end=$(dead_permille)
    wait_until 600 has_few_dead_bytes || fail "$(dead_permille) per thousand stay dead"
    awk "BEGIN { printf \"%4d %% %5d MiB %5d KiB %8.2f %9.1f %% %9.1f %%\n\", $1, $live_mib, $2,
        $stored / ($live_mib * 1048576 * $times), $at_end / 10, $(dead_permille) / 10 }"
    remount
    overwrite
    cluster down >/dev/null
    umount "$work"/cluster/node*/data
    rm -rf "$work/cluster"
}

echo "  live      size     piece   stored dead at end  afterwards"
for level in ${LEVELS:-50 70 85}; do
    for piece_kib in ${PIECES_KIB:-4 64 1024}; do
        measure "$level" "$piece_kib"
    done
done
