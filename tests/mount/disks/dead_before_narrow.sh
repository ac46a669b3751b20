#!/bin/bash
# Full nodes narrow no code, and refuse no fallocate, while dead bytes can be freed.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$here/small_disks.sh"
N_SHARDS=1
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

# make_dead_bytes NAME N: so few in each object that only a waiting writer has them freed
make_dead_bytes() {
    local i
    for i in $(seq "$2"); do
        dd if=/dev/urandom of="$mnt/$1$i" bs=1M count=2 conv=fsync status=none
        truncate -s -160K "$mnt/$1$i"
    done
    sync "$mnt/$1"*
}

fill_two_nodes() {
    local dir
    for dir in "$work"/cluster/node[56]/data; do
        fallocate -l $(($(df --output=avail -B1 "$dir" | tail -1) - (16 << 20))) "$dir/ballast"
    done
}

up_on_small_disks 400 --set-node reserve=16M
make_dead_bytes first 60
fill_two_nodes
sleep 0.3 # nodes cache their free space
dd if=/dev/urandom of="$mnt/new" bs=1M count=2 conv=fsync status=none
! grep 'has a narrower code' "$work/cluster/mount.log" || fail "the code was narrowed"

rm "$work"/cluster/node[56]/data/ballast
make_dead_bytes second 40
fill_two_nodes
remount
fallocate -l 2M "$mnt/reserved" || fail "dead bytes keep space from being reserved"
