#!/bin/bash
# Snapshots stay the same through packing, a new policy, growth of the shards, the
# deletion of others, extract and restore. Their space returns with the last one.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it
tree=$mnt/tree
declare -A expected=()

# change NAME: overwrite, rename and link some files, then take the snapshot
change() {
    local kind
    for kind in plain secret; do
        head -c 400000 /dev/urandom | split -b 10000 - "$tree/$kind/small-"
        head -c 600000 /dev/urandom | dd of="$tree/$kind/large" bs=100k seek=${#expected[@]} conv=notrunc status=none
        setfattr -n user.round -v "$1" "$tree/$kind/large"
        mkdir "$tree/$kind/$1"
        mv "$tree/$kind/small-aa" "$tree/$kind/$1/moved"
        ln "$tree/$kind/large" "$tree/$kind/$1/link"
    done
    expected[$1]=$(fingerprint "$tree")
    gabion snapshot create /tree "$1" >/dev/null
}

delete() {
    gabion snapshot delete "/tree@$1" >/dev/null
    unset "expected[$1]"
}

check_all() {
    local name
    for name in "${!expected[@]}"; do
        [ "$(fingerprint "$tree/.snapshots/$name")" = "${expected[$name]}" ] || fail "$1: snapshot $name has changed"
    done
    wait_healthy "$1" # a write may have skipped a slow node
    gabion fsck >"$work/fsck" || fail "$1: fsck: $(cat "$work/fsck")"
}

has_none() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "$1")" = 0 ]
}

up_and_mount --set rewrite_after=never
wait_healthy "at the start"
mkdir -p "$tree/plain" "$tree/secret"
"$build/ctl/gabion" policy "$tree/secret" ec:2+1,encrypted
for round in one two three four; do change "$round"; done
rm "$tree"/*/small-b* # their bytes stay in place
check_all "at first"

echo "packing and a new policy"
"$build/ctl/gabion" policy "$tree/plain/large" ec:2+1,encrypted
gabion config set rewrite_after 1s >/dev/null
wait_until 180 has_none "old_extent WHERE session = 0 AND length = 10000" || fail "old extents stay inline"
wait_until 180 has_none rewrite || fail "files are not rewritten"
check_all "after packing"

echo "more shards, and fewer snapshots"
rm -r "${tree:?}"/*
gabion shards grow $((N_SHARDS + 1)) --no-wait >/dev/null
delete two
delete three
gabion shards wait >/dev/null
remount
check_all "after the growth"

echo "extract and restore"
gabion backup "$work/backup" >/dev/null
cluster umount "$mnt"
cluster down
"$build/ctl/gabion" extract --to "$work/out" --snapshot /tree@one --keys "$identities/data.key" \
    "$work"/cluster/node*/data >"$work/said" 2>&1 || fail "not extracted: $(cat "$work/said")"
[ "$(fingerprint "$work/out")" = "${expected[one]}" ] || fail "the extracted snapshot differs"
# Without blocks the large files are lost, so extract fails.
"$build/ctl/gabion" extract --to "$work/small" --snapshot /tree@one --keys "$identities/data.key" \
    "$work/backup" >"$work/said" 2>&1 || true
for file in "$work"/out/*/small-*; do
    cmp "$file" "$work/small/${file#"$work/out/"}" || fail "the backup lacks a small file of a snapshot"
done
! "$build/ctl/gabion" extract --to "$work/none" --snapshot /tree@two "$work/backup" >"$work/said" 2>&1 ||
    fail "a deleted snapshot is extracted"
grep -qx 'snapshot /tree@four' "$work/said" || fail "extract does not list the snapshots"
rm -r "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" --keep 0 >/dev/null
cluster up >/dev/null
cluster mount "$mnt" >/dev/null
wait_healthy "after the restore"
gabion snapshot create /tree five >/dev/null
check_all "after the restore"

echo "the space returns"
for round in one four five; do delete "$round"; done
wait_until 180 has_none old_inode || fail "the history is not pruned"
wait_until 300 has_none "object WHERE live > 0" || fail "objects stay live"
