#!/bin/bash
# A shard is recovered from before some clones were made and deleted. fsck lists the clones whose
# data is freed or will be, and protects those whose sources still exist.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=3
mounts_need dir_placement=spread
# The test derives shards from the stored inode numbers.
MOUNT_OPTIONS=legacy_inode_numbers
PATH=$build/storaged:$PATH

# has N FROM: the shards have N rows in all of "SELECT * FROM FROM".
has() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "$2")" = "$1" ]
}

# copy FILE TO...
copy() {
    local to
    for to in "${@:2}"; do
        cp "$1" "$mnt/$to"
        sync "$mnt/$to"
    done
}

# fsck STATUS [OPTION]
fsck() {
    local code=0
    gabion fsck "${@:2}" >"$work/fsck" || code=$?
    [ $code = "$1" ] || fail "fsck exits with $code: $(cat "$work/fsck")"
}

reports() {
    grep -q "$1" "$work/fsck" || fail "fsck does not report '$1': $(cat "$work/fsck")"
}

# With one replica of each shard, an old copy of a node's metadata affects one shard.
up_and_mount --set replicas=1
dirs=()
for i in $(seq 100); do
    mkdir "$mnt/d$i"
    dirs[($(stat -c %i "$mnt/d$i") >> 53) * N_SHARDS / 1024]=d$i
    [ ${#dirs[@]} -lt 3 ] || break
done
a=${dirs[1]} b=${dirs[0]} c=${dirs[2]}
head -c 3000000 /dev/urandom >"$work/file"
copy "$work/file" "$a/kept" "$b/freed"
copy "$mnt/$b/freed" "$a/freed"
cluster down
meta=$(dirname "$work"/cluster/node*/data/meta/shard-1.db)
cp -a "$meta" "$work/old"

up_and_mount
copy "$work/file" "$a/new"
copy "$mnt/$a/new" "$b/new" "$c/new"
copy "$mnt/$a/kept" "$b/kept"
rm "$mnt/$a/freed" "$mnt/$b/freed"
wait_until 240 has 0 "object WHERE serial >> 56 = 0" || fail "the deleted file is not freed"
has 3 loan || fail "the copies are not clones"
fsck 0
cluster down
rm -r "$meta"
mv "$work/old" "$meta"
"$build/ctl/gabion" recover --config "${meta%/data/meta}/storaged.conf" --shards 1 >/dev/null

up_and_mount
wait_until 120 gabion fsck --metadata >/dev/null || check_metadata
for option in "" --quick; do
    fsck 2 $option
    reports "/$a/freed: bytes 0-2999999 are lost"
    reports "1 object abandoned"
    reports "/$b/new: bytes 0-2999999 are abandoned"
    reports "/$c/new: bytes 0-2999999 are abandoned"
    [ -n "$option" ] || reports "1 object of clones .* repaired"
done

cp --reflink=never "$mnt/$b/new" "$mnt/$b/saved"
rm "$mnt/$a/kept" "$mnt/$a/freed" "$mnt/$b/new" "$mnt/$c/new"
remount
wait_until 240 has 3 object || fail "the objects are not one lent, one borrowed and one saved"
has 1 loan || fail "the loan is not restored"
fsck 0
cmp "$work/file" "$mnt/$b/kept"
cmp "$work/file" "$mnt/$b/saved"
