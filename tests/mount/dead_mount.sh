#!/bin/bash
# The mount of a killed client is replaced by the next mount command, or automatically with `respawn`.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
short_form_cluster 1 1

# mount_with [OPTIONS]: the paths are relative, and the pid file is one that cleanup() knows.
mount_with() {
    env -C "$work" XDG_STATE_HOME="$work/cluster/state" "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" mnt/ \
        -o "log_file=cluster/mount.log,pid_file=cluster/mounts/${mnt//\//%2F}${1:+,$1}"
}

# Sets $parent.
mount_with_respawn() {
    mount_with respawn,timeout=5s,retry=2 | cat # no process may keep the pipe open
    parent=$(ps -o ppid= -p "$(mount_pid)" | xargs)
    grep -qx gabion-respawn "/proc/$parent/comm" || fail "the client has no parent"
    loads=("$parent")
}

crash() {
    local pid
    pid=$(mount_pid)
    kill -9 "$pid"
    wait_until 60 has_ended "$pid" || fail "the client does not end"
}

count_mounts() {
    grep -c " $mnt " /proc/self/mountinfo || true
}

works() {
    grep -qsx kept "$mnt/file" && [ "$(count_mounts)" = 1 ]
}

# expect_end WHEN
expect_end() {
    wait_until 60 has_ended "$parent" || fail "$1: the parent does not end"
    loads=()
    [ "$(count_mounts)" = 0 ] || fail "$1: still mounted"
}

up_and_mount
echo kept >"$mnt/file"
sync "$mnt/file"

expect_error "already mounted" mount_with
pause_processes "$(mount_pid)"
expect_error "already mounted" mount_with
kill -CONT "$(mount_pid)"

exec 3<"$mnt/file"
crash
mount_with
exec 3<&-
works || fail "a dead mount that is in use is not replaced"

crash
mount_with_respawn
for round in 1 2; do
    crash
    wait_until 60 works || fail "no mount after crash $round"
done
kill "$parent"
expect_end "after SIGTERM"

mount_with_respawn
umount -i "$mnt"
expect_end "after umount"

mount_with_respawn
mapfile -t nodes < <(node_ids)
signal_nodes STOP "${nodes[@]}"
crash
wait_until 60 grep -q "cannot mount yet" "$work/cluster/mount.log" || fail "the new client does not retry"
expect_error "not connected" touch "$mnt/stray"
signal_nodes CONT "${nodes[@]}"
wait_until 120 works || fail "no mount after the outage"

signal_nodes STOP "${nodes[@]}"
crash
umount -il "$mnt"
signal_nodes CONT "${nodes[@]}"
expect_end "after the dead mount was unmounted"
