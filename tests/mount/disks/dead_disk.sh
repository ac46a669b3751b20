#!/bin/bash
# The disk of an idle node hangs, turns read-only, is not mounted, and is replaced.
# See docs/failures.md.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
[ "$(id -u)" -eq 0 ] || exit 77 # needs a filesystem of its own

disk=$work/disk
conf=$work/cluster/node4/storaged.conf
leave() {
    local rc=$?
    set +e
    if mountpoint -q "$disk"; then
        fsfreeze --unfreeze "$disk" 2>/dev/null
        umount -l "$disk"
    fi
    (exit $rc)
    cleanup
}
trap leave EXIT

new_disk() {
    rm -f "$work/disk.img"
    truncate -s 400M "$work/disk.img"
    mkfs.ext4 -qF "$work/disk.img"
    mount -o loop,errors=remount-ro "$work/disk.img" "$disk"
}

is_in_state() {
    [ "$(node_state 4)" = "$1" ]
}

has_blocks() {
    gabion status --json | contains '"id":4,[^}]*"blocks":[1-9]'
}

declare_dead() {
    gabion node dead 4 >"$work/said" 2>&1
}

mkdir "$disk"
new_disk || exit 77
start_cluster --nodes 4 --shards 1 --dead-after 3600
cluster stop 4
cp -a "$work/cluster/node4/data/." "$disk"
sed -i "s#^data = .*#data = $disk#" "$conf"
echo "disk_timeout = 3s" >>"$conf"
cluster start 4
for node in 1 2 3 4; do # equal shares, although one disk is small
    wait_until 60 gabion node weight $node 100 >/dev/null
done
cluster mount "$mnt" >/dev/null
mkdir "$work/files"
for i in {1..12}; do
    head -c 100K /dev/urandom >"$work/files/$i"
    dd if="$work/files/$i" of="$mnt/$i" conv=fsync status=none
done
cluster umount "$mnt"
wait_healthy "at the start"

echo "I/O hangs"
fsfreeze --freeze "$disk"
wait_until 60 is_in_state down || fail "a node whose disk hangs is up"
must_log "the disk has failed.*disk_timeout"
fsfreeze --unfreeze "$disk"
wait_healthy "after the disk has resumed"

echo "the filesystem turns read-only after an error"
echo test >"/sys/fs/ext4/$(basename "$(findmnt -no SOURCE "$disk")")/trigger_fs_error"
wait_until 60 declare_dead || fail "not accepted as dead: $(cat "$work/said")"
wait_healthy "after the node was declared dead"
is_in_state dead || fail "the node has come back on a read-only disk"

echo "the disk is not mounted"
wait_until 60 umount "$disk" || fail "the node keeps its failed disk busy"
must_log "waiting for the disk.*is not mounted"
cluster stop 4
expect_error "$disk is no longer a mount point" timeout 120 "$build/storaged/gabion-storaged" --config "$conf"
[ -z "$(ls -A "$disk")" ] || fail "the node has written below the mount point"

echo "the disk is replaced"
new_disk
cluster start 4
wait_until 60 has_blocks || fail "the new disk gets no blocks"
wait_healthy "on the new disk"
cluster mount "$mnt" >/dev/null
diff -r "$work/files" "$mnt" || fail "files differ"
