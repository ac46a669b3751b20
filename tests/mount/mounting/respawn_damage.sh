#!/bin/bash
# A successor whose first contact is down, that comes late, or that finds its ledger damaged or
# its mount gone. Also the state of handles and listings that it continues.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1
pid_file=$work/cluster/mounts/${mnt//\//%2F}
log=$work/cluster/mount.log
# Another test's sync(2) must not save the changes. Earlier releases need `respawn`.
options=identity=$identities/admin.pem,respawn,writeback_time=60s,syncfs=no,log_file=$log,pid_file=$pid_file
ulimit -c 0

# mount_by NODE: without a folder for the markers of sessions
mount_by() {
    install -D /dev/null "$XDG_STATE_HOME/unmarked/gabion/sessions"
    XDG_STATE_HOME=$XDG_STATE_HOME/unmarked "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + $1)):/" "$mnt" -o "$options"
}

check() {
    python3 "$here/respawn_damage.py" "$1" "$mnt/$1" "$work/other/$1" "$pid_file" || fail "$1"
}

start_cluster
export GABION_CLUSTER=127.0.0.1:$((port + 2))
cluster mount "$work/other" >/dev/null

# The parent stays at the release that has started it.
old=$build
# shellcheck source=tests/mount/previous.bash
! is_long_form || . "$helpers/previous.bash" 0.6.0
ln -s "$old/fusefs/gabion-fusefs" "$work/program"
"$work/program" "$GABION_CLUSTER:/" "$mnt" -o "$options"
ln -sf "$build/fusefs/gabion-fusefs" "$work/program"
"$work/program" --upgrade "$mnt"
check handle
check disk
check neighbor
check listing
cluster umount "$mnt"
mount_by 1
check stuck
for end in unmounted stopped; do
    check "$end"
    mount_by 1
done
cluster stop 1
"$build/fusefs/gabion-fusefs" --upgrade "$mnt"
check faults
check expiry
for damage in bit noise $(sized "" "header empty"); do
    cluster umount "$mnt"
    : >"$log"
    mount_by 2
    check "$damage"
    grep -q "the mount is read-only.*damaged" "$log" || fail "$damage: the log gives no reason"
done
cluster umount "$mnt"
