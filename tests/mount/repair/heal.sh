#!/bin/bash
# A cluster becomes whole again by itself: gaps that writes left while nodes were
# down, nodes that have lost their data, nodes and leaders that die meanwhile.
# Afterwards any two nodes may go, and every byte is there.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 8 2

# Every byte is there without these two nodes.
check_without() {
    cluster umount "$mnt"
    cluster kill "$1"
    cluster kill "$2"
    cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
    python3 "$helpers/content.py" verify "$mnt" || fail "without nodes $1 and $2"
    cluster start "$1"
    cluster start "$2"
}

# Files that follow from their names.
write_files() {
    python3 "$helpers/content.py" write "$mnt" "$@"
}

up_and_mount --nodes 8 --dead-after "$(sized 10 20)"

echo "gaps of nodes that were down"
cluster kill 5
write_files 16385 1048577 "$(sized 2000000 20000000)"
! is_whole || fail "nothing is to be repaired without a node"
cluster start 5
cluster kill 6
write_files 262144 3000000 "$(sized 5000000 70000000)"
cluster start 6
wait_whole "gaps"
check_without 1 2

echo "a node that has lost everything"
wipe_node 3
wait_whole "wiped"
check_without 4 5

echo "nodes and leaders die while a lost disk is restored, seed $seed"
wipe_node 2
for round in $(seq "$(sized 2 6)"); do
    sleep "0.$((RANDOM % 10))"
    victim=$((1 + RANDOM % 8))
    [ $((round % 2)) -eq 0 ] || victim=$(leader_of $((RANDOM % N_SHARDS)))
    cluster kill "$victim"
    sleep "0.$((RANDOM % 10))"
    cluster start "$victim"
done
wait_whole "deaths"
check_without 6 7

echo "two nodes are gone for good"
cluster kill 7
cluster kill 8
wait_whole "for good"
check_without 3 4
check_metadata
