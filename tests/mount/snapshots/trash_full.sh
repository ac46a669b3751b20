#!/bin/bash
# The trash keeps what a confined client removes. On a full cluster with a snapshot,
# files can be removed, and emptying the trash and deleting the snapshot make room.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

can_write() {
    dd if=/dev/urandom of="$1" bs=1M count=8 conv=fsync status=none 2>/dev/null
}

# leave_free MIB: another program takes the rest of each disk
leave_free() {
    local id surplus
    for id in $(node_ids); do
        surplus=$(($(df -B1 --output=avail "$work/small$id" | tail -1) - ($1 << 20)))
        [ $surplus -le 0 ] || fallocate -l $surplus "$work/small$id/other$1"
    done
}

cluster init
for id in $(node_ids); do
    mkdir "$work/small$id"
    mount -t tmpfs -o size=120m gabion-test "$work/small$id"
    mv "$work/cluster/node$id/data" "$work/small$id"
    ln -s "$work/small$id/data" "$work/cluster/node$id/data"
    echo "reserve = 64M" >>"$work/cluster/node$id/storaged.conf"
done
cluster up >/dev/null
gabion trash set / --keep 1d
cluster mount "$mnt" >/dev/null

echo "a hard link to a file that is being written"
mkdir "$mnt/busy"
exec 8>"$mnt/busy/file"
ln "$mnt/busy/file" "$mnt/link"
rm "$mnt/link"
echo one >&8
gabion trash restore "$mnt/link"
echo two >&8
exec 8>&-
rm "$mnt/busy/file"
[ "$(xargs <"$mnt/link")" = "one two" ] || fail "the restored link has lost data"

echo "a confined client"
add_client pc --path /pc >/dev/null
mkdir "$work/pc"
mount_as pc /pc "$work/pc"
mkdir "$work/pc/dir"
echo kept >"$work/pc/dir/file"
rm -r "$work/pc/dir"
gabion trash restore /pc/dir
[ "$(cat "$work/pc/dir/file")" = kept ] || fail "the client's file is not restored"
fusermount3 -u "$work/pc"

echo "a directory that is encrypted after the removal"
gabion policy "$mnt/busy" default,encrypted
rm "$mnt/link"
gabion trash restore /busy/file
gabion policy "$mnt/busy/file" | contains encrypted || fail "a file returns unencrypted"

echo "a full cluster"
mkdir "$mnt/tree"
seq 200 | split -l 1 - "$mnt/tree/"
gabion snapshot create / before
n=0
while can_write "$mnt/filler$((++n))"; do
    [ $n -lt 50 ] || fail "the cluster does not fill up"
done
rm -r "$mnt/tree" "$mnt"/filler*
[ "$(cat "$mnt"/.snapshots/before/tree/*)" = "$(seq 200)" ] || fail "the snapshot has changed"
for name in $(seq -f filler%g $((n - 1))); do
    gabion trash empty "/$name" | contains "deleted 1 " || fail "$name was not in the trash"
done
gabion snapshot delete /@before
wait_until 120 can_write "$mnt/after" || fail "no space returns: $(gabion df)"
gabion trash restore /tree
[ "$(cat "$mnt"/tree/*)" = "$(seq 200)" ] || fail "the tree is not restored"
check_metadata

echo "small files fill the space for metadata"
gabion snapshot create / last
while can_write "$mnt/filler$((++n))"; do
    [ $n -lt 100 ] || fail "the cluster does not fill up again"
done
leave_free 36 # a little above half of the reserve
split -b 4000 -a 5 /dev/urandom "$mnt/tree/" 2>"$work/said" || true
grep -q "No space left" "$work/said" || fail "$(cat "$work/said")"
# Only removals are allowed below three eighths of the reserve. The changes that followers have
# not yet applied, and checkpoints, still take a few MiB of this.
leave_free 22
rm "$mnt"/tree/??
gabion trash restore /tree/aa
[ "$(cat "$mnt/tree/aa")" = 1 ] || fail "a full cluster does not restore"
truncate -s 0 "$mnt/after"
[ "$(cat "$mnt"/.snapshots/last/tree/*)" = "$(seq 200)" ] || fail "the last snapshot has changed"
gabion snapshot delete /@last
! grep "Raft log failed" "$work"/cluster/node*/log || fail "the reserve is used up"
