#!/bin/bash
# A large cluster forms, takes a tree, loses two nodes, heals, and restarts after all nodes are killed.
# Its idle nodes then keep only a few connections, and open others again. Prints when each phase ends.
#
#   large_cluster.sh BUILD-FOLDER [NODES]    default: 100
#
# Only scripts/soak runs this: it needs the whole machine.

# A network of its own, because the nodes need more ports than a test can reserve.
[ -n "${GABION_OWN_NETWORK:-}" ] || GABION_OWN_NETWORK=1 exec unshare --net "$0" "$@"
ip link set lo up

# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"

N_NODES=${2:-100}
SOCKETS_MAX=32 # for each node
[ "$N_NODES" -ge 36 ] || fail "$N_NODES nodes are too few: give 36 or more"

two_are_dead() {
    [ "$(grep -ho 'declared dead, .*' "$work"/cluster/node*/log | sort -u | wc -l)" -eq 2 ]
}

sockets_per_node() {
    echo $(($(ss -Htn state established | wc -l) / N_NODES))
}

has_few_sockets() {
    [ "$(sockets_per_node)" -le $SOCKETS_MAX ]
}

start_cluster --nodes "$N_NODES" --shards 4
wait_healthy "at the start"
echo "$SECONDS s: $N_NODES nodes have formed"

cluster mount "$mnt" >/dev/null
cp -a /usr/include/linux "$mnt/tree"
mkdir "$mnt/data"
# shellcheck disable=SC2046
python3 "$helpers/content.py" write "$mnt/data" $(seq 1100001 $((1100000 + N_NODES)))
cluster umount "$mnt"
wait_whole "after writing"
echo "$SECONDS s: they have a tree"

# The first node leads shard 0. The last one has no replica, so only its predecessor notices its end.
gabion config set dead_after 15 >/dev/null
cluster kill 1
cluster kill "$N_NODES"
wait_until 120 two_are_dead || fail "not exactly two nodes are dead: $(gabion status)"
wait_whole "without two nodes"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
echo "$SECONDS s: they have lost two, and healed"

gabion config set dead_after 600 >/dev/null
# shellcheck disable=SC2046
signal_nodes KILL $(seq 2 $((N_NODES - 1)))
for node in $(seq 2 $((N_NODES - 1))); do
    wait_until 60 test ! -e "/proc/$(cat "$work/cluster/node$node/pid")/exe" || fail "node $node does not end"
done
cluster up >/dev/null
wait_whole "after the restart"
echo "$SECONDS s: all have restarted"

cluster mount "$mnt" >/dev/null
diff -r /usr/include/linux "$mnt/tree" || fail "the tree differs"
python3 "$helpers/content.py" verify "$mnt/data" || fail "data is unreadable"
cluster umount "$mnt"
wait_until 120 has_few_sockets || fail "an idle node has $(sockets_per_node) sockets"
echo "$SECONDS s: an idle node has $(sockets_per_node) sockets"

# For a snapshot, the leader connects to all nodes again.
gabion snapshot create / idle >/dev/null
wait_whole "after the idle time"
