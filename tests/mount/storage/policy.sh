#!/bin/bash
# Directories whose files are stored by other policies than the cluster's:
# inherited near the root and deep below it, refused when there are too few
# nodes, kept to by copies. With as many nodes killed as a policy bears, every
# byte of its files reads back.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
# The test looks inodes up in the shards by their stored numbers.
MOUNT_OPTIONS=legacy_inode_numbers${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}

# Of what is on the mount, which needs no addresses.
policy() {
    "$build/ctl/gabion" policy "$@"
}

# expect_coding "CODING..." FILE...: how the shards say that the files are stored.
expect_coding() {
    local want=$1 found
    shift
    found=$(stat -c %i "$@" | xargs python3 "$helpers/inventory.py" coding "$work/cluster" | xargs)
    [ "$found" = "$want" ] || fail "stored as $found, not $want: $*"
}

expect_policy() {
    [ "$(policy "$2")" = "$1" ] || fail "$2 has the policy $(policy "$2"), not $1"
}

losable() {
    gabion status --json |
        python3 -c 'import json, sys; print(json.load(sys.stdin)["repair"]["losable_nodes"])'
}

large=$(sized 1500000 9000000)
declare -A policies=([usual]=ec:4+2 [copies]=copies:3 [narrow]=ec:2+1)

verify() {
    local dir
    remount
    for dir in "$@"; do
        python3 "$helpers/content.py" verify "$mnt/$dir/files" || fail "$dir: a byte is lost"
        python3 "$helpers/content.py" verify "$mnt/$dir/a/b/c/d/files" || fail "$dir, deep: a byte is lost"
    done
}

up_and_mount --set "rewrite_after=$(sized 2 5)"
mkdir "$mnt"/{usual,copies,narrow}
policy "$mnt/copies" copies:3
setfattr -n gabion.policy -v ec:2+1 "$mnt/narrow"

echo "inherited"
for dir in "${!policies[@]}"; do
    mkdir -p "$mnt/$dir/files" "$mnt/$dir/a/b/c/d/files"
    for path in "$mnt/$dir" "$mnt/$dir"/{a,a/b,a/b/c,a/b/c/d,a/b/c/d/files}; do
        expect_policy "${policies[$dir]}" "$path"
    done
    for files in "$mnt/$dir/files" "$mnt/$dir/a/b/c/d/files"; do
        python3 "$helpers/content.py" write "$files" 0 1 16384 16385 262145 1048577 "$large"
        expect_policy "${policies[$dir]}" "$files/f1"
    done
done
expect_coding "4+2 4+2 1+2 1+2 2+1 2+1" \
    "$mnt"/{usual,copies,narrow}/{files/f16385,"a/b/c/d/files/f$large"}
wait_healthy "after the writes" # they may have skipped a slow node
[ "$(losable)" -eq 1 ] || fail "status says that $(losable) nodes may be lost, although files have ec:2+1"

echo "refused"
expect_error "ec:8+3 needs 11 nodes, but only 6 are usable" policy "$mnt/usual" ec:8+3
expect_error "expected ec:K+M" policy "$mnt/usual" ec:8
expect_error "Invalid argument" setfattr -n gabion.policy -v ec:8 "$mnt/usual"
expect_error "No space left" setfattr -n gabion.policy -v copies:7 "$mnt/usual"
expect_error "is not on a gabion mount" policy "$work"
chmod 777 "$mnt/usual"
expect_error "Operation not permitted" \
    setpriv --reuid=1234 --clear-groups setfattr -n gabion.policy -v copies:2 "$mnt/usual"
expect_policy ec:4+2 "$mnt/usual"

echo "copied and renamed"
cp -a "$mnt/copies/files/f$large" "$mnt/narrow/copy"
sync "$mnt/narrow/copy"
expect_policy ec:2+1 "$mnt/narrow/copy"
cp "$mnt/narrow/files/f1048577" "$mnt/usual/copy"
mv "$mnt/usual/copy" "$mnt/copies/moved"
sync "$mnt/copies/moved"
expect_policy ec:4+2 "$mnt/copies/moved"
expect_coding "2+1 4+2" "$mnt/narrow/copy" "$mnt/copies/moved"
remount
cmp "$mnt/copies/files/f$large" "$mnt/narrow/copy"
cmp "$mnt/narrow/files/f1048577" "$mnt/copies/moved"
[ -z "$(getfattr -d -m - "$mnt/copies")" ] || fail "the policy is listed"

echo "in directories that are leased"
remount
mkdir -p "$mnt/narrow/leased"/{a,b}/c
for dir in a b; do
    python3 "$helpers/content.py" write "$mnt/narrow/leased/$dir/c" 1 2 3 100000 200000
    expect_policy ec:2+1 "$mnt/narrow/leased/$dir/c/f100000"
done
remount
expect_coding "2+1 2+1" "$mnt/narrow/leased"/{a,b}/c/f200000
python3 "$helpers/content.py" verify "$mnt/narrow/leased/b/c"

echo "set below a directory"
mkdir -p "$mnt/tree/sub"
head -c 1000000 /dev/urandom | tee "$work/data" >"$mnt/tree/sub/file"
ln -s nowhere "$mnt/tree/link"
policy "$mnt/tree" copies:2 -R
expect_policy copies:2 "$mnt/tree/sub/file"
cat "$work/data" >>"$mnt/tree/sub/file"
cat "$work/data" "$work/data" | cmp - "$mnt/tree/sub/file"
is_stored_anew() {
    (expect_coding "1+1" "$mnt/tree/sub/file") 2>/dev/null
}
wait_until 100 is_stored_anew || expect_coding "1+1" "$mnt/tree/sub/file"
remount
cat "$work/data" "$work/data" | cmp - "$mnt/tree/sub/file"
setfattr -x gabion.policy "$mnt/tree"
expect_policy ec:4+2 "$mnt/tree"
expect_policy copies:2 "$mnt/tree/sub"
rm -r "$mnt/tree"

echo "one node killed"
cluster kill 6
verify usual copies narrow
echo "two nodes killed"
cluster kill 3
verify usual copies
cluster start 3
cluster start 6
remount
check_metadata
