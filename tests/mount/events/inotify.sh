#!/bin/bash
# The option inotify on several kinds of mounts; see inotify.py.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/../../bench/lib.sh" "$@"
N_NODES=1 N_SHARDS=1
state=$work/state
listener=$state/mnt

# listen OPTIONS [LAUNCHER...]: mount the bucket, which is a subdirectory
listen() {
    echo "--- with $*"
    rm -f "$state/log" "$state/pid"
    XDG_STATE_HOME=$user_state "${@:2}" "$work/program" "127.0.0.1:$((port + 1)):${bucket#"$mnt"}" "$listener" \
        -o "inotify,pid_file=$state/pid,log_file=$state/log,$user_client,$1"
}

check() {
    python3 "$helpers/inotify.py" "$bucket" "$listener" "$state/pid" "$work/program" "$@" ||
        fail "the listener has logged: $(tail "$state/log")"
}

has_missed_nothing() {
    ! grep "inotify has missed" "$state/log" || fail "events were missed"
}

umask 022
up_and_mount
eval "$(cluster s3)"
s3 -X PUT "$AWS_ENDPOINT_URL/bucket"
bucket=$(find "$mnt" -maxdepth 2 -name bucket)
chmod 755 "$bucket"
# Apart from the marks, whose lookups would delay the events in new directories beside them.
mkdir "$bucket/cases"
sync "$bucket"
install -d -o nobody "$state" "$listener"
cp "$build/fusefs/gabion-fusefs" "$work/program"

admit_user root
listen rw
check kinds tree listing mounted_file own_changes one_file upload forgotten_parents behind upgrade own_changes crash own_changes
check unused moved_while_watched working_directory overtaken closes rewritten
GABION=$build/ctl/gabion check converted
has_missed_nothing
check covered churn unmount

listen rw
# On a new mount, because the cases that stop the echo use up the time for which readers wait.
check followed
has_missed_nothing
check refused
! is_long_form || SHARD=$work/cluster/node1/data/meta/shard-0.db check gap
check kill

listen ro
findmnt -no VFS-OPTIONS "$listener" | contains ^ro || fail "the mount does not show as read-only"
mount -i -o remount,bind,rw "$listener"
expect_error "Read-only file system" mkdir "$listener/refused"
mount -i -o remount,bind,ro "$listener"
check kinds terminate
has_missed_nothing

# The files belong to root, so this user may not change them.
mknod -m 666 "$work/fuse" c 10 229
mount --bind "$work/fuse" /dev/fuse
echo user_allow_other >"$work/fuse.conf"
mount --bind "$work/fuse.conf" /etc/fuse.conf
as_nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups --)
chown -R nobody "$state"
admit_user nobody
listen allow_other "${as_nobody[@]}"
check kinds one_file
expect_error "Permission denied" "${as_nobody[@]}" mkdir "$listener/marks/refused"
has_missed_nothing
if "${as_nobody[@]}" unshare --user --map-root-user --mount true; then check unmount; else check terminate; fi

exec 3<>/dev/fuse
mount -i -t fuse.gabion -o fd=3,rootmode=40000,user_id=0,group_id=0 gabion "$listener"
expect_error "by descriptor" "$work/program" "127.0.0.1:$((port + 1)):/" /dev/fd/3 -o "$own_client,inotify"
exec 3>&-
