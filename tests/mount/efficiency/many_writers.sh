#!/bin/bash
# Requests in progress count against the client's memory. In an outage, other calls and signals still get through.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1
n_writers=$(sized 400 1500)
unset MALLOC_PERTURB_ # meson sets it, and glibc then fills the buffers that each thread leaves unused

# start_writers NAME: they have opened their files, and write when the file NAME.go exists
start_writers() {
    mkdir "$mnt/$1"
    python3 "$here/many_writers.py" "$mnt/$1" "$n_writers" "$work/$1" 2>"$work/load.$1" &
    loads+=($!)
    wait_until 120 test -e "$work/$1.ready" || fail "the writers do not start"
}

# The client has a thread for each request that it has read.
has_read_all() {
    [ "$(find "/proc/$(mount_pid)/task" -mindepth 1 -maxdepth 1 | wc -l)" -ge "$1" ]
}

check_memory() {
    [ "$(n_memory_kills)" = 0 ] || fail "$1: the client was killed for lack of memory"
}

new_memory_group 256M
[ -n "$memory_group" ] || { echo "SKIP: no control group can be made"; exit 0; }
start_cluster
(join_memory_group && cluster mount "$mnt" >/dev/null)

echo "all write and read at once"
start_writers healthy
touch "$work/healthy.go"
wait_until 300 has_ended "${loads[0]}" || check_memory "with a healthy cluster"
end_loads
check_memory "with a healthy cluster"

echo "they wait for the cluster"
start_writers killed
start_writers waiting
cluster stop 1
touch "$work"/{killed,waiting}.go
wait_until 300 has_read_all $((n_writers * 3 / 2)) || { check_memory "in an outage" && fail "requests stay in the kernel"; }
timeout -s KILL 120 stat -f "$mnt" >/dev/null || fail "statfs does not get through"
kill -9 "${loads[0]}"
wait_until 120 has_ended "${loads[0]}" || fail "waiting writers survive SIGKILL"
loads=("${loads[1]}")
cluster start 1
end_loads
check_memory "in an outage"
