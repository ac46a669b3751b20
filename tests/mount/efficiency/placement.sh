#!/bin/bash
# New directories stay in their parent's shard while one mount works alone, and
# leave it when another mount keeps it busy or (long form) when it has grown large.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
MOUNT_OPTIONS=legacy_inode_numbers
other=$work/other

# The shards share the 1024 slots, the high bits of stored inode numbers.
shard_of() {
    echo $((($(stat -c %i "$1") >> 53) * N_SHARDS / 1024))
}

# new_directory_leaves PARENT
new_directory_leaves() {
    [ "$(shard_of "$(mktemp -d -p "$1")")" -ne "$(shard_of "$1")" ]
}

new_directory_leaves_under_load() {
    touch "$other"/busy/{1..200}
    new_directory_leaves "$mnt"
}

up_and_mount
mkdir -p "$mnt"/{1..8}/a/b/c "$mnt/busy"
touch "$mnt"/1/{1..200}
sync "$mnt"
for dir in "$mnt"/{1..8}{,/a,/a/b/c}; do
    [ "$(shard_of "$dir")" -eq 0 ] || fail "$dir has left the shard of a mount that works alone"
done

cluster mount "$other" dirsync >/dev/null
wait_until 120 new_directory_leaves_under_load || fail "new directories stay in a busy shard"
! new_directory_leaves "$mnt/1/a/b/c" || fail "a deep directory has left its subtree"
cluster umount "$other"

if is_long_form; then
    remount
    python3 "$here/everyday.py" fill "$mnt/1/a/b/c" 0 120000
    sync "$mnt"
    wait_until 60 new_directory_leaves "$mnt/1/a/b/c" || fail "new directories stay in a large shard"
fi
check_metadata
