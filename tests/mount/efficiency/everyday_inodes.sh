#!/bin/bash
# Everyday changes of attributes, xattrs and data cost far less than one RPC per
# file, also on a fresh mount, and leave the same tree as on a local filesystem.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/efficiency/rpc_count.sh
. "$here/rpc_count.sh"
short_form_cluster 1 4
n_dirs=$(sized 3 20)
n_files=100
total=$((n_dirs * n_files))
copy=$work/copy

inodes() {
    python3 "$here/everyday_inodes.py" "$@"
}

# is_alike LOCAL MOUNTED: also in mode, owner and xattrs.
is_alike() {
    is_same "$1" "$2"
    diff <(inodes describe "$1") <(inodes describe "$2") >"$work/out" ||
        fail "the attributes in $2 differ: $(head "$work/out")"
}

inodes fill "$copy" "$n_dirs" $n_files
up_and_mount

count "rsync --inplace" $total rsync -a --inplace "$copy/" "$mnt/tree/"
is_alike "$copy" "$mnt/tree"

inodes grow "$copy"
count "rsync --append" $total rsync -a --append "$copy/" "$mnt/tree/"
is_alike "$copy" "$mnt/tree"

inodes hollow "$copy"
count "rsync --inplace --sparse" $total rsync -a --inplace --sparse --ignore-times "$copy/" "$mnt/tree/"
is_alike "$copy" "$mnt/tree"

inodes grow "$copy"
count "cp over existing files" $total cp -r "$copy/." "$mnt/tree"
is_alike "$copy" "$mnt/tree"

chmod -R go-r "$copy"
count "chmod -R" $total chmod -R go-r "$mnt/tree"
count "chown -R" $total chown -R "$(id -u):$(id -g)" "$mnt/tree"
is_alike "$copy" "$mnt/tree"

# The local filesystem may lack xattrs and ACLs, so the copies are made on the mount.
count "setfattr on existing files" $total inodes tag "$mnt/tree"
count "chown -R with xattrs" $total chown -R "$(id -u):$(id -g)" "$mnt/tree"
inodes grow "$copy"
count "rsync --inplace with xattrs" $total rsync -a --inplace "$copy/" "$mnt/tree/"
count "rsync -X from the mount" $total rsync -aXn "$mnt/tree/" "$work/none/"
mkdir "$mnt/acl" "$mnt/acl-direct"
inodes default-acl "$mnt/acl" "$mnt/acl-direct"
count "rsync below a default ACL" $total rsync -a "$copy/" "$mnt/acl/tree/"
count "sed -i with ACLs" $total find "$mnt/acl/tree" -type f -exec sed -i s/absent/x/ {} +
count "creating files with xattrs" $total inodes fill "$mnt/acl/tagged" "$n_dirs" $n_files tag

# Without leases the shards compute the same ACLs and xattrs.
direct=$work/direct
cluster mount "$direct" leases=no >/dev/null
rsync -a "$copy/d0/" "$direct/acl-direct/d0/"
is_alike "$direct/acl-direct/d0" "$mnt/acl/tree/d0"
inodes fill "$direct/acl-direct/tagged" 1 $n_files tag
is_alike "$direct/acl-direct/tagged/d0" "$mnt/acl/tagged/d0"
[ "$(inodes describe "$direct/tree" | grep -c user.tag)" -eq $total ] || fail "xattrs are missing"

# Prefetched xattrs follow the changes of another mount.
inodes describe "$mnt/tree/d0" >"$work/out"
inodes retag "$direct/tree/d0"
inodes describe "$mnt/tree/d0" >"$work/seen"
if grep -q "'user.tag': '31'" "$work/seen" || [ "$(grep -c user.more19 "$work/seen")" -ne 4 ]; then
    fail "xattrs are stale"
fi
inodes describe "$direct/tree/d0" | cmp - "$work/seen" || fail "the mounts show different xattrs"
cluster umount "$direct"
check_metadata
