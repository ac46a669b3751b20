#!/bin/bash
# The cluster keeps the data of the newest backup through deletion, rewriting, a move of
# slots, a failed backup and the loss of disks. The next backup, the end of --keep and
# --release each free it, the last also when the disks are full.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems
PATH=$build/storaged:$PATH

# has N FROM: the shards have N rows in all of "SELECT * FROM FROM".
has() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "$2")" = "$1" ]
}

# keeps MIB: according to gabion df, rounded down
keeps() {
    [ "$(gabion df --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["kept_for_backup"] >> 20)')" = "$1" ]
}

# put NAME MIB
put() {
    dd if=/dev/urandom of="$mnt/$1" bs=1M count="$2" conv=fsync status=none
}

small_disk() {
    mkdir "$1"
    mount -t tmpfs -o "size=$2" gabion-test "$1"
}

cluster init --set rewrite_after=1
for id in $(node_ids); do
    small_disk "$work/small$id" 64m
    mv "$work/cluster/node$id/data" "$work/small$id/"
    sed -i "s#^data = .*#data = $work/small$id/data#" "$work/cluster/node$id/storaged.conf"
    ln -s "$work/small$id/data" "$work/cluster/node$id/data"
    echo "reserve = 16M" >>"$work/cluster/node$id/storaged.conf"
done
up_and_mount
mkdir -p "$work"/tree/{a,b,c,d}
for name in "$work"/tree/{a,b,c,d}/{0..7}; do
    head -c 128K /dev/urandom >"$name"
done
cp -r "$work/tree" "$mnt/"
sync "$mnt"/tree/*/*
is_long_form || cluster umount "$mnt" # after the restore, its session would keep deleted files for 45 s
gabion backup "$work/backup" >/dev/null
cluster mount "$mnt" >/dev/null

echo "files are deleted, and the others are rewritten"
gabion shards move 1-1023 0 >/dev/null
put newer 2
rm "$mnt/newer" "$mnt"/tree/*/[1-7]
wait_until 120 has 0 "object WHERE size > 2 * live" || fail "sparse objects or garbage remain"
rm -r "$mnt/tree"
wait_until 120 keeps 4 || fail "wrong amount: $(gabion df)"
[[ $(gabion df) == *"kept for a backup"* ]] || fail "not shown: $(gabion df)"

echo "a backup fails"
small_disk "$work/small0" 64k
! gabion backup "$work/small0/backup" 2>/dev/null || fail "a backup fits in 64 KiB"
wait_until 120 has "$N_SHARDS" hold || fail "the hold of a failed backup remains"

echo "three nodes lose their blocks in turn"
cluster umount "$mnt"
for id in 1 2 3; do
    cluster stop "$id"
    rm -r "$work/cluster/node$id"/data/blocks/*
    start_nodes "$id"
    wait_healthy "node $id has lost its blocks"
    gabion repair --now >/dev/null
done
check_metadata

echo "restore"
cluster down
rm -r "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >/dev/null
up_and_mount
diff -r "$work/tree" "$mnt/tree" || fail "the restored files differ"
wait_healthy "restored"
rm -r "$mnt/tree"
wait_until 120 keeps 4 || fail "the restored backup is not held: $(gabion df)"

echo "the next backup, which expires"
# A backup that expires before its command has ended does not release the earlier one.
ends_all_holds() {
    rm -rf "$work/short"
    gabion backup --keep 2s "$work/short" >/dev/null || fail "no backup"
    wait_until 60 has 0 hold
}
wait_until 150 ends_all_holds || fail "holds remain"
wait_until 120 has 0 object || fail "objects remain"

echo "a full cluster"
put large 16
gabion backup "$work/last" >/dev/null
rm "$mnt/large"
wait_until 120 keeps 16 || fail "wrong amount: $(gabion df)"
for id in $(node_ids); do
    fallocate -l $(($(df --output=avail -BM "$work/small$id" | tr -dc 0-9) - 15))M "$work/small$id/filler"
done
is_full() {
    ! put more 1 2>/dev/null
}
wait_until 60 is_full || fail "the cluster is not full"
[[ $(gabion status 2>&1) == *"backup --release"* ]] || fail "no advice: $(gabion status)"
gabion backup --release >/dev/null
wait_until 120 put again 1 2>/dev/null || fail "the space does not return: $(gabion df)"
check_metadata
