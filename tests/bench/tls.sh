#!/bin/bash
# What encryption costs: clusters with identities and without, in turn. Tells, of
# each, the processor seconds of all its processes for a GiB written and synced, and
# for one read; how long a program waits for a file's attributes; then the medians.
#
#   tls.sh BUILD-FOLDER [ROUNDS]
#   on_disk=1     the nodes keep their data on the disk, not in memory
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$@"

# The median of what one question to a shard takes, in microseconds: mounts keep no
# long extended attributes.
latency() {
    python3 -c 'import os, sys, time
os.setxattr(sys.argv[1], "user.long", bytes(200))
times = []
for _ in range(2000):
    begin = time.monotonic()
    os.getxattr(sys.argv[1], "user.long")
    times.append(time.monotonic() - begin)
print(round(sorted(times)[1000] * 1e6))' "$1"
}

# measure plain|tls
measure() {
    local write read wait
    if [ "$1" = tls ]; then with_tls; else without_tls; fi
    up_and_mount --set-node metrics=no
    wait_healthy "$1" # elections are not what is measured
    write=$(cost dd if=/dev/zero of="$mnt/file" bs=1M count=$mib conv=fsync)
    MOUNT_OPTIONS=attr_timeout=0 remount
    read=$(cost dd if="$mnt/file" of=/dev/null bs=1M)
    wait=$(latency "$mnt/file")
    note "$1" "$write" "$read" "$wait"
    cluster down --wipe
}

echo "      write s/GiB, read s/GiB, attributes us"
for ((round = 0; round < ${2:-3}; round++)); do
    measure plain
    measure tls
done
compare write read attributes
