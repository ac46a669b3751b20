#!/bin/bash
# The CPU time and threads of an idle node, without a mount and with an idle one.
#
#   tests/bench/idle.sh BUILD-FOLDER [NODES]
#
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

SETTLE_S=10
MEASURE_S=20

node_ticks() {
    local pid
    for pid in "${nodes[@]}"; do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk '{ sum += $12 + $13 } END { print sum }'
}

# measure LABEL
measure() {
    local before pid
    sleep $SETTLE_S
    before=$(node_ticks)
    sleep $MEASURE_S
    awk -v label="$1" -v ticks=$(($(node_ticks) - before)) -v n=${#nodes[@]} -v s=$MEASURE_S \
        -v hz="$(getconf CLK_TCK)" 'BEGIN { printf "%s: %.2f %% of a core per node, ", label, 100 * ticks / hz / n / s }'
    for pid in "${nodes[@]}"; do
        awk '/^Threads:/ { print $2 }' "/proc/$pid/status"
    done | sort -n | awk 'END { print "at most", $1, "threads" }'
}

N_NODES=${2:-6}
cluster up >/dev/null
mapfile -t nodes < <(cluster pids)
measure "no mount"
cluster mount "$mnt" >/dev/null
mkdir "$mnt/directory"
echo text >"$mnt/directory/file"
measure "one idle mount"
