#!/bin/bash
# An idle node has few threads, however many replicas it has, the threads of an idle
# mount sleep, and an idle cluster still replaces a lost leader.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

# With the 9 that gRPC has on two cores, a node stays below 40. gRPC starts more on more cores.
OWN_THREADS_MAX=28
# From eight cores on, a node has further pollers, each with a thread for express connections.
[ "$(getconf _NPROCESSORS_ONLN)" -lt 8 ] || OWN_THREADS_MAX=31

own_threads() {
    cat /proc/"$1"/task/*/comm 2>/dev/null | grep -cvE '^(grpc_|timer_manager|event_engine|(default|resolver)-execut)'
}

has_few_threads() {
    [ "$(own_threads "$1")" -le $OWN_THREADS_MAX ]
}

# wakeups NAME: how often the mount's thread of that name has gone to sleep
wakeups() {
    local comm
    comm=$(grep -lxs "$1" /proc/"$mounted"/task/*/comm) || [ -n "$comm" ] || fail "no thread $1"
    awk '/^voluntary_ctxt_switches/ { print $2 }' "${comm%/comm}/status"
}

# wakes_at_most N NAME...: these threads together, within a second
wakes_at_most() {
    local name n=0
    for name in "${@:2}"; do n=$((n - $(wakeups "$name"))); done
    sleep 1
    for name in "${@:2}"; do n=$((n + $(wakeups "$name"))); done
    [ $n -le "$1" ]
}

short_form_cluster 3 16
mounts_need dir_placement=spread
start_cluster
mapfile -t nodes < <(cluster pids)
[ ${#nodes[@]} -eq "$N_NODES" ] || fail "${#nodes[@]} nodes run"
cluster mount "$mnt" >/dev/null
mounted=$(mount_pid)
for i in $(seq 32); do
    mkdir "$mnt/$i"
    echo "$i" >"$mnt/$i/file"
done
sync "$mnt"/*/file
for pid in "${nodes[@]}"; do
    wait_until 60 has_few_threads "$pid" || fail "an idle node has $(own_threads "$pid") threads"
done
wait_until 60 wakes_at_most 0 data-writeback meta-writeback lease-trim inflight ||
    fail "an idle mount wakes threads that have no work"
wait_until 60 wakes_at_most 1 rpc-idle || fail "an idle mount keeps polling"

sleep 5 # groups become idle after 3 s
cluster kill 1 >/dev/null
remount
for i in $(seq 32); do
    [ "$(cat "$mnt/$i/file")" = "$i" ] || fail "$i/file has changed"
done
