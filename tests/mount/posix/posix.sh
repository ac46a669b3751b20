#!/bin/bash
# What POSIX and Linux promise of single calls; see posix.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread

up_and_mount
python3 "$helpers/posix.py" "$mnt"

# ACLs by the tools people use.
mkdir "$mnt/acl"
setfacl -m u:1234:rwx,d:g:77:r-x "$mnt/acl"
getfacl -cn "$mnt/acl" | grep -q '^user:1234:rwx' || fail "acl not kept"
touch "$mnt/acl/child"
getfacl -cn "$mnt/acl/child" | grep -q '^group:77:r-x' || fail "default acl not inherited"
mkdir "$mnt/acl/sub"
getfacl -cn "$mnt/acl/sub" | grep -q '^default:group:77:r-x' || fail "default acl not inherited by a directory"

# Times that a program has seen stay, however late the bytes travel: git compares ctime.
echo content >"$mnt/owned"
chown 65534 "$mnt/owned"
seen=$(stat -c '%y %z' "$mnt/owned")
remount
[ "$(stat -c '%y %z' "$mnt/owned")" = "$seen" ] || fail "mtime or ctime changed later"

# When a file was read is known after a remount, and to other mounts; what is set later wins.
cat "$mnt/owned" >/dev/null
echo set >"$mnt/set"
cat "$mnt/set" >/dev/null
touch -a -d 2001-02-03 "$mnt/set"
seen=$(stat -c '%x' "$mnt/owned" "$mnt/set")
remount
[ "$(stat -c '%x' "$mnt/owned" "$mnt/set")" = "$seen" ] || fail "atime is another after a remount"
cluster mount "$work/noatime" noatime >/dev/null
cat "$work/noatime/set" >/dev/null
[ "$(stat -c '%x' "$work/noatime/owned" "$work/noatime/set")" = "$seen" ] || fail "noatime keeps no atime"
cluster umount "$work/noatime"
cluster mount "$work/strict" strictatime >/dev/null
for round in 1 2 3; do
    seen=$(stat -c '%x' "$work/strict/set")
    cat "$work/strict/set" >/dev/null
    [ "$(stat -c '%x' "$work/strict/set")" != "$seen" ] || fail "strictatime has missed read $round"
done
cluster umount "$work/strict"

# cp of a big file shares its extents: no bytes move.
size=$(($(sized 32 64) << 20))
head -c $size /dev/urandom >"$mnt/big"
sync -f "$mnt"
before=$(du -s --block-size=1 "$work"/cluster/node*/data | awk '{s+=$1} END {print s}')
cp "$mnt/big" "$mnt/copy"
sync -f "$mnt"
after=$(du -s --block-size=1 "$work"/cluster/node*/data | awk '{s+=$1} END {print s}')
[ $((after - before)) -lt 8000000 ] || fail "cp stored $((after - before)) bytes"
cmp "$mnt/big" "$mnt/copy"
rm "$mnt/big"
remount
[ "$(stat -c %s "$mnt/copy")" -eq $size ] || fail "copy"
cat "$mnt/copy" >/dev/null

# Deleting gives the space back.
rm "$mnt/copy"
space_is_back() {
    [ "$(du -s --block-size=1 "$work"/cluster/node*/data | awk '{s+=$1} END {print s}')" -lt $((before - size * 3 / 4)) ]
}
wait_until 60 space_is_back || fail "the space of a deleted file is not given back"
check_metadata
