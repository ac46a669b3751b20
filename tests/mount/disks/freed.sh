#!/bin/bash
# Deleted data refuses no writer, and a full cluster says so without waiting for nodes.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$here/small_disks.sh"
short_form_cluster 6 2
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

mounts_need dir_placement=spread
up_on_small_disks "$(sized 40 100)"
mkdir "$work/other"
cluster mount "$work/other" "" >/dev/null
cd "$mnt"

# Only one file of this size fits beside the ballast.
mib=28

# write FILE [MIB]
write() {
    dd if=/dev/zero of="$1" bs=1M count="${2:-$mib}" conv=fsync 2>"$work/dd"
}

fits() {
    write "$1" || fail "no room $2: $(cat "$work/dd")"
}

is_refused() {
    ! write "$1" && grep -q 'No space left' "$work/dd"
}

write ballast $((offered_mib - mib * 7 / 4)) || fail "no ballast: $(cat "$work/dd")"
mkdir dir
fits a "at first"

echo "removed and truncated files"
rm a
fits b "after rm"
rm "$work/other/b"
fits c "after rm on another mount"
rm c
fallocate -l ${mib}M d || fail "no room to allocate after rm"
rm d
fits e "after rm of a preallocated file"
truncate -s 0 e
for i in $(seq $((mib * 4))); do head -c 256K /dev/zero >"dir/$i"; done
sync dir/* || fail "no room after a truncation"
rm dir/*
fits f "after rm of small files"

echo "clones in other shards"
for i in 1 2 3 4; do
    mkdir "clone$i"
    cp --reflink=auto f "clone$i/f"
done
rm f
is_refused dir/f || fail "not ENOSPC: $(cat "$work/dd")"
rm -r clone? dir/f
fits dir/f "after rm of the clones"

echo "snapshots, backups and the trash"
gabion snapshot create /dir kept >/dev/null
rm dir/f
gabion snapshot delete /dir@kept >/dev/null
fits g "after the deletion of a snapshot"
gabion backup "$work/backup" >/dev/null
rm g
gabion backup --release >/dev/null
fits dir/h "after the release of a backup"
gabion trash set /dir --keep 1d >/dev/null
rm dir/h
sync .
gabion trash empty /dir >/dev/null
fits i "after emptying the trash"

echo "S3, and removals beside a trash"
eval "$(cluster s3)"
s3() {
    curl -q -sSf --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X "$1" "${@:3}" "$AWS_ENDPOINT_URL/bucket$2"
}
truncate -s ${mib}M "$work/body"
s3 PUT ''
rm i
s3 PUT /first -T "$work/body" || fail "no room for an upload after rm"
s3 DELETE /first
s3 PUT /second -T "$work/body" || fail "no room for an upload after a deletion"
s3 DELETE /second
fits j "after the deletion of an upload"

echo "a removed file that is open keeps its space"
exec 3<j
rm j
is_refused k || fail "not ENOSPC: $(cat "$work/dd")"
! grep 'waiting for nodes\|nodes are reachable' "$work/cluster/mount.log" || fail "all nodes are up"
exec 3<&-
write l $((mib / 2)) || fail "no room after the last close: $(cat "$work/dd")"
cd /
check_metadata
