#!/bin/bash
# What encryption costs: clusters with identities and without, in turn. Tells, of
# each, the processor seconds of all its processes for a GiB written and synced, and
# for one read; how long a program waits for a file's attributes; then the medians.
#
#   tls.sh BUILD-FOLDER [ROUNDS]
#   on_disk=1     the nodes keep their data on the disk, not in memory
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"

# Processor time that the cluster and its mount have had, in ticks.
ticks() {
    local pid
    for pid in $(cluster pids); do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk '{ sum += $12 + $13 } END { print sum }'
}

mib=1024 # that are written and read

# cost COMMAND...: processor seconds for a GiB, on the side of Gabion
cost() {
    local before
    before=$(ticks)
    "$@" 2>/dev/null
    awk -v ticks=$(($(ticks) - before)) -v hz="$(getconf CLK_TCK)" -v mib=$mib 'BEGIN { printf "%.2f", ticks / hz * 1024 / mib }'
}

# The median of what one stat(2) takes, in microseconds.
latency() {
    python3 -c 'import os, sys, time
times = []
for _ in range(2000):
    begin = time.monotonic()
    os.stat(sys.argv[1])
    times.append(time.monotonic() - begin)
print(round(sorted(times)[1000] * 1e6))' "$1"
}

# measure plain|tls
measure() {
    local write read wait
    up_and_mount --set-node metrics=no ${tls[$1]}
    [ "$1" = plain ] || be_admin
    wait_healthy "$1" # elections are not what is measured
    write=$(cost dd if=/dev/zero of="$mnt/file" bs=1M count=$mib conv=fsync)
    MOUNT_OPTIONS=attr_timeout=0 remount
    read=$(cost dd if="$mnt/file" of=/dev/null bs=1M)
    wait=$(latency "$mnt/file")
    echo "$1 $write $read $wait" | tee -a "$work/figures"
    cluster down --wipe
    unset GABION_IDENTITY
}

declare -A tls=([plain]='' [tls]=--tls)
echo "      write s/GiB, read s/GiB, attributes us"
for ((round = 0; round < ${2:-3}; round++)); do
    measure plain
    measure tls
done
python3 - "$work/figures" <<'END'
import statistics
import sys

rows = [line.split() for line in open(sys.argv[1])]
plain, tls = ([statistics.median(float(row[i]) for row in rows if row[0] == kind) for i in (1, 2, 3)]
              for kind in ("plain", "tls"))
print("medians: plain", *plain, "tls", *tls, "ratio", *(round(b / a, 2) for a, b in zip(plain, tls)))
END
