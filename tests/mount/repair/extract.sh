#!/bin/bash
# `gabion extract`: all nodes are dead, two of six disks are gone; everything that
# was synced comes out of the other four, with names, modes, times and links, and
# nothing is written to them.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 8
mounts_need dir_placement=spread
# The test looks inodes up in the shards by their stored numbers.
MOUNT_OPTIONS=legacy_inode_numbers${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
PATH=$build/storaged:$PATH

# Data directories of the nodes named.
data_of() {
    local id
    for id in "$@"; do
        echo "$work/cluster/node$id/data"
    done
}

# extract STATUS TO DIR...
extract() {
    local status=0 wanted=$1
    shift
    "$build/ctl/gabion" extract --to "$@" >"$work/extract" 2>"$work/extract.err" || status=$?
    [ $status -eq "$wanted" ] ||
        fail "extract says $status, not $wanted: $(tail -n 20 "$work/extract" "$work/extract.err")"
}

up_and_mount
echo "a tree"
for i in $(seq 12); do
    mkdir -p "$mnt/dir $i/sub/below"
    echo "small $i" >"$mnt/dir $i/small"
    head -c $((i * 77777)) /dev/urandom >"$mnt/dir $i/sub/below/file"
done
big=$(sized 3000000 70000000)
head -c "$big" /dev/urandom >"$mnt/big"
printf x | dd of="$mnt/big" bs=1 seek=$((big / 6 + 1)) conv=notrunc status=none
truncate -s 9M "$mnt/sparse"
printf end >>"$mnt/sparse"
ln "$mnt/big" "$mnt/dir 3/another name"
ln "$mnt/dir 4/small" "$mnt/dir 5/linked"
mv "$mnt/dir 6/sub" "$mnt/dir 7/moved"
ln -s "../dir 1/small" "$mnt/dir 2/symlink"
mkfifo "$mnt/pipe"
setfattr -n user.colour -v green "$mnt/dir 1/small"
chmod 4750 "$mnt/dir 1/small"
chmod 1777 "$mnt/dir 8"
chown 1234:4321 "$mnt/dir 9/small" "$mnt/dir 10"
touch -d "1999-12-31 23:59:59.123456789" "$mnt/dir 11/small" "$mnt/dir 12"
touch "$mnt/empty"
fingerprint "$mnt" >"$work/before"

# The shard that has a file: they share the 1024 slots, the high bits of inode numbers.
shard_of() {
    echo $((($(stat -c %i "$1") >> 53) * N_SHARDS / 1024))
}
for i in 1 2 3 4 5 8 9 10 11 12; do
    lost=$(shard_of "$mnt/dir $i")
    if [ "$lost" -ne 0 ] && [ "$(shard_of "$mnt/dir $i/sub")" -ne "$lost" ] &&
        [ "$(shard_of "$mnt/dir $i/sub/below")" -ne "$lost" ]; then
        break
    fi
done
stray=$(stat -c %i "$mnt/dir $i/sub")
sum=$(md5sum <"$mnt/dir $i/sub/below/file")

echo "the last thing before the end"
echo last >"$mnt/dir 1/last"
sync "$mnt"
fingerprint "$mnt" >"$work/before"
expect_error "in use" "$build/ctl/gabion" extract --to "$work/out" "$work/cluster/node1/data"
# shellcheck disable=SC2046
kill -9 $(cluster pids)
fusermount3 -uz "$mnt"

mapfile -t ids < <(node_ids | shuf --random-source=<(yes "$seed"))
echo "without the nodes ${ids[4]} and ${ids[5]}"
mapfile -t dirs < <(data_of "${ids[@]:0:4}")
find "${dirs[@]}" -type f -print0 | sort -z | xargs -0 md5sum >"$work/sources"
extract 0 "$work/out" "${dirs[@]}"
fingerprint "$work/out" >"$work/after"
diff "$work/before" "$work/after" >"$work/diff" || fail "it is another tree: $(head -n 20 "$work/diff")"
find "${dirs[@]}" -type f -print0 | sort -z | xargs -0 md5sum | diff "$work/sources" - >"$work/diff" ||
    fail "the sources were written to: $(cat "$work/diff")"
rm -r "$work/out"

echo "without the index of their blocks, one directory"
rm "$work/cluster/node${ids[0]}/data/blocks"/index.db*
extract 0 "$work/out" --only "/dir 7" "${dirs[@]}"
[ "$(ls "$work/out")" = "dir 7" ] || fail "more than was wanted: $(ls "$work/out")"
grep -F "dir 7/" "$work/before" | grep -F file | grep '^[0-9a-f]\{32\} ' >"$work/wanted"
(cd "$work/out" && md5sum --quiet -c "$work/wanted") || fail "other bytes"
rm -r "$work/out"

echo "without one shard"
rm "$work"/cluster/node*/data/meta/shard-"$lost".db*
extract 1 "$work/out" "${dirs[@]}"
grep -q "^/dir $i: missing: " "$work/extract" || fail "it does not say what is missing: $(cat "$work/extract")"
[ "$(md5sum <"$work/out/lost+found/$stray/below/file")" = "$sum" ] || fail "a directory without a name is lost"
rm -r "$work/out"

echo "one more disk is gone"
extract 1 "$work/out" "${dirs[@]:0:3}"
grep -q '^/big: ' "$work/extract" || fail "it does not say what is missing: $(cat "$work/extract")"

echo "wrong usage"
expect_error "is not empty" "$build/ctl/gabion" extract --to "$work/out" "${dirs[@]}"
expect_error "--to OUT" "$build/ctl/gabion" extract "${dirs[@]}"
expect_error "no metadata" "$build/ctl/gabion" extract --to "$work/none" /proc
