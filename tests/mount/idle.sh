#!/bin/bash
# An idle node has few threads, however many replicas it has, and an idle cluster still
# replaces a lost leader.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"

# With the 9 that gRPC has on two cores, a node stays below 40. gRPC starts more on more cores.
OWN_THREADS_MAX=28

own_threads() {
    cat /proc/"$1"/task/*/comm 2>/dev/null | grep -cvE '^(grpc_|timer_manager|event_engine|(default|resolver)-execut)'
}

has_few_threads() {
    [ "$(own_threads "$1")" -le $OWN_THREADS_MAX ]
}

short_form_cluster 3 16
cluster up >/dev/null
mapfile -t nodes < <(cluster pids)
[ ${#nodes[@]} -eq "$N_NODES" ] || fail "${#nodes[@]} nodes run"
cluster mount "$mnt" >/dev/null
for i in $(seq 32); do
    mkdir "$mnt/$i"
    echo "$i" >"$mnt/$i/file"
done
sync "$mnt"/*/file
for pid in "${nodes[@]}"; do
    wait_until 60 has_few_threads "$pid" || fail "an idle node has $(own_threads "$pid") threads"
done

sleep 5 # groups become idle after 3 s
cluster kill 1 >/dev/null
remount
for i in $(seq 32); do
    [ "$(cat "$mnt/$i/file")" = "$i" ] || fail "$i/file has changed"
done
