#!/bin/bash
# `auto_unmount` removes the mount when its last process has died, and no earlier.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

as_user() {
    setpriv --reuid="$user" --regid="$user" --clear-groups -- env XDG_STATE_HOME="$user_state" "$@"
}

mount_as_user() {
    as_user ./program "127.0.0.1:$((port + 1)):/" "$mnt" -o "auto_unmount,$user_client,pid_file=$user/pid,log_file=$user/log"
}

works() {
    as_user grep -qsx kept "$mnt/file"
}

is_removed() {
    ! grep -q " $mnt " /proc/self/mountinfo
}

# kill_all WHEN
kill_all() {
    works || fail "user $user: no mount $1"
    python3 "$helpers/crashes.py" machine "$(cat "$user/pid")"
    wait_until 60 is_removed || fail "user $user: the dead mount stays $1"
}

up_and_mount
echo kept >"$mnt/file"
cluster umount "$mnt"
cd "$work"
cp "$build/fusefs/gabion-fusefs" program
# As udev makes it; some containers keep it to root.
mknod -m 666 fuse c 10 229
mount --bind fuse /dev/fuse

for user in 65534 0; do
    install -d -o $user $user "$mnt"
    admit_user $user
    mount_as_user
    client=$(cat $user/pid)
    kill -9 "$client"
    wait_until 60 grep -qvx "$client" $user/pid && wait_until 60 works || fail "user $user: no mount after a crash"
    client=$(cat $user/pid)
    as_user ./program --upgrade "$mnt"
    wait_until 60 has_ended "$client" || fail "user $user: the old client stays" # as the parent of the new one
    kill_all "after a crash and an upgrade"
done
