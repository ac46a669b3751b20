#!/bin/bash
# Shards are added and all slots move, while a mount has unflushed data, deferred
# changes, leases, locks and unlinked files, and while the planner's node is killed.
# No call fails. The result survives a restart, and backups from before and after
# can be restored.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it
other=$work/other

# slots_per_shard: the numbers of slots, by shard
slots_per_shard() {
    gabion shards --json | python3 -c 'import json, sys
state = json.load(sys.stdin)
print(*(sum(slot["shard"] == i for slot in state["slots"]) for i in range(state["shards"])))'
}

# restore BACKUP SHARDS
restore() {
    cluster umount "$mnt"
    cluster down
    rm -rf "$work"/cluster/node*/data/meta
    "$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$1" >/dev/null
    up_and_mount
    [ "$(fingerprint "$mnt/kept")" = "$kept" ] || fail "$1 has other files"
    [ "$(slots_per_shard | wc -w)" -eq "$2" ] || fail "$1 has the slots $(slots_per_shard)"
}

up_and_mount
cluster mount "$other" >/dev/null
mkdir -p "$mnt"/kept/{1..8}
for dir in "$mnt"/kept/*; do
    head -c 3000 /dev/urandom >"$dir/small"
    head -c 100000 /dev/urandom >"$dir/large"
    ln "$dir/large" "$dir.link"
    setfattr -n user.note -v "$RANDOM" "$dir/small"
done
sync "$mnt"
kept=$(fingerprint "$mnt/kept")
gabion backup "$work/before" >/dev/null

expect_error "the limit is 128" gabion shards grow 129
expect_error "cannot be removed" gabion shards grow 1
expect_error "not a number of shards" gabion shards grow many
expect_error "slots 1 to 1023 can move" gabion shards move 0-5 1
expect_error "has shards 0 to 1" gabion shards move 5 2
gabion shards grow 4 --dry-run | contains "would move" || fail "a dry run prints no plan"
[ "$(slots_per_shard)" = "512 512" ] || fail "slots have moved: $(slots_per_shard)"

python3 "$here/held.py" "$mnt" "$other" "$work/held" 2>"$work/load.held" &
loads+=($!)
wait_until 120 test -e "$work/held.ready" || fail "the load does not begin: $(cat "$work"/load.*)"

echo "growing, with a new planner on the way"
gabion shards grow 4 --no-wait >/dev/null
planner=$(leader_of 0)
cluster kill "$planner"
cluster start "$planner"
gabion shards wait >/dev/null
for n in $(slots_per_shard); do
    [ "$n" -gt 200 ] || fail "the slots are uneven: $(slots_per_shard)"
done
check_loads "while growing"
! gabion shards | contains "automatic moves: off" || fail "growing ends automatic moves"

echo "all slots but the root's move into one shard"
gabion shards move 1-1023 3 >/dev/null
[ "$(slots_per_shard)" = "1 0 0 1023" ] || fail "the slots are not moved: $(slots_per_shard)"
gabion shards | contains "automatic moves: off" || fail "the cluster may undo the move"
gabion backup "$work/after" >/dev/null
if is_long_form; then
    gabion shards grow 128 >/dev/null
    sleep 20 # a session that the mount does not keep alive expires
fi
touch "$work/held.stop"
end_loads
! grep "session was lost" "$work/cluster/mount.log" || fail "a mount has lost its session"
[ "$(fingerprint "$other/kept")" = "$kept" ] || fail "the files have changed"
cluster umount "$other"

restart_all
[ "$(fingerprint "$mnt/kept")" = "$kept" ] || fail "the files have changed after a restart"
wait_healthy "after a restart"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
restore "$work/after" 4
restore "$work/before" 2
