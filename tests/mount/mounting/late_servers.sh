#!/bin/bash
# The mount option retry=: a mount that starts before the nodes succeeds once they
# have a quorum, and a wrong address or identity is still reported.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
fusefs=$build/fusefs/gabion-fusefs
node=127.0.0.1:$((port + 1))
options=identity=$work/web.pem,_netdev,nofail,retry=infinity,x-systemd.mount-timeout=infinity,timeout=1s

# start_mount ERROR: start a mount, and wait until it has reported ERROR and goes on.
start_mount() {
    : >"$work/stderr"
    "$fusefs" "$node:/" "$mnt" -o "$options,pid_file=$work/pid" 2>>"$work/stderr" &
    command=$!
    wait_until 30 test -s "$work/pid" || fail "the mount has not started"
    loads=("$command" "$(cat "$work/pid")")
    wait_until 30 grep -q "cannot mount yet, retrying.*$1" "$work/stderr" ||
        fail "no message about '$1': $(cat "$work/stderr")"
}

# finish_mount CODE: the mount command exits with CODE.
finish_mount() {
    local code=0
    timeout 60 tail --pid="$command" -s 0.1 -f /dev/null || fail "the mount command still runs"
    wait "$command" || code=$?
    loads=()
    [ $code -eq "$1" ] || fail "exit code $code, not $1: $(cat "$work/stderr")"
}

start_cluster --nodes 3 --shards 1
add_client web >/dev/null
for id in 1 2 3; do cluster kill $id; done

echo "a finite retry= ends with the error"
"$fusefs" "$node:/" "$mnt" -o "$options,retry=1s" 2>"$work/stderr" &
command=$!
finish_mount 32
grep -q "^gabion-fusefs: .*$node" "$work/stderr" || fail "the address is not named: $(cat "$work/stderr")"

echo "an unreadable identity is not retried"
expect_error absent.pem timeout 30 "$fusefs" "$node:/" "$mnt" -o "$options,identity=$work/absent.pem"

echo "a signal ends the retries"
start_mount "$node"
kill -TERM $command
finish_mount 8

echo "the nodes start after the client"
start_mount "$node"
start_nodes 1 2 3
finish_mount 0
findmnt -t fuse.gabion "$mnt" >/dev/null || fail "nothing is mounted"
wait_until 60 touch "$mnt/file" || fail "the mount does not work"
fusermount3 -u "$mnt"
wait_until 60 test ! -e "$work/pid" || fail "the client has not exited"

echo "no quorum at first, and another mount command is faster"
for id in 2 3; do cluster kill $id; done
start_mount quorum
pause_processes "$(cat "$work/pid")"
start_nodes 2
timeout 60 "$fusefs" "$node:/" "$mnt" -o "$options"
kill -CONT "$(cat "$work/pid")"
finish_mount 32
grep -q "already mounted" "$work/stderr" || fail "wrong error: $(cat "$work/stderr")"
fusermount3 -u "$mnt"
