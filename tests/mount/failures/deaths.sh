#!/bin/bash
# A client's machine is lost at random moments: what was fsynced is there; of the
# rest, at each shard, all up to some moment, and no name without its bytes. Nor
# does a dead mount keep others out for longer than its session lives.
#
#   deaths.sh BUILD-FOLDER [DEATHS]
#   SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread
deaths=${2:-$(sized 2 200)}
at_once=$(sized 2 4)

# Near the root directories are spread over the shards, further down they are of one.
tree_of() {
    if (($1 % 2)); then echo "$1"; else echo "$1/further/down"; fi
}

mount_and_write() {
    local i=$1 name=$2 tree
    tree=$work/mnt$i/$(tree_of "$name")
    cluster mount "$work/mnt$i" >/dev/null
    mkdir -p "$tree"
    sync "$tree"
    python3 "$helpers/deaths.py" write "$tree" "$work/journal/$name" "$((seed * 1000 + name))" 2>/dev/null &
    loads+=($!)
}

# kill_mount I LOAD
kill_mount() {
    pause "$(sized 700 2000)"
    crash_machine "$work/mnt$1"
    wait "$2" || true # its calls fail with ENOTCONN
    fusermount3 -u "$work/mnt$1" || fail "the mount point of a killed mount cannot be unmounted"
    cluster umount "$work/mnt$1" 2>/dev/null || true
}

mkdir "$work/journal"
up_and_mount
for first in $(seq 1 "$at_once" "$deaths"); do
    for i in $(seq 0 $((at_once - 1))); do
        mount_and_write "$i" $((first + i))
    done
    for i in $(seq 0 $((at_once - 1))); do
        wait_until 60 test -s "$work/journal/$((first + i))" || fail "nothing gets done"
    done
    for i in $(seq 0 $((at_once - 1))); do
        kill_mount "$i" "${loads[i]}"
    done
    loads=()
    for i in $(seq 0 $((at_once - 1))); do
        timeout 120 python3 "$helpers/deaths.py" check "$mnt/$(tree_of $((first + i)))" "$work/journal/$((first + i))" ||
            fail "what the mount of directory $((first + i)) has left"
    done
done
cluster umount "$mnt"
check_metadata
