#!/bin/bash
# A metadata leader that is cut off from the other nodes, both ways and one way,
# answers no stale read to a client that still reaches it; the others elect a new
# leader, and all go on when the network is whole again.
#
#   isolated.sh BUILD-FOLDER [ROUNDS]
#
# A cut is a false Ethernet address for the other's: what is sent there is lost
# without a word.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
rounds=${2:-$(sized 4 12)}
N_NODES=$(sized 3 5)
cluster_id=1234567812345678
# The hosts: the nodes, the clients 101 (near the leader), 102 (with the rest)
# and 103 (reaches all).
hosts="$(node_ids) 101 102 103"

# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"

processes=() looker=
leave() {
    local rc=$? pid
    set +e
    for pid in "${processes[@]}" $looker; do
        kill -9 "$pid" 2>/dev/null
    done
    (exit $rc)
    leave_hosts
}
trap leave EXIT

# deafen FROM TO: nothing that FROM sends arrives at TO. mend: it does again.
deafen() {
    inside "$1" ip neigh replace "10.77.0.$2" lladdr 02:00:00:00:ff:ff nud permanent dev eth0
}
mend() {
    inside "$1" ip neigh replace "10.77.0.$2" lladdr "$(mac_of "$2")" nud permanent dev eth0
}

start_clients() {
    local host
    for host in 101 102 103; do
        # On a busy machine, connecting may take longer than the timeout of 101.
        wait_until 120 inside "$host" "${dev_cluster[@]}" mount "$work/mnt$host" \
            "$([ "$host" -ne 101 ] || echo timeout=2s)" >/dev/null || fail "host $host cannot mount"
    done
    touch "$work/mnt102/register"
    python3 "$helpers/isolated.py" write "$work/mnt102/register" "$work/writes" 2>"$work/writes.err" &
    processes+=($!)
    for host in 101 103; do
        python3 "$helpers/isolated.py" read "$work/mnt$host/register" "$work/reads$host" 2>"$work/reads$host.err" &
        processes+=($!)
    done
}

leader() {
    leader_of 0
}

# cut_off KIND LEADER
cut_off() {
    local id
    for id in $(node_ids); do
        [ "$id" -ne "$2" ] || continue
        [ "$1" = deaf ] || deafen "$2" "$id"
        [ "$1" = mute ] || deafen "$id" "$2"
        deafen 101 "$id"
    done
    deafen 102 "$2"
}

heal() {
    local id other
    for id in $(node_ids); do
        for other in $(node_ids) 101 102; do
            [ "$id" -eq "$other" ] || {
                mend "$id" "$other"
                mend "$other" "$id"
            }
        done
    done
}

n_lines() {
    wc -l <"$1"
}

# Is there more than there was?
has_grown() {
    [ "$(n_lines "$1")" -gt "$2" ]
}

another_leads() {
    [ "$(leader)" -ne "$1" ]
}

# goes_on LOG: calls that begin from now on are answered.
goes_on() {
    wait_until 60 has_grown "$1" $(($(n_lines "$1") + 20)) || fail "$round: no more calls in $(basename "$1"): $(cat "$1.err")"
}

good_reads() {
    grep -vc -- ' -' "$1"
}

more_good_reads() {
    [ "$(good_reads "$work/reads101")" -gt $((good + 20)) ]
}

# Ask this node and no other.
look_at() {
    # Without inside(): $! is to be the program.
    nsenter --net="$(network_of 101)" \
        "$build/tests/cluster/read_register" "10.77.0.$1:7700" $cluster_id \
        "$(stat -c %i "$work/mnt103/register")" "$(sized 20 0)" >"$work/reads-round$round" 2>/dev/null &
    looker=$!
    wait_until 60 test -s "$work/reads-round$round" || fail "$round: node $1 answers nothing"
}

# run_round CUT [freeze]
#
# A leader that hears from nobody soon resigns by itself. One that was frozen
# finds requests that came later than another leader's first, and has not yet
# looked at the clock.
run_round() {
    local old good pid
    old=$(leader)
    pid=$(cat "$work/cluster/node$old/pid")
    echo "$round: leader $old is cut off: $*"
    look_at "$old"
    [ $# -eq 1 ] || pause_processes "$pid"
    cut_off "$1" "$old"
    wait_until 60 another_leads "$old" || fail "$round: no other leader"
    # The majority takes writes, and who reaches all sees them.
    goes_on "$work/writes"
    goes_on "$work/reads103"
    sleep 2
    [ $# -eq 1 ] || kill -CONT "$pid"
    sleep 1
    kill -9 "$looker"
    wait "$looker" 2>/dev/null || true
    heal
    good=$(good_reads "$work/reads101")
    wait_until 60 more_good_reads || fail "$round: the client of the old leader does not recover"
    goes_on "$work/writes"
}

stop_clients() {
    local pid
    touch "$work/writes.stop" "$work/reads101.stop" "$work/reads103.stop"
    for pid in "${processes[@]}"; do
        wait "$pid" || fail "a client failed: $(cat "$work"/*.err)"
    done
    processes=()
}

make_network
make_config "id = $cluster_id" "policy = copies:3" "shards = 1"
start_nodes
start_clients
wait_until 60 test -s "$work/reads101" || fail "no reads"
for round in $(seq "$rounds"); do
    case $((round % 4)) in
    1) run_round both freeze ;;
    2) run_round deaf ;;
    3) run_round mute freeze ;;
    0) run_round both ;;
    esac
done
stop_clients
for reads in "$work"/reads101 "$work"/reads103 "$work"/reads-round*; do
    python3 "$helpers/isolated.py" check "$work/writes" "$reads" || fail "$(basename "$reads"): seen the past"
done
[ "$(good_reads "$work/reads101")" -lt "$(n_lines "$work/reads101")" ] || fail "the client near the leader was never without an answer"
inside 103 "$build/ctl/gabion" fsck --metadata --cluster 10.77.0.1:7700 >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
