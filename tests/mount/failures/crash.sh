#!/bin/bash
# kill -9 of storage nodes and of the mount's machine at random moments of a write load:
# everything fsynced is there and right, nothing is corrupt.
#
#   ROUNDS=n SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
mounts_need dir_placement=spread
rounds=${ROUNDS:-$(sized 3 12)}

# Changes of existing files, which the mount leases.
in_place() {
    python3 "$here/crash_inplace.py" "$1" "$mnt/existing" "${@:2}"
}

check_all() {
    python3 "$helpers/crash_check.py" "$mnt/dir" "$work"/journal && in_place check "$work/changes"
}

up_and_mount
mkdir "$work/journal"
python3 "$helpers/cross_shard.py" place "$mnt/shards" $N_SHARDS
mv "$mnt/shards/0" "$mnt/dir"
in_place create
sync "$mnt"
remount # it owns the files that it has created
for round in $(seq "$rounds"); do
    python3 "$helpers/crash_load.py" "$mnt/dir" "$mnt/shards/1" "$work/journal/$round" "$((seed * 100 + round))" 2>"$work/load.err" &
    load=$!
    rm -f "$work/changes.stop"
    in_place load "$work/changes" "$((seed * 100 + round))" 2>"$work/changes.err" &
    changes=$!
    wait_until 60 grep -qs "synced f.* $((seed * 100 + round))......$" "$work/changes" ||
        fail "round $round: no change is synced: $(cat "$work/changes.err")"
    wait_until 60 grep -qs synced "$work/journal/$round" || fail "round $round: nothing is synced: $(cat "$work/load.err")"
    pause "$(sized 500 3000)"
    if [ $((round % 3)) -eq 0 ]; then
        victim=mount
        crash_machine "$mnt"
    else
        victim="node $((RANDOM % N_NODES + 1))"
        cluster kill "${victim#node }"
        sleep "0.$((RANDOM % 10))"
        cluster start "${victim#node }"
    fi
    if [ "$victim" = mount ]; then
        wait $load || true # its calls fail with ENOTCONN
        wait $changes || true
        fusermount3 -u "$mnt" || fail "the mount point of a killed fusefs cannot be unmounted"
        cluster umount "$mnt"
        cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
    else
        touch "$work/journal/$round.stop" "$work/changes.stop"
        wait $changes || fail "round $round: a change failed after $victim was killed and restarted: $(cat "$work/changes.err")"
        wait $load || fail "round $round: the load failed after $victim was killed and restarted: $(cat "$work/load.err")"
    fi
    check_all || fail "round $round: $victim was killed"
done
remount
check_all || fail "after a remount"
restart_all
check_all || fail "after a restart of all"
check_metadata
echo "$rounds rounds, seed $seed: $(cat "$work"/journal/* | wc -l) promises kept"
