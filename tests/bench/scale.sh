#!/bin/bash
# The cost of an operation with N and with 10 N files, the peak memory, and the disk used.
#
#   tests/bench/scale.sh BUILD-FOLDER [N [tree|flat [ROUNDS [OPERATION...]]]]
#
# The defaults are 100000, tree, 5 and all operations; N is a multiple of 10000. Each size has a
# cluster of its own, and the two take turns. Each operation starts on a new mount. "cpu" is that
# of the nodes and the mount. KEEP names a folder that keeps the clusters for further runs.
# The operation rm removes all files, so it runs only if it is given, and only in the last round.
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

n=${2:-100000} layout=${3:-tree} rounds=${4:-5}
operations=("${@:5}")
[ $# -ge 5 ] || operations=(stat find read remove create add)
count=$((n / 10))
top_work=$work first_port=$port

# use SIZE: switch to the cluster with that many files
use() {
    size=$1
    work=${KEEP:-$top_work}/$layout.$size mnt=$top_work/mnt.$size port=$((first_port + (size == n ? 0 : 16)))
    mkdir -p "$work" "$mnt"
    [ -e "$work/port" ] || echo "$port" >"$work/port"
    port=$(cat "$work/port")
}

# files OPERATION COUNT SEED
files() {
    python3 "$top/tests/bench/scale_files.py" "$1" "$layout" "$mnt" "$size" "$2" "$3"
}

# peak_mib: the largest peak resident size of the processes on standard input
peak_mib() {
    xargs -I PID awk '/^VmHWM/ { print int($2 / 1024) }' /proc/PID/status | sort -n | tail -n 1
}

# measure OPERATION SEED
measure() {
    local ticks_before begin n_files
    remount
    ticks_before=$(ticks) begin=$EPOCHREALTIME
    n_files=$(files "$1" "$count" "$2")
    awk -v size="$size" -v s="$begin" -v e="$EPOCHREALTIME" -v ticks=$(($(ticks) - ticks_before)) \
        -v hz="$(getconf CLK_TCK)" -v n="$n_files" -v mib="$(cluster pids | tail -n 1 | peak_mib)" \
        'BEGIN { print size, (e - s) * 1e6 / n, ticks / hz * 1e6 / n, mib }' >>"$top_work/$1"
}

stop_clusters() {
    local rc=$?
    for size in "$n" $((10 * n)); do
        use "$size"
        cluster down >/dev/null || true
    done
    work=$top_work
    (exit $rc) || cleanup
    cleanup
}
trap stop_clusters EXIT

for size in "$n" $((10 * n)); do
    use "$size"
    up_and_mount --set rewrite_after=never
    if [ -z "$(ls "$mnt")" ]; then
        files create "$size" 0 >/dev/null
        echo "$size files: peak of the mount that wrote them $(cluster pids | tail -n 1 | peak_mib) MiB"
    fi
    wait_healthy "$size files"
    gabion config set scrub_period 0 >/dev/null # a daily job, which would fall into one round
done
sleep "${SETTLE_S:-30}"

# "create" puts back the files that "remove" has taken.
for ((round = 0; round < rounds; round++)); do
    for operation in "${operations[@]}"; do
        [ "$operation" != rm ] || [ $round -eq $((rounds - 1)) ] || continue
        for size in "$n" $((10 * n)); do
            use "$size"
            measure "$operation" $((seed + round))
        done
    done
done

for size in "$n" $((10 * n)); do
    use "$size"
    echo "$size files: peak of a node $(cluster pids | head -n "$N_NODES" | peak_mib) MiB," \
        "disk of all nodes $(du -sm "$work/cluster" | cut -f 1) MiB"
done
work=$top_work
for operation in "${operations[@]}"; do
    [ -e "$work/$operation" ] || continue
    mv "$work/$operation" "$work/figures"
    compare "$operation, us" "$operation, cpu us" "$operation, MiB of the mount"
done
