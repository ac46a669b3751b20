#!/bin/bash
# The cost of an operation with N and with 10 N files, the peak memory, and the disk used.
#
#   tests/bench/scale.sh BUILD-FOLDER [N [tree|flat [FILE-BYTES [SHARDS]]]]
#
# The defaults are 100000, tree, 200 and 16; N is a multiple of 1000. Each operation starts on
# a new mount. "cpu" is that of the nodes and the mount, and depends little on other load.
# In the end all files are deleted. The disk is measured after SETTLE_S seconds (default 30).
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

n=${2:-100000} layout=${3:-tree} size=${4:-200} N_SHARDS=${5:-16}
count=$((n / 5 < 20000 ? n / 5 : 20000))
MOUNT_OPTIONS=dir_placement=auto${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
SETTLE_S=${SETTLE_S:-30}

# files OPERATION FIRST END
files() {
    python3 "$top/tests/bench/scale_files.py" "$1" "$layout" "$mnt/files" "$2" "$3" "$count" "$size"
}

# peak_mib PID...: the largest peak resident size
peak_mib() {
    local pid
    for pid in "$@"; do
        awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status"
    done | sort -n | tail -n 1
}

mount_peak_mib() {
    peak_mib "$(cluster pids | tail -n 1)"
}

# measure OPERATION FIRST END
measure() {
    local ticks_before begin n_files
    remount
    ticks_before=$(ticks) begin=$EPOCHREALTIME
    n_files=$(files "$@")
    awk -v name="$1" -v s="$begin" -v e="$EPOCHREALTIME" -v ticks=$(($(ticks) - ticks_before)) -v hz="$(getconf CLK_TCK)" \
        -v n="$n_files" -v mib="$(mount_peak_mib)" \
        'BEGIN { printf "%s %.1f %.1f %d\n", name, (e - s) * 1e6 / n, ticks / hz * 1e6 / n, mib }' >>"$work/figures"
}

# report LABEL
report() {
    sleep "$SETTLE_S"
    echo "$1: peak of a node $(peak_mib "${nodes[@]}") MiB, disk of all nodes" \
        "$(du -smc "$work"/cluster/node*/ | awk 'END { print $1 }') MiB," \
        "of the largest $(du -sm "$work"/cluster/node*/ | sort -n | awk 'END { print $1 }') MiB"
}

# stage FIRST END: add these files, and measure with them
stage() {
    files create "$1" $(($2 - count)) >/dev/null
    echo "$2 files: peak of the mount that wrote them $(mount_peak_mib) MiB"
    measure create $(($2 - count)) "$2"
    report "$2 files"
    for operation in stat list read remove; do
        measure $operation "$1" "$2"
    done
}

up_and_mount
mapfile -t nodes < <(cluster pids | head -n "$N_NODES")
mkdir "$mnt/files"
stage 0 "$n"
stage "$n" $((10 * n))
awk 'BEGIN { printf "%-7s %24s %24s %14s\n", "", "time, us", "cpu, us", "mount, MiB" }
     !($1 in time) { time[$1] = $2; cpu[$1] = $3; mib[$1] = $4; next }
     { printf "%-7s %8.1f %8.1f %5.2fx %8.1f %8.1f %5.2fx %7d %6d\n", $1, time[$1], $2, $2 / time[$1],
           cpu[$1], $3, cpu[$1] ? $3 / cpu[$1] : 0, mib[$1], $4 }' "$work/figures"
rm -r "$mnt/files"
report "no files"
