#!/bin/bash
# One backup is restored twice while the nodes have lost ever more of their small
# files. No node starts an empty shard, and no id is used again.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it

# Write a file, and note its inode number and the number of the session.
note_ids() {
    head -c 1M /dev/urandom >"$mnt/$1"
    sync "$mnt/$1"
    stat -c 'inode=%i' "$mnt/$1" >>"$work/ids"
    grep -ho 'session opened session=[0-9a-f]*' "$work"/cluster/node*/log | sort -u >>"$work/ids"
}

# restore_without FILE...: of the data directory, on all nodes
restore_without() {
    local node
    cluster down
    for node in $(node_ids); do
        (cd "$work/cluster/node$node/data" && rm -rf "$@")
        : >"$work/cluster/node$node/log"
    done
    "$build/ctl/gabion" restore --config "$work/cluster/node$N_NODES/storaged.conf" "$work/backup" >/dev/null
    up_and_mount
    wait_healthy "without $*"
    # Restored shards continue at a term of 2^40.
    ! is_logged 'leads metadata shard=[0-9]+ term=[0-9]{1,9}$' || fail "without $*: an empty shard has served"
    cmp "$work/kept" "$mnt/kept" || fail "without $*: a file is not what it was"
    note_ids new
    echo more | tee -a "$mnt"/dir?/file >/dev/null
    await_du "$mnt" /
}

up_and_mount --shards 2
head -c 1M /dev/urandom | tee "$work/kept" >"$mnt/kept"
mkdir "$mnt"/dir{1..4}
echo text | tee "$mnt"/dir{1..4}/file >/dev/null
sync "$mnt/kept" "$mnt"/dir?/file
wait_healthy "at first"
gabion backup "$work/backup" >/dev/null
note_ids new

restore_without meta map founded
restore_without meta map founded restored formation
[ "$(sort -u "$work/ids" | wc -l)" -ge 6 ] || fail "too few different ids: $(cat "$work/ids")"
[ -z "$(sort "$work/ids" | uniq -d)" ] || fail "ids were used again: $(cat "$work/ids")"
