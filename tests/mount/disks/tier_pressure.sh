#!/bin/bash
# Small SSDs fill up. Files in use stay on them or return, a backup pins nothing there, and the metadata leaves.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=1
MIB=$((1 << 20))

is_in() {
    gabion tier "$2" --json | jq -e ".$1_bytes > 0 and .hot_bytes * .cold_bytes == 0" >/dev/null
}

# leave_free MIB: on each SSD
leave_free() {
    for id in 1 2 3; do
        local data=$work/cluster/node$id/data
        rm -f "$data/ballast"
        fallocate -l $(($(df -B1 --output=avail "$data" | tail -1) - $1 * MIB)) "$data/ballast"
    done
}

ssds_have_less() {
    { gabion status --json || true; } | jq -e "all(.nodes[:3][]; .block_bytes < $1 * $MIB)" >/dev/null
}

head -c 2M /dev/urandom >"$work/data"
cluster init --set replicas=3,rewrite_after=1s --set-node reserve=16M >/dev/null
for id in $(node_ids); do
    mkdir -p "$work/cluster/node$id/data"
    mount -t tmpfs -o size=256m tmpfs "$work/cluster/node$id/data"
done
up_and_mount
gabion node class 1 2 3 ssd >/dev/null
gabion node class 4 5 6 hdd >/dev/null
mkdir "$mnt/t"
gabion policy "$mnt/t" copies:3,ssd --cold ec:2+1,hdd --after 30d
for name in open busy scanned old{1..5}; do
    dd if="$work/data" of="$mnt/t/$name" bs=1M conv=fsync status=none
done
await_status 'all(replica["node"] <= 3 for replica in s["shards"][0]["replicas"])'

echo "files that are open or often read return from the cold tier, and a scanned one does not"
for name in open busy scanned; do gabion tier "$mnt/t/$name" --cold --wait >/dev/null; done
cmp "$work/data" "$mnt/t/scanned"
sleep 1000 3<"$mnt/t/open" & # holds the file open until it is killed below
loads+=($!)
while dd if="$mnt/t/busy" of=/dev/null bs=64k count=1 iflag=direct status=none; do sleep 0.5; done &
loads+=($!)
wait_until 120 is_in hot /t/busy || fail "a file that is often read stays cold"
wait_until 120 is_in hot /t/open || fail "an open file stays cold"
is_in cold /t/scanned || fail "one pass has made a file hot"

echo "a return that does not fit names its cause"
leave_free 44
expect_error "too little free space" gabion tier /t/scanned --hot --wait

echo "a full tier evicts the others, although a backup holds them"
gabion backup "$work/backup" >/dev/null
leave_free 24
wait_until 120 ssds_have_less 5 || fail "the SSDs keep the evicted data: $(gabion node list)"
is_in hot /t/busy && is_in hot /t/open || fail "a file in use is evicted: $(gabion tier /t)"
kill "${loads[@]}"
wait "${loads[@]}" 2>/dev/null || true
loads=()

echo "the metadata leaves disks that are full"
leave_free 16
await_status 'all(replica["node"] > 3 for replica in s["shards"][0]["replicas"])'

echo "the backup still has all files"
cluster umount "$mnt"
cluster down
rm -r "$work"/cluster/node*/data/{meta,ballast} 2>/dev/null || true
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >/dev/null
up_and_mount
wait_healthy "after the restore"
for name in open busy scanned old{1..5}; do
    cmp "$work/data" "$mnt/t/$name"
done
