#!/bin/bash
# Everyday changes of names cost far less than one RPC per file, also on a fresh
# mount, and leave the same tree as on a local filesystem.
#
#   FLAT=n      files in the large directory
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/efficiency/rpc_count.sh
. "$here/rpc_count.sh"
short_form_cluster 1 4
n_dirs=$(sized 5 20)
n_files=100
total=$((n_dirs * n_files))
n_flat=${FLAT:-$(sized 5000 300000)}
copy=$work/copy

everyday() {
    python3 "$here/everyday.py" "$@"
}

edit_all() {
    find "$1"/d* -name 'f*' -exec sed -i 's/^/edited /' {} +
}

git_in() {
    git -c user.name=test -c user.email=test@example.org -c gc.auto=0 -C "$@"
}

for ((d = 0; d < n_dirs; d++)); do
    mkdir -p "$copy/d$d"
    for ((f = 0; f < n_files; f++)); do
        echo "file $f of $d" >"$copy/d$d/f$f"
    done
done
head -c 100000 /dev/urandom >"$copy/d0/large"
up_and_mount
rsync -a "$copy/" "$mnt/tree/"

edit_all "$copy"
count "rsync, update" $total rsync -a --ignore-times "$copy/" "$mnt/tree/"
is_same "$copy" "$mnt/tree"

count "rsync --link-dest" $total rsync -a --link-dest="$mnt/tree" "$copy/" "$mnt/linked/"
count "cp -al" $total cp -al "$mnt/tree" "$mnt/daily"
is_same "$copy" "$mnt/daily"
[ "$(stat -c %h "$mnt/tree/d1/f1")" -eq 3 ] || fail "a hard link is missing"
count "rm -r of hard links" $((2 * total)) rm -r "$mnt/linked" "$mnt/daily"
[ "$(stat -c %h "$mnt/tree/d1/f1")" -eq 1 ] || fail "a link count is wrong"

edit_all "$copy"
count "sed -i" $total edit_all "$mnt/tree"
is_same "$copy" "$mnt/tree"

cp -a "$copy" "$work/old"
edit_all "$copy"
count "rsync --backup" $total rsync -a --ignore-times --backup "$copy/" "$mnt/tree/"
cmp "$work/old/d1/f1" "$mnt/tree/d1/f1~"
count "rsync --delete" $total rsync -a --delete "$copy/" "$mnt/tree/"
is_same "$copy" "$mnt/tree"

git_in "$work/old" init -q
git_in "$work/old" add .
git_in "$work/old" commit -qm old
edit_all "$work/old"
git_in "$work/old" commit -qam new
git_in "$work/old" repack -adq
git clone -q "$work/old" "$mnt/clone"
git_in "$work/old" checkout -q HEAD~
count "git checkout" $total git_in "$mnt/clone" checkout -q HEAD~
rm -rf "$work/old/.git" "$mnt/clone/.git"
is_same "$work/old" "$mnt/clone"

mkdir -p "$mnt"/mail/{tmp,new,cur} "$mnt/done"
count "maildir delivery" $total everyday deliver "$mnt/mail" $total
count "maildir consumer" $total everyday consume "$mnt"/mail/{new,cur} rename
count "maildir consumer that links" $total everyday consume "$mnt"/mail/{cur,new} link
count "mv to another top-level directory" $total everyday move "$mnt/mail/new" "$mnt/done"
remount
[ "$(grep -l Subject "$mnt"/done/* | wc -l)" -eq $total ] || fail "messages are missing"

mkdir "$work/wide"
everyday fill "$work/wide" 0 2000
rsync -a "$work/wide/" "$mnt/wide/"
count "rsync --link-dest of a large directory" 2000 \
    rsync -a --link-dest="$mnt/wide" "$work/wide/" "$mnt/wide2/"

mkdir "$mnt/flat"
everyday fill "$mnt/flat" 0 "$n_flat"
count "adding to a large directory" 2000 everyday fill "$mnt/flat" "$n_flat" 2000
everyday fill "$mnt/flat" $((n_flat - 1)) 1 2>"$work/out" && fail "an existing name was created again"
[ "$(find "$mnt/flat" -mindepth 1 | wc -l)" -eq $((n_flat + 2000)) ] || fail "names are missing"
count "rm -r of a large directory" "$n_flat" rm -r "$mnt/flat"
check_metadata
