#!/bin/bash
# How a node with a large block store starts after a crash, and what it costs afterwards.
#
#   ninja -C BUILD-FOLDER tests/bench/make_store
#   tests/bench/large_disk.sh BUILD-FOLDER [ROWS [SEGMENTS]]
#
# The default is an 18 TB disk: 20 million rows in 67,000 segments, which takes 2 GB.
# The segments are holes, so scrub is off. The store is on an ext4 image of its own.
# Mounting that again empties all its caches, and no other cache of the machine.
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

N_FILES=500

rows=${2:-20000000}
segments=${3:-$((rows * 67 / 20000))}
image=$work/image
data=$work/cluster/node1/data

node_pid() {
    cat "$work/cluster/node1/pid"
}

# The CPU seconds that node 1 has used.
node_cpu() {
    sed 's/.*) //' "/proc/$(node_pid)/stat" | awk -v hz="$(getconf CLK_TCK)" '{ print ($12 + $13) / hz }'
}

# report LABEL: what node 1 has used since its start
report() {
    local pid files
    pid=$(node_pid)
    files=("/proc/$pid/fd/"*)
    awk -v label="$1" -v cpu="$(node_cpu)" -v files=${#files[@]} '
        { value[$1] = $2 }
        END {
            printf "%s: %.2f s of CPU, %.0f MB read (%.0f MB from the disk), %.0f MiB of memory, %d open files\n",
                label, cpu, value["rchar:"] / 1e6, value["read_bytes:"] / 1e6, value["VmRSS:"] / 1024, files
        }' "/proc/$pid/io" "/proc/$pid/status"
}

# How many objects the shards have looked up so far.
verified_objects() {
    sed -n 's/.*block scan finished .* objects=\([0-9]*\) .*/\1/p' "$work"/cluster/node*/log |
        awk '{ sum += $1 } END { print sum + 0 }'
}

empty_caches() {
    umount "$data"
    sync "$image"
    dd if="$image" iflag=nocache count=0 status=none
    mount -o loop "$image" "$data"
}

# crash_and_start LABEL [COMMAND]: the command runs while the node is down
crash_and_start() {
    local begin before
    sleep 15 # leaders have sampled the node's log since its verification
    before=$(verified_objects)
    dd if=/dev/urandom of="$mnt/$RANDOM" bs=1M count=32 status=none
    cluster kill 1
    "${@:2}"
    begin=$EPOCHREALTIME
    cluster start 1 >/dev/null
    report "$1, serving after $(awk -v a="$begin" -v b="$EPOCHREALTIME" 'BEGIN { printf "%.1f", b - a }') s"
    wait_healthy "$1"
    echo "$1: $(($(verified_objects) - before)) objects looked up, of more than $N_FILES"
}

cluster init --set scrub_period=0 >/dev/null
truncate -s $((4096 + rows / 5000))M "$image"
mkfs.ext4 -q -N $((segments + 10000)) "$image"
mkdir -p "$data"
mount -o loop "$image" "$data"
cluster up >/dev/null
wait_healthy "new cluster"
cluster stop 1
rm -r "$data"/blocks/*
"$build/tests/bench/make_store" "$data/blocks" "$rows" "$segments"
echo "$rows rows, $segments segments, index of $(($(stat -c %s "$data/blocks/index.db") / 1000000)) MB"
cluster start 1 >/dev/null
cluster mount "$mnt" >/dev/null
wait_healthy "first start"
for i in $(seq $N_FILES); do
    [ $((i % 10)) -ne 1 ] || directory=$(mktemp -d -p "$mnt")
    head -c 1M /dev/zero >"$directory/$i"
done

crash_and_start "warm start"
crash_and_start "cold start" empty_caches
report "healthy"
for _ in $(seq 100); do
    dd if=/dev/zero of="$mnt/synced" bs=1M count=1 oflag=append conv=notrunc,fsync status=none
    gabion df &>/dev/null
done
report "after 100 synced writes and 100 queries of the space"
