#!/bin/bash
# A successor takes over from a killed client. If the parent dies too, the next mount command replaces the mount.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

# run_mount [OPTIONS]: the paths are relative, and the pid file is the one that mount_pid reads.
run_mount() {
    env -C "$work" "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" mnt/ \
        -o "$own_client,log_file=cluster/mount.log,pid_file=cluster/mounts/${mnt//\//%2F}${1:+,$1}"
}

# mount_with [OPTIONS]: sets $parent
mount_with() {
    run_mount "$@" | cat # no process may keep the pipe open
    parent=$(ps -o ppid= -p "$(mount_pid)" | xargs)
    grep -qx gabion-respawn "/proc/$parent/comm" || fail "the client has no parent"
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
    [ "$(count_mounts)" = 0 ] || fail "$1: still mounted"
}

# A READ waits for the stopped nodes, and an invalidation waits for its page.
block_invalidation() {
    exec python3 -c 'import os, signal, sys, time
file = os.open(sys.argv[1], os.O_RDWR)
os.read(file, 1)
for node in sys.argv[2:]:
    os.kill(int(node), signal.SIGSTOP)
    while "State:\tT" not in open(f"/proc/{node}/status").read():
        time.sleep(0.01)
os.posix_fadvise(file, 15 << 20, 4096, os.POSIX_FADV_WILLNEED)
os.utime(file, (1, 1))' "$mnt/large" "$@" 2>/dev/null
}

up_and_mount
head -c 16M /dev/urandom >"$mnt/large"
echo kept >"$mnt/file"
sync "$mnt/file"

expect_error "already mounted" run_mount
pause_processes "$(mount_pid)"
expect_error "already mounted" run_mount
kill -CONT "$(mount_pid)"

exec 3<"$mnt/file"
crash_machine "$mnt"
mount_with
exec 3<&-
works || fail "a dead mount that is in use is not replaced"

mapfile -t node_pids < <(cat "$work"/cluster/node*/pid)
ulimit -c 0

# crash_while_invalidating SIGNAL [with-parent]: a successor repeats the blocked read, which needs the nodes
crash_while_invalidating() {
    local signal=$1 client
    client=$(mount_pid)
    block_invalidation "${node_pids[@]}" &
    wait_until 60 sh -c "grep -qs fuse_reverse_inval_inode /proc/$client/task/*/stack" ||
        fail "no invalidation waits"
    : >"$work/cluster/mount.log"
    [ -z "${2:-}" ] || { kill -9 "$parent" && wait_until 60 has_ended "$parent"; }
    kill "-$signal" "$client"
    if [ -z "${2:-}" ]; then
        wait_until 60 grep -qa "taking over" "$work/cluster/mount.log" || fail "no successor starts"
        kill -CONT "${node_pids[@]}"
    fi
    if ! wait_until 60 has_ended "$client"; then
        umount -icf "$mnt" || true
        fail "the client does not end on SIG$signal while an invalidation waits"
    fi
    kill -CONT "${node_pids[@]}"
    wait $! || true
}

for signal in KILL SYS; do # the second is one that dumps core
    crash_while_invalidating $signal with-parent
    mount_with
done

crash_while_invalidating KILL
wait_until 60 works || fail "no mount after a crash during an invalidation"
crash
wait_until 60 works || fail "no mount after the second crash"
kill "$parent"
expect_end "after SIGTERM"

mount_with
umount -i "$mnt"
expect_end "after umount"

mount_with timeout=5s
mapfile -t nodes < <(node_ids)
signal_nodes STOP "${nodes[@]}"
: >"$work/cluster/mount.log"
crash
wait_until 60 grep -qa "serving again" "$work/cluster/mount.log" || fail "the new client waits for the nodes"
expect_error "timed out" touch "$mnt/stray"
signal_nodes CONT "${nodes[@]}"
wait_until 120 works || fail "no mount after the outage"

signal_nodes STOP "${nodes[@]}"
crash
umount -il "$mnt"
signal_nodes CONT "${nodes[@]}"
expect_end "after the dead mount was unmounted"

# serve_descriptor UID: mount descriptor 7, and start a client. Only root can abort the connection.
serve_descriptor() {
    exec 7<>/dev/fuse
    mount -i -t fuse.gabion -o fd=7,rootmode=40000,user_id=0,group_id=0 gabion "$mnt"
    admit_user "$1"
    by_descriptor=(setpriv --reuid="$1" env XDG_STATE_HOME="$user_state"
        "$work/program" "127.0.0.1:$((port + 1)):/" /dev/fd/7 -o "$user_client")
    "${by_descriptor[@]}" -f 2>>"$work/cluster/mount.log" &
    parent=$!
    works || fail "user $1 does not serve the descriptor"
    pgrep -P "$parent" >"$work/cluster/mounts/${mnt//\//%2F}"
}

cp "$build/fusefs/gabion-fusefs" "$work/program"
for user in 0 65534; do
    serve_descriptor $user
    exec 7>&-
    crash_while_invalidating KILL with-parent
    wait_until 60 eval '{ stat -f "$mnt" 2>&1 || true; } | contains "not connected"' || fail "the mount is not dead"
    umount -il "$mnt"
done

# A second client refuses a descriptor, whether or not a request is waiting.
serve_descriptor 65534
expect_error "already served" timeout 60 "${by_descriptor[@]}"
guard=$(guard_of "$(mount_pid)")
crash_machine "$mnt"
wait_until 60 has_ended "$guard" || fail "the guard does not end"
stat -f "$mnt" 7>&- 2>/dev/null &
expect_error "already served" timeout 60 "${by_descriptor[@]}"
exec 7>&-
! wait $! || fail "a call has succeeded without a client"
umount -il "$mnt"
