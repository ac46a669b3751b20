#!/bin/bash
# What encryption at rest costs: a plain directory and an encrypted one of the same
# cluster, in turn. Tells, of each, the processor seconds of nodes and mount for a GiB
# written and synced, and for one read; then the medians.
#
#   encrypted.sh BUILD-FOLDER [ROUNDS]
#   on_disk=1     the nodes keep their data on the disk, not in memory
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$@"

is_cleared() {
    [ "$(du -sm "$work/cluster" 2>/dev/null | cut -f1)" -lt $((mib / 4)) ]
}

# measure DIRECTORY
measure() {
    local file=$mnt/$1/file write read
    write=$(cost dd if=/dev/zero of="$file" bs=1M count=$mib conv=fsync)
    remount
    read=$(cost dd if="$file" of=/dev/null bs=1M)
    note "$1" "$write" "$read"
    rm "$file"
    remount
    wait_until 120 is_cleared || fail "the space of $file does not come back"
}

up_and_mount --set-node "metrics=no"
wait_healthy "at first" # elections are not what is measured
mkdir "$mnt"/{plain,encrypted}
"$build/ctl/gabion" policy "$mnt/encrypted" default,encrypted

echo "      write s/GiB, read s/GiB"
for ((round = 0; round < ${2:-5}; round++)); do
    measure plain
    measure encrypted
done
compare write read
