#!/bin/bash
# Reading snapshots: .snapshots, and the mount options snapshot= and snapdir=.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread
home=$mnt/home
old=$home/.snapshots/one
nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups --)

is_missing() {
    [ ! -e "$1" ]
}

# numbers DIR: the inode number of each path
numbers() {
    find "$1" -printf '%P %i\n' | LC_ALL=C sort
}

up_and_mount
mkdir -p "$home"/{a/deep,b,many,real/.snapshots} "$mnt/elsewhere"
add_client ann --path /home/ann
echo mine >"$home/ann/file"
head -c 3M /dev/urandom >"$home/a/large"
echo end | dd of="$home/a/sparse" bs=1M seek=5 status=none
ln "$home/a/large" "$home/b/link"
ln -s ../a/large "$home/b/symlink"
mkfifo "$home/b/fifo"
(cd "$home/many" && seq 1100 | split -l 1 -a 3)
echo text | tee "$home"/{secret,granted,a/deep/note} >/dev/null
chmod 600 "$home"/{secret,granted}
setfacl -m u:nobody:r "$home/granted"
setfattr -n user.long -v "$(printf %5000s x)" "$home/a/large"
setfattr -n trusted.hidden -v 1 "$home/granted"
is_missing "$home/.snapshots" || fail ".snapshots exists without a snapshot"
fingerprint "$home" >"$work/before"
numbers "$home" >"$work/numbers"
sync "$home" # a snapshot waits only 5 s for a flush
gabion snapshot create "$home" one >/dev/null
rm -r "$home"/{b,many}
echo new >"$home/a/large"
chmod 644 "$home/secret"
mkdir "$home/later"

fingerprint "$old" | diff "$work/before" - || fail "the snapshot differs from the tree"
[ "$(cat "$home/a/deep/.snapshots/one/note")" = text ] || fail "a subdirectory does not lead to the snapshot"
[ -z "$(find "$home" -maxdepth 1 -name .snapshots)" ] || fail ".snapshots is listed"
for path in "$mnt/.snapshots" "$mnt/elsewhere/.snapshots" "$home/later/.snapshots" "$home/real/.snapshots/one" \
    "$old/.snapshots" "$home/.snapshots/two"; do
    is_missing "$path" || fail "$path exists"
done
cp "$old/a/sparse" "$home/copy"
cmp "$home"/{a/sparse,copy} && [ "$(stat -c %b "$home/copy")" -le 8 ] || fail "a copy loses holes or bytes"
flock -s "$old/secret" sync "$old/secret" "$old" || fail "cannot lock and sync in a snapshot"

echo "permissions"
expect_error "Permission denied" "${nobody[@]}" cat "$old/secret"
"${nobody[@]}" cat "$old/granted" >/dev/null || fail "the ACL does not apply"
[[ $("${nobody[@]}" getfattr --absolute-names -m - "$old/granted") != *trusted* ]] || fail "a user sees trusted xattrs"
(
    cd "$old"
    for change in "touch new" "mkdir new" "mkfifo new" "ln -s a new" "ln secret new" "rm secret" "rmdir a/deep" \
        "mv secret new" "mv secret $home/new" "mv $home/copy new" "chmod 0 secret" "truncate -s 0 secret" \
        "setfattr -n user.a secret" "setfattr -x user.long a/large" "mkdir ../two" "rmdir ../one"; do
        read -ra words <<<"$change"
        expect_error "Read-only file system" "${words[@]}"
    done
    expect_error "cross-device" ln secret "$home/new"
)
! rmdir "$home/.snapshots" 2>/dev/null && ! mv "$home/.snapshots" "$home/moved" 2>/dev/null ||
    fail ".snapshots can be removed"

echo "no access that a user lacked, or has lost"
site=$mnt/site
mkdir -p "$site"/{private,listed,opened,bound}/project "$site/bin"
for dir in "$site"/*/project; do
    echo text >"$dir/file"
done
chmod 700 "$site"/{private,listed,opened,bound}
setfacl -m u:nobody:x "$site/listed"
for mode in 4755 2755 755 555; do
    install -m $mode /bin/true "$site/bin/$mode"
done
setfattr -n security.capability -v 0x0000000200200000000000000000000000000000 "$site/bin/555"
mknod -m 666 "$site/bin/null" c 1 3
fingerprint "$site" >"$work/site"
gabion snapshot create "$site" old >/dev/null
gabion snapshot create "$site/private/project" own >/dev/null
mv "$site/private/project" "$site/shared"
mv "$site/listed/project" "$site/granted"
chmod 755 "$site/opened"
for path in shared/.snapshots/{old,own}/file opened/project/.snapshots/old/file bin/.snapshots/old/null; do
    cat "$site/$path" >/dev/null # what root has cached is not for others
    expect_error "Permission denied" "${nobody[@]}" cat "$site/$path"
done
"${nobody[@]}" cat "$site/granted/.snapshots/old/file" >/dev/null || fail "the ACL of a former parent does not apply"
(cd "$site/bound/project" && "${nobody[@]}" cat .snapshots/old/file >/dev/null) || fail "an unchanged parent denies access"
for mode in 4755 2755 555; do
    expect_error "Permission denied" "${nobody[@]}" env "$site/.snapshots/old/bin/$mode"
done
"${nobody[@]}" env "$site/.snapshots/old/bin/755" && "${nobody[@]}" ls -lL "$site/.snapshots/old/bin" >/dev/null &&
    "${nobody[@]}" cmp /bin/true "$site/.snapshots/old/bin/4755" || fail "a user cannot use the old programs"
fingerprint "$site/.snapshots/old" | diff "$work/site" - || fail "root sees other attributes"

echo "inode numbers"
gabion snapshot create "$home" two >/dev/null
[ "$(cd "$home/.snapshots" && echo *)" = "one two" ] || fail "the list is $(ls "$home/.snapshots")"
[ "$old/a/large" -ef "$old/b/link" ] || fail "a hard link is split"
find "$home" "$old" "$home/.snapshots/two" ! -name link -printf '%i\n' | sort -n >"$work/all"
[ -z "$(uniq -d "$work/all")" ] && [ "$(tail -1 "$work/all")" -lt $((1 << 53)) ] ||
    fail "inode numbers collide, or exceed 2^53"

echo "mount options"
cluster mount "$work/renamed" snapdir=.past >/dev/null
[ -d "$work/renamed/home/.past/one" ] && is_missing "$work/renamed/home/.snapshots" || fail "snapdir= has no effect"
mkdir "$home/.past"
is_missing "$work/renamed/home/.past/one" || fail "a real entry does not hide the snapshots at once"
echo far >"$home/ann/file"
gabion snapshot create / two >/dev/null
mkdir "$work"/{ann,frozen}
mount_as ann /home/ann "$work/ann"
[ "$(cat "$work/ann/.snapshots/one/file")" = mine ] || fail "a confined client cannot read the snapshot"
[ "$(cat {"$home","$work"}/ann/.snapshots/two/file | xargs)" = "mine mine" ] || fail "a volume shows the farther snapshot"
fusermount3 -u "$work/ann"
mount_snapshot() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):$1" "$work/frozen" -o "identity=$GABION_IDENTITY,snapshot=$2"
}
expect_error "has no snapshot 'three'" mount_snapshot /home three
mv "$home" "$mnt/moved"
mount_snapshot /home one
mv "$mnt/moved" "$home"
numbers "$work/frozen" | diff "$work/numbers" - || fail "a mounted snapshot has other inode numbers"
cmp "$work/frozen/a/large" "$old/a/large" && df "$work/frozen" "$old" >/dev/null || fail "cannot use a mounted snapshot"
expect_error "Read-only file system" touch "$work/frozen/new"
findmnt -no VFS-OPTIONS "$work/frozen" | contains nosuid,nodev || fail "a mounted snapshot gives privileges"

echo "deletion"
is_held() {
    gabion snapshot list "$home" | contains "unfinished read"
}
exec 8<"$work/frozen/a/sparse"
wait_until 60 is_held || fail "an open file does not hold its snapshot"
gabion snapshot delete "$home@one" >/dev/null
wait_until 60 is_missing "$old" || fail "a deleted snapshot remains"
expect_error "Stale file handle" readlink -v "$work/frozen/b/symlink"
if cat <&8 >"$work/read" 2>"$work/error"; then
    cmp "$work/read" "$home/copy" || fail "a deleted snapshot gives wrong data"
else
    grep -q "Stale file handle" "$work/error" || fail "$(cat "$work/error")"
fi
exec 8<&-
fusermount3 -u "$work/frozen"
gabion snapshot create "$home" one >/dev/null
[ "$(cat "$old/a/large")" = new ] || fail "a name leads to a deleted snapshot"
