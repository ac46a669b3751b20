#!/bin/bash
# `auto_unmount` removes the mount when its last process has died, and no earlier.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

as_user() {
    setpriv --reuid="$user" --regid="$user" --clear-groups -- env XDG_STATE_HOME="$work/$user" "$@"
}

# mount_with OPTIONS
mount_with() {
    as_user ./program "127.0.0.1:$((port + 1)):/" "$mnt" -o "auto_unmount,pid_file=$user/pid,log_file=$user/log,$1"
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
    kill -9 "${loads[@]}" "$(cat "$user/pid")"
    loads=()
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
    mount_with rw
    as_user ./program --upgrade "$mnt"
    kill_all "after an upgrade"

    mount_with respawn
    client=$(cat $user/pid)
    loads=("$(ps -o ppid= -p "$client" | xargs)")
    kill -9 "$client"
    wait_until 60 grep -qvx "$client" $user/pid && wait_until 60 works || fail "user $user: no mount after a crash"
    as_user ./program --upgrade "$mnt"
    kill_all "after a respawn"
done
