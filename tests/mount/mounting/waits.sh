#!/bin/bash
# A hard mount while the cluster does not respond: calls outlast the timeout and
# caught signals, and any number of waiting programs end on a fatal signal.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

export MOUNT_OPTIONS=hard,timeout=1s${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
program=$here/waits.py
ulimit -c 0

# A thread of the process waits for the mount's reply.
is_waiting() {
    grep -qs 'request_wait_answer\|fuse\|folio_wait\|wait_on_page' /proc/"$1"/task/*/wchan ||
        grep -qs '^State:.D' /proc/"$1"/task/*/status
}

# start_stepped MODE FILE: it has opened the file, and continues on `step MODE`.
start_stepped() {
    mkfifo "$work/$1.in"
    python3 "$program" "$1" "$2" <>"$work/$1.in" >"$work/$1.out" &
    loads+=($!)
    wait_until 60 grep -qs open "$work/$1.out" || fail "$1 does not start"
}

step() {
    echo >"$work/$1.in"
}

up_and_mount --shards 1 --set strict_policy=yes
mkdir "$mnt"/d{1..60}
head -c 3M /dev/urandom >"$work/data"
for name in read direct dirty; do
    cp "$work/data" "$mnt/$name"
done
remount
mapfile -t nodes < <(cat "$work"/cluster/node*/pid)

echo "a caught signal ends a lock wait"
timeout -s KILL 120 python3 "$program" lock "$mnt/read" || fail "flock did not fail with EINTR"

echo "block reads and writes outlast the timeout"
# A node without a replica of the shard, and two followers: metadata stays available.
mapfile -t down < <(for id in $(node_ids); do
    [ "$id" = "$(leader_of 0)" ] || echo "$(find "$work/cluster/node$id" -name shard-0.db | wc -l) $id"
done | sort | head -3 | cut -d' ' -f2)
signal_nodes STOP "${down[@]}"
cmp "$work/data" "$mnt/read" 2>"$work/load.read" &
loads=($!)
dd if="$work/data" of="$mnt/written" bs=1M conv=fsync status=none 2>"$work/load.write" &
loads+=($!)
sleep 4 # several timeouts
signal_nodes CONT "${down[@]}"
end_loads
cmp "$work/data" "$mnt/written"

echo "no node responds"
start_stepped direct "$mnt/direct"
direct=$!
start_stepped dirty "$mnt/dirty"
dirty=$!
wait_healthy "after three nodes were stopped"
ls -l "$mnt" >/dev/null
step dirty
wait_until 60 grep -q written "$work/dirty.out" || fail "nothing is written"
pause_processes "${nodes[@]}"
step direct
python3 "$program" tick "$mnt/d51/f" 2>"$work/load.tick" &
survivor=$!
python3 "$program" tick "$mnt/d52/f" &
ticking=$!
python3 "$program" threads "$mnt/d53/f" &
threaded=$!
stat "$mnt/d54/f" &
aborted=$!
unshare --pid --fork --kill-child stat "$mnt/d55/f" &
namespace=$!
many=()
for i in {1..50}; do
    stat "$mnt/d$i/f" &
    many+=($!)
done
wait_until 60 grep -q . "/proc/$namespace/task/$namespace/children" || fail "unshare has no child"
contained=$(xargs <"/proc/$namespace/task/$namespace/children")
victims=("$direct" "$ticking" "$threaded" "$aborted" "$contained" "${many[@]}")
loads=("$survivor" "$dirty" "${victims[@]}")
disown "$dirty" "$direct" "$ticking" "$threaded" "$aborted" "$namespace" "${many[@]}"
for pid in "$survivor" "${victims[@]}"; do
    wait_until 60 is_waiting "$pid" || fail "does not wait: $(tr '\0' ' ' <"/proc/$pid/cmdline")"
done
sleep 2 # the timers' signals arrive
check_loads "under caught signals"

echo "fatal signals end the waiting programs"
kill -ABRT "$aborted"
kill -TERM "$threaded"
kill -KILL "$dirty" "$direct" "$ticking" "$contained" "${many[@]}"
for pid in "$dirty" "${victims[@]}"; do
    wait_until 60 has_ended "$pid" || fail "outlives its signal: $(cat "/proc/$pid/comm" "/proc/$pid/wchan")"
done

echo "the cluster returns"
loads=("$survivor")
kill -CONT "${nodes[@]}"
end_loads
remount
[ "$(cat "$mnt/d51/f")" = x ] || fail "the surviving program's file is wrong"
[ "$(head -c 200000 "$mnt/dirty" | tr -d y | wc -c)" -eq 0 ] || fail "a killed program's write is lost"
check_metadata

echo "with nothing unsaved, the client exits although it cannot return its leases and locks"
MOUNT_OPTIONS=$MOUNT_OPTIONS,log_level=debug remount
exec 3<>"$mnt/read" 4<"$mnt/direct"
flock 4
echo changed >&3
pid=$(mount_pid)

retries_op_after() { # LINE
    tail -n "+$(($1 + 1))" "$work/cluster/mount.log" | contains "retrying metadata call.*Submit"
}

# This fails if the lease has become idle and was returned before the nodes have stopped.
hold_up_lease_return() {
    kill -CONT "${nodes[@]}"
    for i in {1..5}; do # only this file gets a lease that outlasts its close
        echo "$i" >>"$mnt/written" || fail "cannot append"
    done
    sync "$mnt/written" "$mnt/read" || fail "cannot sync"
    pause_processes "${nodes[@]}"
    wait_until 10 retries_op_after "$(wc -l <"$work/cluster/mount.log")"
}
wait_until 120 hold_up_lease_return || fail "the client does not try to return its lease"
exec 3>&- 4<&-
umount -ic "$mnt"
wait_until 60 has_ended "$pid" || fail "the client waits for the nodes"
kill -CONT "${nodes[@]}"
