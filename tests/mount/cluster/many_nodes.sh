#!/bin/bash
# A cluster with more nodes than a placement list has room for. Data stays readable
# through a burst of weight changes, joins and deaths, and is repaired afterwards.
# Prints the CPU time, memory, threads and sockets of an idle node.
#
#   many_nodes.sh BUILD-FOLDER [NODES]    default: 40
#
# Only scripts/soak runs this: it needs about 3 GB of memory.

# A network of its own, because the nodes need more ports than a test can reserve.
[ -n "${GABION_OWN_NETWORK:-}" ] || GABION_OWN_NETWORK=1 exec unshare --net "$0" "$@"
ip link set lo up

# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"

N_NODES=${2:-40}
N_JOINING=2
N_HOLDERS=8 # nodes that get nearly all data at first
MEASURE_S=$(sized 5 20)
[ "$N_NODES" -ge 36 ] || fail "$N_NODES nodes are too few: give 36 or more"

node_pids() {
    cat "$work"/cluster/node*/pid
}

node_ticks() {
    local pid
    for pid in $(node_pids); do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk '{ sum += $12 + $13 } END { print sum }'
}

measure_idle() {
    local before pid n
    n=$(node_pids | wc -l)
    before=$(node_ticks)
    sleep "$MEASURE_S"
    awk -v ticks=$(($(node_ticks) - before)) -v n="$n" -v s="$MEASURE_S" -v hz="$(getconf CLK_TCK)" \
        'BEGIN { printf "  %d idle nodes, each on average: %.2f %% of a core", n, 100 * ticks / hz / n / s }'
    for pid in $(node_pids); do
        awk '/^(RssAnon|Threads):/ { printf "%s ", $2 }' "/proc/$pid/status"
        find "/proc/$pid/fd" -lname 'socket:*' 2>/dev/null | wc -l || true
    done | awk '{ kib += $1; threads += $2; sockets += $3 }
        END { printf ", %.0f MiB, %.0f threads, %.0f sockets\n", kib / 1024 / NR, threads / NR, sockets / NR }'
}

# weigh WEIGHT FIRST LAST: one change of the map for each node
weigh() {
    local node
    for node in $(seq "$2" "$3"); do
        gabion node weight "$node" "$1" >/dev/null
    done
}

# verify WHEN: through a mount that has nothing cached
verify() {
    remount
    python3 "$helpers/content.py" verify "$mnt/data" || fail "$1: data is unreadable"
}

echo "$((N_NODES - N_JOINING)) nodes start"
up_and_mount --nodes $((N_NODES - N_JOINING))
wait_healthy "at the start"
weigh 100000 1 $N_HOLDERS
mkdir "$mnt/data"
# shellcheck disable=SC2046
python3 "$helpers/content.py" write "$mnt/data" $(seq 2000001 $((2000000 + $(sized 100 300))))
wait_whole "after writing"

# Repair is throttled, so the first nodes leave the lists with their blocks.
echo "a burst of weight changes"
gabion config set repair_limit 1MiB/s >/dev/null
for first in $(seq $((N_HOLDERS + 1)) $N_HOLDERS $((N_NODES - N_JOINING - N_HOLDERS + 1))); do
    weigh 100000 "$first" $((first + N_HOLDERS - 1))
    weigh 1 $((first - N_HOLDERS)) $((first - 1))
done
verify "after the weight changes"

echo "$N_JOINING nodes join, and two die"
for _ in $(seq $N_JOINING); do
    cluster add >/dev/null
done
for node in 1 2; do
    cluster kill $node
    wait_until 60 gabion node dead $node >/dev/null 2>&1 || fail "node $node is not declared dead"
done
verify "after the deaths"

echo "repair"
gabion config set repair_limit unlimited >/dev/null
wait_whole "after the burst"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "the first nodes are no longer needed"
cluster start 1
cluster start 2
wait_whole "with all nodes"
sleep "$MEASURE_S"
measure_idle
signal_nodes KILL 3 4
verify "without two more nodes"
