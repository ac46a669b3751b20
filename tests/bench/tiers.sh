#!/bin/bash
# A hot tier of three SSDs beside six emulated hard disks, against a cluster of SSDs alone: random
# reads and synced writes of 4 KiB a second, also while other data goes cold, and the space of that data.
#
#   tiers.sh BUILD-FOLDER [ROUNDS [SECONDS [MIB [REPLICAS [SSDS]]]]]
#
# Each load warms up for a second and runs for SECONDS, and MIB go cold in each round.
# The SSDs are directories of /var/tmp.
# The nine nodes have REPLICAS of the metadata, by default five. The other cluster has SSDS nodes, each
# with a replica. By default it has as many replicas, so that both tolerate the same failures.
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
rounds=${2:-3} seconds=${3:-2} mib=${4:-256} replicas=${5:-5}
ssds=${6:-$replicas}
N_NODES=9
export HDD_PROGRAM=$work/hdd

stop_disks() {
    local rc=$? state
    set +e
    cluster down >/dev/null 2>&1
    for state in "$work"/cluster/node*/data.hdd; do
        "$top/tests/bench/hdd.sh" down "${state%.hdd}"
    done
    (exit $rc)
    end_clusters
}
trap stop_disks EXIT

# measure DIR: print the reads and the writes a second
measure() {
    python3 - "$1" "$seconds" <<'END'
import glob
import mmap
import os
import random
import sys
import time

page = mmap.mmap(-1, 4096)
for name, flags, call in ("read", os.O_DIRECT, os.preadv), ("written", os.O_DSYNC, os.pwritev):
    fds = [os.open(path, os.O_RDWR | flags) for path in glob.glob(f"{sys.argv[1]}/{name}*")]
    size, n, begin = os.fstat(fds[0]).st_size, 0, time.monotonic() + 1
    while time.monotonic() < begin + float(sys.argv[2]):
        call(random.choice(fds), [page], random.randrange(0, size, 4096))
        n += time.monotonic() > begin
    print(round(n / (time.monotonic() - begin)), end=" ")
    for fd in fds:
        os.close(fd)
END
}

fill() {
    dd if=/dev/zero of="$1" bs=1M count="$2" conv=fsync status=none
}

# Both clusters share the processors, so the deferred work of the last load must end first. Nodes
# decide by timing whether their writes bypass the page cache, so it is emptied for both.
settle() {
    sleep 3
    find "$work"/{cluster/node[1-3],cluster2/node*}/data/blocks -type f \
        -exec dd if={} iflag=nocache count=0 status=none \; 2>/dev/null || true
}

set_tiers() {
    gabion policy "$mnt/$1" copies:3,ssd --cold ec:4+2,hdd --after "$2" -R
}

cold_mib() {
    du -cm "$work"/cluster/node[4-9]/data/blocks | awk 'END {print $1}'
}

exceeds() {
    [ "$(cold_mib)" -gt "$1" ]
}

is_cold() {
    ! gabion tier "$mnt/$1" | contains '^hot'
}

cluster init --set "replicas=$replicas" >/dev/null
for node in 4 5 6 7 8 9; do
    "$top/tests/bench/hdd.sh" up "$work/cluster/node$node/data"
    rmdir "$work/cluster/node$node/data/lost+found"
done
up_and_mount
up_and_mount2 --nodes "$ssds" --shards "$N_SHARDS" --set "replicas=$ssds"
gabion node class 1 2 3 ssd >/dev/null
gabion node class 4 5 6 7 8 9 hdd >/dev/null
mkdir "$mnt/hot" "$mnt2/hot"
set_tiers hot 30d
"$build/ctl/gabion" policy "$mnt2/hot" copies:3
await_status 'code == 0 and all(shard["leader"] <= 3 for shard in s["shards"])'
# One node serves all reads of an object, so it takes many objects to use every SSD.
for dir in "$mnt/hot" "$mnt2/hot"; do
    for i in {1..32}; do
        fill "$dir/read$i" 8
    done
    fill "$dir/written" 32
done

empty=$(cold_mib)
for round in $(seq "$rounds"); do
    mkdir -p "$mnt/$round"/{a,b,c,d}
    set_tiers "$round" never
    for dir in "$mnt/$round"/*; do
        fill "$dir/file" $((mib / 4))
    done
    settle
    alone=$(measure "$mnt2/hot")
    settle
    idle=$(measure "$mnt/hot")
    settle
    before=$(cold_mib)
    set_tiers "$round" 1s
    wait_until 120 exceeds $((before + 8)) || fail "no data goes cold"
    before=$(cold_mib)
    note alone "$alone" "$alone"
    note tiered "$idle" "$(measure "$mnt/hot")"
    echo "the hard disks took $(($(cold_mib) - before)) MiB meanwhile"
    ! is_cold "$round" || echo "the move ended too early: give more MIB"
    wait_until 600 is_cold "$round" || fail "the data stays hot"
done
compare reads writes "reads while data moves" "writes while data moves"
awk -v used=$(($(cold_mib) - empty)) -v size=$((rounds * mib)) 'BEGIN {printf "cold data takes %.2f times its size\n", used / size}'
