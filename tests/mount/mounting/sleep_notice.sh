#!/bin/bash
# A client in a user's session disarms its gate before a suspend, because systemd freezes it and the
# kernel then syncs. A private bus stands for the system bus, and SIGSTOP for the freezing.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

hierarchy=$(findmnt -nro TARGET -t cgroup2 | head -n 1)
if ! command -v dbus-daemon >/dev/null || [ ! -w "$hierarchy" ]; then
    echo "SKIP: this needs dbus-daemon and control groups"
    exit 0
fi
memory_group=$hierarchy/gabion-test-$$ # lib.sh removes it, once it has no other below it
slice=$memory_group/user.slice/user-0.slice

announce_sleep() {
    dbus-send --system --sender=org.freedesktop.login1 --type=signal /org/freedesktop/login1 \
        org.freedesktop.login1.Manager.PrepareForSleep "boolean:$1"
}

# Whether syncfs(2) returns within about two seconds while the client is stopped.
is_unarmed() {
    local rc=0 pid
    pause_processes "$client"
    python3 -c "import ctypes; print(flush=True); ctypes.CDLL(None).syncfs($root)" >"$work/began" &
    pid=$!
    wait_until 60 test -s "$work/began"
    wait_until 2 has_ended $pid || rc=1
    kill -CONT "$client"
    wait $pid
    rm "$work/began"
    return $rc
}

is_armed() {
    ! is_unarmed
}

cluster up >/dev/null
export DBUS_SYSTEM_BUS_ADDRESS=unix:path=$work/bus
dbus-daemon --session --nofork --nopidfile --address="$DBUS_SYSTEM_BUS_ADDRESS" 2>/dev/null &
loads=($!)
wait_until 60 test -S "$work/bus"
mkdir -p "$slice"
(
    echo $BASHPID >"$memory_group/cgroup.procs"
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    exec unshare --cgroup sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$slice" \
        "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -o "$own_client,pid_file=$work/pid"
)
client=$(cat "$work/pid")
mapfile -t members <"$slice/cgroup.procs"

if pgrep -P "$client" -x gabion-gate >/dev/null; then
    exec {root}<"$mnt"
    sleep 600 <>"$mnt/file" &
    loads+=($!)
    wait_until 60 test -e "$mnt/file"
    is_armed || fail "a file that can be mapped leaves the gate unarmed"
    announce_sleep true
    wait_until 30 is_unarmed || fail "the gate is armed during the sleep"
    announce_sleep false
    wait_until 30 is_armed || fail "the gate is not armed after the sleep"
    exec {root}<&-
    kill "${loads[1]}"
    wait "${loads[1]}" || true
else
    echo "SKIP: Linux passes the call on"
fi
kill "${loads[0]}"
wait "${loads[0]}" || true
loads=()
umount -i "$mnt"
for pid in "${members[@]}"; do
    wait_until 60 has_ended "$pid" || fail "a process outlasts its mount"
done
wait_until 60 rmdir "$slice"
rmdir "${slice%/*}"
