#!/bin/bash
# fallocate fails if the holes of its range would not fit, and only then.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1

# fill ID: the node has room only for metadata
fill() {
    local data=$work/cluster/node$1/data
    fallocate -l $(($(df --output=avail -B1 "$data" | tail -1) - (60 << 20))) "$data/ballast"
}

is_refused() {
    ! fallocate "$@" 2>/dev/null
}

echo "nodes on one filesystem become full together"
up_and_mount
expect_error "No space left" fallocate -l $(($(df --output=avail -B1 "$mnt" | tail -1) * 7 / 5)) "$mnt/file"
cluster down --wipe

cluster init --set-node reserve=64M
for id in $(node_ids); do
    mount -t tmpfs -o size=128m gabion-test "$work/cluster/node$id/data"
done
up_and_mount
touch "$mnt/file" "$mnt/single"
for mode in "" --keep-size --zero-range; do
    expect_error "No space left" fallocate $mode -l 70M "$mnt/file"
done
[ ! -s "$mnt/file" ] || fail "a refused call has changed the size"
fallocate --punch-hole -l 1G "$mnt/file"

echo "the policy of the file counts"
setfattr -n gabion.policy -v copies:1 "$mnt/single"
fallocate -l 70M "$mnt/single"

echo "one full node stops neither writes nor fallocate"
fill 1
expect_error "No space left" fallocate -l 70M "$mnt/file"
fallocate -l 20M "$mnt/file"
dd if=/dev/urandom of="$mnt/file" bs=1M count=2 conv=fsync status=none

echo "only holes need room"
fill 2
wait_until 90 is_refused -l 10M "$mnt/file" || fail "a range fits into a full cluster"
fallocate -l 2M "$mnt/file"
rm "$work"/cluster/node*/data/ballast
wait_until 90 fallocate -l 10M "$mnt/file" || fail "free space is not noticed"
