#!/bin/bash
# Compressed directories: text takes less space than its size, parity included, and
# random data no more than otherwise. Files read back after overwrites, truncation,
# clones, packing, conversion in both directions, repair, the loss of two nodes, and
# from a backup with the disks of four nodes.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
# The test looks inodes up in the shards by their stored numbers.
MOUNT_OPTIONS=legacy_inode_numbers${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
PATH=$build/storaged:$PATH

policy() {
    "$build/ctl/gabion" policy "$@"
}

# is_stored CODING FILE...: they have objects, all with that coding. The last small
# files of a directory may be too few for a pack, and stay inline.
is_stored() {
    # shellcheck disable=SC2046 # one word for each inode
    [ "$(python3 "$helpers/inventory.py" coding "$work/cluster" $(stat -c %i "${@:2}") | grep . | sort -u)" = "$1" ]
}

# is_rewritten FILE: some of its data is in an object that the shard has made
is_rewritten() {
    local rows
    rows="extent WHERE ino = $(stat -c %i "$1") AND ~session & 0xffffffffffff = 0"
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "$rows")" != 0 ]
}

# takes PERCENT_MIN PERCENT_MAX FILE: the blocks of its objects, against its size
takes() {
    local percent
    percent=$(python3 "$helpers/inventory.py" stored "$work/cluster" "$(stat -c %i "$3")")
    percent=$((100 * percent / $(stat -c %s "$3")))
    [ "$percent" -ge "$1" ] && [ "$percent" -le "$2" ]
}

# change_files DIRECTORY: the same steps for the mount and for the local reference
change_files() {
    local dir name
    for name in text random short; do # one at a time, so that they share no object
        dd if="$work/source/$name" of="$1/$name" bs=1M conv=fsync status=none
    done
    cp "$1/text" "$1/changed" # a clone on the mount
    dd if="$work/source/random" of="$1/changed" bs=70001 seek=14 count=2 conv=notrunc,fsync status=none
    dd if="$work/source/text" of="$1/changed" bs=4096 skip=9 seek=500 count=1 conv=notrunc,fsync status=none
    truncate -s 2500001 "$1/changed"
    truncate -s 2600000 "$1/changed"
    cat "$work/source/short" >>"$1/changed"
    for dir in "$1"/clone{1..4}; do # in both shards, so that objects are lent
        mkdir "$dir"
        cp "$1/text" "$dir"
    done
    cp -r "$work/small" "$1"
    sync "$1"/*
}

verify() {
    local dir
    remount
    for dir in zstd secret; do
        dd if="$mnt/$dir/text" iflag=direct bs=4096 skip=255 count=2 status=none |
            cmp - <(dd if="$work/source/text" bs=4096 skip=255 count=2 status=none) || fail "$1: a small read is wrong"
        diff -r "$work/expected" "$mnt/$dir" || fail "$1: the files in $dir are wrong"
    done
}

verify_later() {
    local file
    remount
    for file in "$work"/source/{text,random} "$work"/small/*; do
        cmp "$file" "$mnt/later/${file##*/}" || fail "$1: ${file##*/} is wrong"
    done
}

mkdir "$work"/{source,expected,small}
seq -f 'line %.0f of a text that compresses well' 80000 >"$work/source/text"
head -c 1500000 /dev/urandom >"$work/source/random"
head -c 30000 "$work/source/text" >"$work/source/short"
head -c 200000 "$work/source/text" | split -b 4000 - "$work/small/"
change_files "$work/expected"
up_and_mount --set rewrite_after=2
mkdir "$mnt"/{zstd,secret,later}

echo "written, overwritten, truncated, cloned"
expect_error "allowed suffixes are ,zstd and ,encrypted" policy "$mnt/zstd" default,gzip
policy "$mnt/zstd" default,zstd
policy "$mnt/secret" default,encrypted,zstd
[ "$(policy "$mnt/zstd") $(policy "$mnt/secret")" = "ec:4+2,zstd ec:4+2,zstd,encrypted" ] || fail "wrong policies"
for dir in "$mnt"/{zstd,secret}; do
    change_files "$dir"
    wait_until 60 takes 1 30 "$dir/text" || fail "the text in $dir takes too much space"
    wait_until 60 is_stored 4+2,zstd "$dir"/{text,changed} "$dir"/clone*/text || fail "$dir has uncompressed objects"
    ! is_rewritten "$dir/text" || fail "the mount has left the compression to the rewriter"
    wait_until 100 is_stored 4+2,zstd "$dir"/small/* || fail "the small files in $dir are not packed"
    [ "$(stat -c %b "$dir/text")" -ge $(($(stat -c %s "$dir/text") / 512)) ] || fail "the file seems to have holes"
done
verify "mounted again"

echo "compressed later, and not any more"
for name in text random; do
    dd if="$work/source/$name" of="$mnt/later/$name" bs=1M conv=fsync status=none
done
cp "$work"/small/* "$mnt/later"
wait_until 100 is_stored 4+2 "$mnt"/later/?? || fail "the small files are not packed"
policy "$mnt/later" default,zstd -R
wait_until 100 is_stored 4+2,zstd "$mnt"/later/* || fail "the files are not compressed"
is_rewritten "$mnt/later/text" || fail "the rewriter's objects are not recognized"
wait_until 60 takes 1 30 "$mnt/later/text" || fail "the text takes too much space"
wait_until 60 takes 150 150 "$mnt/later/random" || fail "random data does not take its usual space"
verify_later "compressed"
policy "$mnt/later" default -R
wait_until 100 is_stored 4+2 "$mnt"/later/* || fail "the files are still compressed"
verify_later "decompressed"

echo "a node rebuilt, two killed"
wipe_node 2
wait_whole "wiped"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
gabion backup "$work/backup" >"$work/said" || fail "no backup: $(cat "$work/said")"
cluster kill 4
cluster kill 5
verify "two nodes killed"

echo "from the backup and the disks of four nodes"
cluster down
"$build/ctl/gabion" extract --to "$work/out" --keys "$identities/data.key" "$work/backup" "$work"/cluster/node[1236]/data \
    >"$work/said" 2>&1 || fail "not extracted: $(tail "$work/said")"
for dir in zstd secret; do
    diff -r "$work/expected" "$work/out/$dir" || fail "the extracted files in $dir are wrong"
done
