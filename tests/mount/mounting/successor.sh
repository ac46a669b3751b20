#!/bin/bash
# The successor of a crashed client depends on nothing in its own mount, and one that hangs is replaced.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

client_of() {
    pgrep -nx gabion-fusefs -P "$parent"
}

# crash NAME: a file that was not synced survives
crash() {
    echo "$1" >"$mnt/$1"
    kill -KILL "$(client_of)"
}

check() {
    cat "$mnt/$1" >"$work/$1" &
    loads=($!)
    wait_until 120 has_ended $! || fail "$1: no successor serves"
    end_loads
    [ "$(cat "$work/$1")" = "$1" ] || fail "$1: the file is lost"
}

# mount_by_hand OPTIONS
mount_by_hand() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -o "$own_client,nonempty,$1"
    parent=$(mount_processes | sed -n 1p)
}

start_cluster

echo "the libraries, the log, the pid file and the configuration are in the mount"
ln -s mnt/software "$work/software"
echo "[client]" >"$mnt/conf"
LD_LIBRARY_PATH=$work/lib:$work/software/lib mount_by_hand "log_file=$mnt/log,pid_file=$mnt/pid,conf=$mnt/conf"
mkdir -p "$mnt/software/lib"
crash inside
check inside
grep -qxzF "LD_LIBRARY_PATH=$work/lib" "/proc/$(client_of)/environ" || fail "a local path has left the environment"
[ "$(ls "$mnt" | paste -sd' ')" = "inside software" ] || fail "the successor has written to its mount: $(ls "$mnt")"
umount "$mnt"
wait_until 60 has_ended "$parent" || fail "the parent does not end"
! grep -q "does not start" "$mnt/log" || fail "a successor has hung"

echo "a successor hangs in opening its log"
mount_by_hand "log_file=$work/log"
mv "$work/log" "$work/first.log"
mkfifo "$work/log"
crash hung
is_hung() { grep -qs 'wait_for_partner\|fifo_open\|pipe_wait' "/proc/$(client_of)/wchan"; }
wait_until 60 is_hung || fail "no successor waits for its log"
rm "$work/log"
check hung
cat "$work"/{first.,}log | contains "does not start" || fail "the parent has not logged the replacement"
umount "$mnt"
