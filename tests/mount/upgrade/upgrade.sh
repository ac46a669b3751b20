#!/bin/bash
# A cluster with inline, erasure-coded, replicated, encrypted and cloned files is
# upgraded node by node under load. No call fails and no byte changes. A node can
# go back until the last one is upgraded; then the feature level rises, the old
# release no longer starts, and its mounts keep working. The old files get
# snapshots, du and quotas. The old segments are read, repaired and compacted.
#
#   upgrade.sh BUILD-FOLDER [RELEASE]
#
# The release, by default the newest one, is built from git, unoptimized, into
# BUILD-FOLDER/previous.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
short_form_cluster 6 2

# shellcheck source=tests/releases/releases.bash
. "$top/tests/releases/releases.bash"
# shellcheck source=tests/mount/previous.bash
. "$helpers/previous.bash" "${2:-$newest_release}"
# shellcheck source=tests/mount/upgrade/old_data.bash
. "$here/old_data.bash"

# replace NODE BUILD: as installing a package does
replace() {
    echo "node $1: $([ "$2" = "$build" ] && echo new || echo old)"
    cluster stop "$1"
    with "$2" start "$1"
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 120 || fail "node $1 does not catch up"
    check_loads "node $1"
}

write_files() {
    local dir size
    mkdir "$mnt/kept" "$mnt"/kept/{coded,copies,encrypted}
    "$old/ctl/gabion" policy "$mnt/kept/copies" copies:3
    "$old/ctl/gabion" policy "$mnt/kept/encrypted" default,encrypted
    mkdir "$mnt/kept/compressed"
    wait_until 60 "$old/ctl/gabion" policy "$mnt/kept/compressed" default,zstd
    seq 300000 >"$mnt/kept/compressed/text"
    for dir in "$mnt"/kept/*; do
        for size in 100 16384 300000 1100000 $(sized "" 3000000); do
            head -c "$size" /dev/urandom >"$dir/$size"
            cp "$dir/$size" "$dir/$size.clone"
        done
        sync "$dir"/*
    done
    ln "$mnt"/kept/coded/100 "$mnt"/kept/copies/linked
    mv "$mnt"/kept/copies/100.clone "$mnt"/kept/coded/moved
    fingerprint "$mnt/kept" >"$work/kept"
}

# check_files WHO: on a fresh mount
check_files() {
    fingerprint "$mnt/kept" | diff "$work/kept" - || fail "$1 finds other files"
    python3 "$helpers/failover_check.py" "$mnt/load" "$work/journal" || fail "$1 misses writes"
}

# stat shows other numbers.
inode_of_size() {
    local db
    for db in "$work"/cluster/node*/data/meta/shard-*.db; do
        sqlite3 -readonly "$db" "SELECT ino FROM inode WHERE size = $1"
    done | tail -n 1
}

is_intact() {
    gabion fsck >"$work/fsck"
}

check_old_segments() {
    echo "a damaged block is replaced, and node 6 is rebuilt from old segments"
    fingerprint "$mnt/kept" >"$work/kept"
    gabion snapshot delete /@upgraded
    rm -r "$mnt/load"
    python3 "$helpers/damage.py" "$work/cluster" "$(inode_of_size 1100000)" 1
    ! is_intact || fail "the damage is not found"
    cluster stop 6
    rm -r "$work/cluster/node6/data/blocks"
    cluster start 6
    wait_until 240 is_intact || fail "not repaired: $(cat "$work/fsck")"

    echo "node 5 rebuilds its index from old segments, and compacts them"
    ! old_segments_are_gone || fail "no old segment is left to compact"
    cluster stop 5
    rm "$work"/cluster/node5/data/blocks/index.db*
    begin_next_segment 5
    cluster start 5
    wait_until 240 old_segments_are_gone || fail "not compacted: $(du "${old_segments[@]}")"
    # The files now depend on the blocks of those two nodes.
    cluster umount "$mnt" >/dev/null
    cluster stop 1
    cluster stop 2
    cluster mount "$mnt" >/dev/null
    fingerprint "$mnt/kept" | diff "$work/kept" - || fail "repair or compaction has changed files"
}

superblock_formats() {
    sed -sn '1s/^format = //p' "$work"/cluster/node*/data/superblock | sort -u | xargs
}

with "$old" up --shards "$N_SHARDS"
level=$(level_of "${2:-$newest_release}")
[ "$old" != "$build" ] || level=$newest_level
wait_until 120 shards_have_level "$level" || fail "the old feature level does not rise"
old_format=$(superblock_formats)
with "$old" mount "$mnt"
write_files
old_segments=("$work"/cluster/node5/data/blocks/segments/*.seg)
build=$old gabion snapshot create /kept old
mkdir -p "$work/journal" "$mnt/load/shared"
# A new mount works beside the old one, at first with old nodes alone.
cluster mount "$work/new" dir_placement=spread >/dev/null
python3 "$helpers/failover_load.py" "$work/new/load" new "$work/journal/new" "$seed" 2>"$work/load.new" &
loads+=($!)
for kind in small bulk; do # bulk: files that are stored in blocks
    python3 "$helpers/failover_load.py" "$mnt/load" "$kind" "$work/journal/$kind" "$seed" "$kind" 2>"$work/load.$kind" &
    loads+=($!)
done
sleep 2 # some work of old nodes alone
for node in 1 2 3 4 5; do
    replace "$node" "$build"
done
replace 2 "$old"
replace 2 "$build"
[ "$(superblock_formats)" = "$old_format" ] ||
    fail "formats changed beside an old node: $(superblock_formats)"
wait_until 120 gabion snapshot create /kept early || fail "no snapshot beside an old node"
replace 6 "$build"
wait_until 120 shards_have_level "$newest_level" || fail "the shards are not migrated"
[ "$(superblock_formats)" = $((2 + newest_level)) ] ||
    fail "superblock formats after the upgrade: $(superblock_formats)"
if [ "$level" -lt "$newest_level" ]; then
    cluster stop 6
    expect_error "upgrade this node" "$old/storaged/gabion-storaged" --config "$work/cluster/node6/storaged.conf"
    cluster start 6
fi
wait_healthy "after the upgrade"
mkdir -p "$mnt/load/late/new"
echo deferred >"$mnt/load/late/new/file"
gabion snapshot create / upgraded
[ "$(cat "$work/new/.snapshots/upgraded/load/late/new/file")" = deferred ] || fail "the old mount was not flushed"
rm -r "$mnt/load/late"
check_loads "after the upgrade"
touch "$work"/journal/{small,bulk,new}.stop
end_loads
cluster umount "$work/new" >/dev/null
wait_whole "after the upgrade"
with "$old" umount "$mnt"
with "$old" mount "$mnt"
check_files "an old mount"
mv "$work/kept" "$work/snapshot"
rm "$mnt"/kept/*/300000*
echo changed | tee "$mnt"/kept/*/16384 | tee -a "$mnt"/kept/*/100 >/dev/null
fingerprint "$mnt/kept" >"$work/kept"
with "$old" umount "$mnt"
cluster mount "$mnt" >/dev/null
check_files "a new mount"
for name in old early upgraded; do
    fingerprint "$mnt/kept/.snapshots/$name" | diff "$work/snapshot" - || fail "snapshot $name has changed"
done
check_usage /
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
check_old_segments
