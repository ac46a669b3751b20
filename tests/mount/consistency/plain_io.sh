#!/bin/bash
# Reads and writes on three mounts and through S3 are linearizable without any close, fsync or
# lock, while leaders die and links are cut. See docs/fault-testing.md.
#
#   [GABION_TEST_LONG=1] plain_io.sh BUILD-FOLDER [ROUNDS]
#
# The packet filter needs a network of its own.
[ -n "${HAS_OWN_NETWORK:-}" ] || HAS_OWN_NETWORK=1 exec unshare --net --mount "$0" "$@"
ip link set lo up
mount --bind /dev/null /proc/sys/kernel/random/boot_id # express connections then use TCP too
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh"

short_form_cluster 3 1
start_cluster
# The filter recognizes the packets of a mount by its group.
for i in 1 2 3; do
    setpriv --regid "$i" --clear-groups "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" \
        mount "$mnt$i" "allow_other${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}" >/dev/null
done

GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES)))
export GABION_CLUSTER GABION_BUILD=$build GABION_S3_MOUNT=${mnt}1 GABION_S3_ENDPOINTS=''
PYTHONPATH=$top/tests python3 -m faults.plain_io \
    "$seed" "$work/progress" "$work/stop" "$mnt"{1,2,3} 2>"$work/load.io" &
loads+=($!)

has_progressed() {
    check_loads "round $round"
    [ -e "$work/progress" ]
}

await_progress() {
    rm -f "$work/progress"
    wait_until 120 has_progressed || fail "round $round: the programs make no progress"
}

# cut_link MATCH: for longer than a shared lease lasts, but not as long as a session
cut_link() {
    nft "add table ip cut; add chain ip cut out { type filter hook output priority 0; }; add rule ip cut out $1 drop"
    sleep 4
    nft delete table ip cut
}

for round in $(seq "${2:-$(sized 3 60)}"); do
    await_progress
    leader=$(leader_of $((RANDOM % N_SHARDS)))
    case $((round % 3)) in
    1) cut_link "meta skgid $((1 + RANDOM % 3))" ;;
    2) cut_link "tcp dport $((port + leader))" ;;
    0)
        cluster kill "$leader"
        await_progress
        cluster start "$leader"
        ;;
    esac
done
await_progress
touch "$work/stop"
end_loads
! grep discarded "$work/cluster/mount.log" || fail "a mount has discarded writes"
check_metadata
