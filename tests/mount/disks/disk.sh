#!/bin/bash
# The disk of a node that holds metadata is full or fails (EIO): the node says so, no call of a mount fails, and when the disk
# is well again the node catches up without a restart.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

# Each data folder in a filesystem of its own.
make_disks() {
    local id
    cluster init
    for id in $(node_ids); do
        mkdir "$work/small$id"
        mount -t tmpfs -o "size=$(sized 100m 300m)" gabion-test "$work/small$id"
        rmdir "$work/cluster/node$id/data"
        mkdir "$work/small$id/data"
        ln -s "$work/small$id/data" "$work/cluster/node$id/data"
        echo "reserve = 32M" >>"$work/cluster/node$id/storaged.conf"
    done
}

start_all() {
    local id
    for id in $(node_ids); do
        GABION_TEST_FAIL_DISK=$work/fail$id LD_PRELOAD=$build/tests/mount/libfail_disk.so \
            cluster start "$id"
    done
    await_new_cluster
}

start_loads() {
    local name
    mkdir "$work/journal" "$mnt/shared"
    for name in one two; do
        python3 "$helpers/failover_load.py" "$mnt" "$name" "$work/journal/$name" "$seed" 2>"$work/load.$name" &
        loads+=($!)
    done
    for name in one two; do
        wait_until 120 test -s "$work/journal/$name" || fail "no operations: $(cat "$work"/load.*)"
    done
}

no_call_failed() {
    local pid
    for pid in "${loads[@]}"; do
        kill -0 "$pid" 2>/dev/null || fail "$what: a call failed: $(cat "$work"/load.*)"
    done
}

loads_go_on() {
    local n
    n=$(wc -l <"$work/journal/one")
    wait_until 120 grows "$work/journal/one" $((n + $(sized 10 100))) || fail "$what: no more operations: $(cat "$work"/load.*)"
    no_call_failed
}

grows() {
    [ "$(wc -l <"$1")" -ge "$2" ]
}

# says TEXT: in what the victim has logged since `from`.
says() {
    no_call_failed
    tail -c "+$((from + 1))" "$work/cluster/node$victim/log" | grep -E "$1" >/dev/null
}

full() {
    # To the last byte.
    dd if=/dev/zero of="$work/small$victim/ballast" bs=64k 2>/dev/null || true
    dd if=/dev/zero of="$work/small$victim/ballast2" bs=1k 2>/dev/null || true
}
# All but 12 MiB: less than ops that add something leave free, which is half of the reserve, and enough
# for the logs until the node looks.
short_of_room() {
    local room
    room=$(df --output=avail -B1M "$work/small$victim" | tail -1)
    [ "$room" -le 12 ] || dd if=/dev/zero bs=1M count=$((room - 12)) >>"$work/small$victim/ballast" 2>/dev/null
}
not_full() {
    rm "$work/small$victim"/ballast*
}
failing() {
    touch "$work/fail$victim"
}
not_failing() {
    rm "$work/fail$victim"
}

# The last one: the first are preferred as leaders.
follower() {
    local node leader
    leader=$(leader_of 0)
    for node in $(node_ids | tac); do
        if [ "$node" -ne "$leader" ] && [ -e "$work/cluster/node$node/data/meta/shard-0.db" ]; then
            echo "$node"
            return
        fi
    done
}

# try TROUBLE NODE ROLE
try() {
    local pid from
    victim=$2 what="the disk of node $2 ($3) is $1"
    echo "$what"
    pid=$(cat "$work/cluster/node$victim/pid")
    from=$(stat -c %s "$work/cluster/node$victim/log")
    "$1"
    wait_until 120 says 'error .*(out of service|log failed|has failed)' || fail "$what: the node does not say so"
    loads_go_on
    sleep "$(sized 1 2)"
    loads_go_on
    "not_$1"
    wait_until 120 says 'replica restarted|log reopened' || fail "$what: the node does not come back"
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 60 || fail "$what: it does not catch up"
    kill -0 "$pid" || fail "$what: the node has ended"
    loads_go_on
}

leads_again() {
    no_call_failed
    [ "$(leader_of 0)" -eq "$victim" ]
}

# Logs that are no longer needed make room again, which is taken, too.
gives_way() {
    short_of_room
    says 'transferring leadership to a node with free space'
}

# A leader that has no room for more, but can still write: it leaves the lead to others until it has room again.
try_short_of_room() {
    local from
    victim=$1 what="node $1 (leader) has no room for more"
    echo "$what"
    from=$(stat -c %s "$work/cluster/node$victim/log")
    wait_until 120 gives_way || fail "$what: it keeps the lead"
    loads_go_on
    sleep "$(sized 1 2)"
    loads_go_on
    not_full
    wait_until 120 leads_again || fail "$what: it does not get the lead back"
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 60 || fail "$what: it does not catch up"
    loads_go_on
}

make_disks
start_all
cluster mount "$mnt" timeout=120s >/dev/null
start_loads
try full "$(follower)" follower
try_short_of_room "$(leader_of 0)"
try full "$(leader_of 0)" leader
try failing "$(follower)" follower
try failing "$(leader_of 0)" leader
touch "$work/journal/one.stop" "$work/journal/two.stop"
for load in "${loads[@]}"; do
    wait "$load" || fail "a call failed: $(cat "$work"/load.*)"
done
loads=()
python3 "$helpers/failover_check.py" "$mnt" "$work/journal" || fail "something was lost"
check_metadata
