#!/bin/bash
# Nodes that hold metadata die, freeze and come back, two at a time and all at
# once, while several mounts work: no call fails, everything acknowledged is
# there exactly once, and all replicas are equal.
#
#   failover.sh BUILD-FOLDER [ROUNDS]
#   SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
mounts_need dir_placement=spread
rounds=${2:-$(sized 4 50)}
mounts=2
loads_per_mount=$(sized 1 2)
timeout=$(sized 120 30) # the short form shares its machine
mounts_need "hard,timeout=${timeout}s"

# Two nodes: a leader, mostly, and any other.
choose_two() {
    local one other
    one=$((RANDOM % 6 + 1))
    [ $((RANDOM % 4)) -eq 0 ] || one=$(leader_of $((RANDOM % N_SHARDS)))
    other=$(((one + RANDOM % 5) % 6 + 1))
    echo "$one $other"
}

# Otherwise more than two would be away in the next round.
all_caught_up() {
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 60 || fail "round $round: replicas lag behind"
}

has_more_than() {
    check_loads "round $round"
    [ "$(wc -l <"$1")" -gt "$2" ]
}

# Every process gets answers again: what it began in this round has ended.
loads_go_on() {
    local journal
    for journal in "$work"/journal/*; do
        wait_until $((2 * timeout)) has_more_than "$journal" $(($(wc -l <"$journal") + 2)) ||
            fail "round $round: $(basename "$journal") waits for an answer"
    done
}

# run_round KIND NODE...
run_round() {
    local kind=$1
    shift
    echo "round $round: $kind $*"
    if [ "$kind" = freeze ]; then
        signal_nodes STOP "$@"
        echo "$round $kind $EPOCHREALTIME" >>"$work/rounds"
        sleep 1
        pause "$(sized 3000 9000)"
        signal_nodes CONT "$@"
    else
        signal_nodes KILL "$@"
        echo "$round $kind $EPOCHREALTIME" >>"$work/rounds"
        pause "$(sized 1500 3000)"
        start_nodes "$@"
    fi
    all_caught_up
    loads_go_on
}

start_loads() {
    local i j dir name
    mkdir "$work/journal"
    for i in $(seq $mounts); do
        dir=$work/mnt$i
        cluster mount "$dir" "${MOUNT_OPTIONS:-}" >/dev/null
        [ "$i" -gt 1 ] || mkdir "$dir/shared"
        for j in $(seq 0 $loads_per_mount); do
            name=meta$i$j kind=
            [ "$j" -gt 0 ] || name=bulk$i kind=bulk
            python3 "$helpers/failover_load.py" "$dir" "$name" "$work/journal/$name" "$seed" $kind 2>"$work/load.$name" &
            loads+=($!)
        done
    done
}

stop_loads() {
    local name
    for name in "$work"/journal/*; do
        touch "$name.stop"
    done
    end_loads
}

# Nodes killed at once when all have applied the same; again when something was
# applied between the look and the kill.
check_replicas() {
    local rc=2 try
    for try in 1 2 3; do
        python3 "$helpers/replicas.py" settled "$work/cluster" 60 || fail "the replicas do not settle"
        # shellcheck disable=SC2046
        signal_nodes KILL $(node_ids)
        rc=0
        python3 "$helpers/replicas.py" equal "$work/cluster" >"$work/differences" || rc=$?
        cluster up >/dev/null
        [ $rc -eq 2 ] || break
        echo "once more, applied between look and kill ($try)"
    done
    [ $rc -eq 0 ] || fail "replicas differ: $(cat "$work/differences")"
}

start_cluster
start_loads
for name in meta11 bulk$mounts; do
    wait_until 60 test -s "$work/journal/$name" || fail "no operations: $(cat "$work"/load.*)"
done
pause 2000
for round in $(seq "$rounds"); do
    # shellcheck disable=SC2046
    case $((round % 10)) in
    2 | 7) run_round freeze $(choose_two) ;;
    4) run_round all $(node_ids) ;;
    *) run_round kill $(choose_two) ;;
    esac
    pause 1000
done
stop_loads
python3 "$helpers/failover_check.py" "$work/mnt2" "$work/journal" || fail "seen by a mount that was there"
for i in $(seq $mounts); do
    cluster umount "$work/mnt$i" || fail "mount $i could not save everything"
done
check_replicas
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
python3 "$helpers/failover_check.py" "$mnt" "$work/journal" || fail "after a restart"
check_metadata
python3 "$helpers/failover_pauses.py" "$work/journal" "$work/rounds" $timeout || fail "a call took longer than $timeout s"
echo "$rounds rounds, seed $seed"
