#!/bin/bash
# Damage that a reader meets is repaired without a command, a lost stripe costs no other
# stripe, and a disk that was replaced by mistake can return.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

# rot NODE N-STRIPES
rot() {
    python3 "$helpers/inventory.py" rot "$work/cluster/node$1/data" "$2"
}

# swap_disk NODE OUT IN: the names of disks in $work. A new name is an empty disk.
swap_disk() {
    cluster stop "$1"
    mv "$work/cluster/node$1/data" "$work/$2"
    mkdir -p "$work/$3"
    mv "$work/$3" "$work/cluster/node$1/data"
    cluster start "$1"
}

# Each file is an object of four stripes, and node 1 has a data block of two files in three.
start_cluster --nodes 3 --shards 1 --set scrub_period=0
gabion config set policy ec:2+1 >/dev/null
cluster mount "$mnt" >/dev/null
head -c 2M /dev/urandom >"$work/file"
for i in {1..12}; do
    dd if="$work/file" of="$mnt/$i" bs=2M conv=fsync status=none
done
wait_healthy "at the start"

# check_files OFFSET
check_files() {
    local i
    remount
    for i in {1..12}; do
        cmp -i "$1" "$work/file" "$mnt/$i" || fail "file $i is wrong"
    done
}

echo "a mount reads damaged blocks"
rot 1 4
check_files 0
must_log "block repair finished .* bytes=[1-9]"

echo "the errors have accumulated, so the parity blocks are scrubbed"
gabion config set scrub_period 30d >/dev/null
cluster stop 1
cluster start 1
must_log "scrub finished bytes=[1-9]"
must_log "the disk of this node is failing"
wait_healthy "after the scrub"
gabion fsck >"$work/fsck" || fail "damage remains: $(cat "$work/fsck")"

echo "a disk is replaced while the first stripes are damaged on another"
gabion config set scrub_period 0 >/dev/null
await_map
rot 1 1
swap_disk 2 good new
await_status 's["nodes"][1].get("blocks") == 36 and s["repair"]["lost"] == 12'
check_files 512K

echo "the replaced disk returns"
swap_disk 2 new good
wait_healthy "with the old disk"
check_files 0
gabion fsck >"$work/fsck" || fail "damage remains: $(cat "$work/fsck")"
