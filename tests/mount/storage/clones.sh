#!/bin/bash
# cp between directories of different shards stores no bytes, encrypted or not. The
# copies outlive their sources and a crash of all nodes, fsck, extract and restore find
# them, and the objects are freed with the last copy.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 4
# The test derives shards from the stored inode numbers.
MOUNT_OPTIONS=legacy_inode_numbers
PATH=$build/storaged:$PATH

keys=$identities/data.key

shard_of() {
    echo $((($(stat -c %i "$1") >> 53) * N_SHARDS / 1024))
}

# has N FROM: the shards have N rows in all of "SELECT * FROM FROM".
has() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "$2")" = "$1" ]
}

crash_all() {
    local id
    cluster umount "$mnt"
    for id in $(node_ids); do
        cluster kill "$id"
    done
    up_and_mount
}

# check_copy DIRECTORY WHEN
check_copy() {
    cmp "$work/file" "$1/plain" || fail "$2: $1/plain differs"
    cmp "$work/file" "$1/secret/file" || fail "$2: $1/secret/file differs"
}

# copy FROM TO: directories of the mount.
copy() {
    cp "$mnt/$1/plain" "$mnt/$2/plain"
    cp "$mnt/$1/secret/file" "$mnt/$2/secret/file"
    sync "$mnt/$2/plain" "$mnt/$2/secret/file"
}

start_cluster
cluster mount "$mnt" "$MOUNT_OPTIONS,dir_placement=spread" >/dev/null
dirs=()
for i in $(seq 100); do
    mkdir "$mnt/d$i"
    dirs[$(shard_of "$mnt/d$i")]=d$i
    [ ${#dirs[@]} -lt 3 ] || break
done
dirs=("${dirs[@]}")
[ ${#dirs[@]} -eq 3 ] || fail "100 directories are in ${#dirs[@]} shards"
a=${dirs[0]} b=${dirs[1]} c=${dirs[2]}
remount
for dir in "${dirs[@]}"; do
    mkdir "$mnt/$dir/secret"
    "$build/ctl/gabion" policy "$mnt/$dir/secret" default,encrypted
done

# Each file has one object, and inline bytes in the middle of it. cp does not call
# copy_file_range for a file with holes.
head -c 3000000 /dev/urandom >"$work/file"
for file in "$mnt/$a/plain" "$mnt/$a/secret/file"; do
    dd if="$work/file" of="$file" bs=1M conv=fsync status=none
done
for file in "$work/file" "$mnt/$a/plain" "$mnt/$a/secret/file"; do
    printf 0123456789 | dd of="$file" bs=10 seek=100000 conv=notrunc,fsync status=none
done
own="object WHERE serial >> 56 = (SELECT value FROM meta WHERE key = 'shard') AND size > 1000000"

echo "a copy, and a copy of the copy"
copy "$a" "$b"
copy "$b" "$c"
wait_until 60 has 4 loan || fail "two objects are not lent to two shards each"
has 2 "$own" || fail "the copies have objects of their own"
check_copy "$mnt/$b" "at once"

echo "a range that begins within inline bytes"
for name in plain secret/file; do
    python3 - "$mnt/$a/$name" "$mnt/$b/$name.range" <<'PY'
import os, sys
with open(sys.argv[1], "rb") as source, open(sys.argv[2], "wb") as target:
    assert os.copy_file_range(source.fileno(), target.fileno(), 1900000, 1000004, 7) == 1900000
PY
    cmp -i 1000004:7 -n 1900000 "$work/file" "$mnt/$b/$name.range" || fail "$name.range differs"
done

echo "without the sources, and after a crash"
rm -r "${mnt:?}/$a" "${mnt:?}/$b"
crash_all
wait_until 240 has 2 loan || fail "the loans of the deleted copy do not end"
check_copy "$mnt/$c" "after the crash"
wait_healthy "after the crash"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "from a backup"
is_long_form || cluster umount "$mnt" # after the restore, its session would keep deleted files for 45 s
gabion backup "$work/backup" >/dev/null
cluster down
"$build/ctl/gabion" extract --to "$work/out" --keys "$keys" "$work/backup" "$work"/cluster/node*/data \
    >"$work/extract" 2>&1 || fail "not extracted: $(cat "$work/extract")"
check_copy "$work/out/$c" "extracted"

echo "after a restore, the last copy takes the objects with it"
rm -r "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >"$work/restored" ||
    fail "not restored: $(cat "$work/restored")"
up_and_mount
check_copy "$mnt/$c" "restored"
rm -r "${mnt:?}/$c"
gabion backup --release >/dev/null
wait_until 240 has 0 object || fail "objects are left"
check_metadata
