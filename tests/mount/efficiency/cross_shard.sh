#!/bin/bash
# Renames, links and removals between directories of different shards: what they
# cost in RPCs and log entries, and that no crash loses or duplicates a file.
#
#   ROUNDS=n SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/efficiency/rpc_count.sh
. "$here/rpc_count.sh"
N_NODES=3 N_SHARDS=4
rounds=${ROUNDS:-$(sized 3 12)}
# A lookup in a directory without a lease fetches only its first 512 names.
n_files=500
n_few=50
costs=$mnt/costs
moves=$mnt/moves

cross_shard() {
    python3 "$helpers/cross_shard.py" "$@"
}

move_all() {
    python3 "$here/everyday.py" move "$@"
}

count_entries() {
    { gabion status --json || true; } | cross_shard entries
}

# count_all NAME FILES COMMAND...: as count, also for the entries of all logs.
count_all() {
    local before n
    before=$(count_entries)
    count "$@"
    n=$(($(count_entries) - before))
    echo "$1: $n log entries"
    [ "$n" -le $(($2 / 3)) ] || fail "$1: $n log entries for $2 files"
}

MOUNT_OPTIONS+=,dir_placement=spread
up_and_mount
cross_shard place "$costs" $N_SHARDS
cross_shard place "$moves" $N_SHARDS
cross_shard fill "$costs/0" "$n_files"
cross_shard fill "$moves/0" $n_few

count_all "mv" "$n_files" move_all "$costs/0" "$costs/1"
count_all "cp -al" "$n_files" cp -al "$costs/1/." "$costs/3"
count "find -ls" "$n_files" find "$costs/3" -ls
remount
cross_shard check "$costs" "$n_files"
cp -a "$costs/1" "$work/copy"
count_all "rsync --link-dest" "$n_files" rsync -a --link-dest="$costs/1" "$work/copy/" "$costs/2"
[ "$(stat -c %h "$costs/2/7")" -eq 3 ] || fail "a hard link is missing"
cross_shard fill "$costs/0" "$n_files"
count_all "mv over files" $((2 * n_files)) move_all "$costs/0" "$costs/2"
is_same "$work/copy" "$costs/2"
count_all "rm -r" $((3 * n_files)) rm -r "$costs"

# Without leases, a rename takes three entries. A few more open the session.
MOUNT_OPTIONS=$MOUNT_OPTIONS,leases=no remount
before=$(count_entries)
move_all "$moves/0" "$moves/1"
n=$(($(count_entries) - before))
echo "mv without leases: $n log entries for $n_few files"
[ "$n" -lt $((4 * n_few)) ] || fail "$n log entries for $n_few renames"

remount
for round in $(seq "$rounds"); do
    rm -f "$work/stop"
    cross_shard shuffle "$moves" $((seed + round)) "$work/stop" >"$work/places" 2>"$work/load.err" &
    load=$!
    wait_until 60 grep -q running "$work/places" || fail "round $round: nothing moves: $(cat "$work/load.err")"
    pause 1500
    if [ $((round % 3)) -eq 1 ]; then
        node=$((RANDOM % N_NODES + 1))
        cluster kill $node
        pause 1000
        cluster start $node
        touch "$work/stop"
        wait $load || fail "round $round: the load failed: $(cat "$work/load.err")"
        remount
        tail -n +2 "$work/places" | (cd "$moves" && xargs ls >/dev/null) || fail "round $round: a synced move is lost"
    else
        [ $((round % 3)) -eq 2 ] || signal_nodes KILL $(seq $N_NODES)
        crash_machine "$mnt"
        wait $load || true # its calls fail with ENOTCONN
        fusermount3 -u "$mnt"
        cluster umount "$mnt"
        [ $((round % 3)) -eq 2 ] || start_nodes $(seq $N_NODES)
        cluster mount "$mnt" "$MOUNT_OPTIONS" >/dev/null
    fi
    cross_shard check "$moves" $n_few || fail "round $round"
done
check_metadata
