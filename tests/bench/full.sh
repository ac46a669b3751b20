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
# With BESIDE, it instead times overwrites at half full in alternating rounds of two builds, on tmpfs.
# It prints medians; a ratio above 1 means that the other build is faster. That needs a quiet machine and
# 12 GiB of memory. A round overwrites 0.7 times the file, because 0.6.0 runs out of space soon after.
#
#   BESIDE=OTHER-BUILD-FOLDER [ROUNDS=3] [PIECES_KIB=...] [TIMES=0.7] [DISK_MIB=...] full.sh BUILD-FOLDER
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$helpers/disks/small_disks.sh"
N_NODES=${NODES:-6}
pieces_kib=${PIECES_KIB:-4 64 1024}

remove_cluster() {
    cluster down >/dev/null
    umount "$work"/cluster/node*/data
    rm -rf "$work/cluster"
}

# In clock ticks, of the nodes and the mount.
cpu_time() {
    local pid
    for pid in $(cluster pids); do
        cat "/proc/$pid/stat"
    done | awk '{ sum += $14 + $15 } END { print sum }'
}

# time_round BUILD PIECE-KIB: sets $took to the microseconds and the CPU time. Both builds get the
# $live_mib of the first round. Larger pieces get larger disks, so that each round takes about 5 s.
time_round() {
    local build=$1 cpu start
    up_on_small_disks "${DISK_MIB:-$(($2 < 64 ? 400 : $2 < 1024 ? 1000 : 1300))}"
    live_mib=${live_mib:-$((offered_mib / 2))}
    overwrite "$live_mib" 1024 0
    remount # builds differ in what the filling leaves in the page cache
    cpu=$(cpu_time) start=${EPOCHREALTIME/[.,]/}
    overwrite "$live_mib" "$2" "${TIMES:-0.7}" || fail "$1, pieces of $2 KiB: $(df -m "$mnt")"
    took="$((${EPOCHREALTIME/[.,]/} - start)) $(($(cpu_time) - cpu))"
    remove_cluster
}

# compare PIECE-KIB: prints one row
compare() {
    local round own other rounds=() live_mib=
    for round in $(seq "${ROUNDS:-3}"); do
        ((round % 2 == 0)) || { time_round "$build" "$1"; own=$took; }
        time_round "$(realpath "$BESIDE")" "$1"
        other=$took
        ((round % 2 == 1)) || { time_round "$build" "$1"; own=$took; }
        rounds+=("$own $other")
    done
    python3 - "$live_mib" "$1" "${rounds[@]}" <<'EOF'
import sys
from statistics import median
mib, kib, *rounds = sys.argv[1:]
own, own_cpu, other, other_cpu = zip(*(map(int, line.split()) for line in rounds))
ratios = [a / b for a, b in zip(own, other)]
cpu_ratios = [a / b for a, b in zip(own_cpu, other_cpu)]
print(f"{mib:>5} MiB {kib:>5} KiB {median(own) / 1e6:6.1f} s {median(other) / 1e6:6.1f} s",
      f"{median(ratios):7.2f} ({min(ratios):.2f}-{max(ratios):.2f}) {median(cpu_ratios):10.2f}")
EOF
}

if [ -n "${BESIDE:-}" ]; then
    echo "     size     piece     time   beside   ratio     (range)  CPU ratio"
    for piece_kib in $pieces_kib; do
        compare "$piece_kib"
    done
    exit 0
fi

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
    remove_cluster
}

echo "  live      size     piece   blocks    disks dead at end  afterwards  after"
for level in ${LEVELS:-50 70 85}; do
    for piece_kib in $pieces_kib; do
        measure "$level" "$piece_kib"
    done
done
