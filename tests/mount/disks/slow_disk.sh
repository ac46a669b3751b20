#!/bin/bash
# The syncs of a leader hang. It hands over, a mount avoids it, and status names its disk.
# When the disk works again, the node gets the blocks that it has missed.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1
[ "$(id -u)" -eq 0 ] || exit 77 # on a shared disk, the work of others would explain the delay

leader='s["shards"][0].get("leader")'

cluster init
mkdir "$work/small1"
mount -t tmpfs gabion-test "$work/small1"
disk=$(realpath "$work/small1")/data
mkdir "$disk"
rmdir "$work/cluster/node1/data"
ln -s "$disk" "$work/cluster/node1/data"
echo "disk_timeout = 0" >>"$work/cluster/node1/storaged.conf"
for id in $(node_ids); do
    GABION_TEST_HANG_DISK=$work/hang$id LD_PRELOAD=$build/tests/mount/libfail_disk.so cluster start "$id"
done
await_new_cluster
await_status "code == 0 and $leader == 1 and not s['slow_nodes']"
cluster mount "$mnt"
head -c 1M /dev/urandom >"$work/file"

writes_around() {
    dd if="$work/file" of="$mnt/file" bs=1M conv=fsync status=none || fail "cannot write"
    grep -q 'avoiding a slow node node=1' "$work/cluster/mount.log"
}

named="s['slow_nodes'] == [{'node': 1, 'host': '127.0.0.1', 'part': 'disk', 'path': '$disk'}]"
touch "$work/hang1"
wait_until 60 writes_around || fail "the mount does not avoid the node"
writes_around
await_status "code != 0 and $named and 'disk at $disk' in warnings and $leader not in (None, 1)"

rm "$work/hang1"
await_status "code == 0 and $leader == 1 and not s['slow_nodes']"
wait_until 60 grep -q 'no longer slow node=1' "$work/cluster/mount.log" || fail "the mount still avoids the node"
gabion fsck >/dev/null || fail "blocks are missing"
cmp "$work/file" "$mnt/file"
