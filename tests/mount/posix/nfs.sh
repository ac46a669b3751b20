#!/bin/bash
# The export of docs/nfs.md: an NFS client and a second mount see each other's changes, and what
# NFS has acknowledged survives a crash of the exported mount.
PATH=$PATH:/usr/sbin
command -v ganesha.nfsd >/dev/null && unshare --net true || {
    echo "SKIP: needs root and nfs-ganesha-vfs"
    exit 77
}
# The server listens on all addresses.
[ -n "${GABION_OWN_NETWORK:-}" ] || GABION_OWN_NETWORK=1 exec unshare --net --mount "$0" "$@"
ip link set lo up
# It would also register with this machine's rpcbind and D-Bus, and examine other tests' mounts.
mount -t tmpfs run /run
mkdir /run/lock
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1

start_cluster
options=${MOUNT_OPTIONS:-$(sed -n 's/^    \(sync,.*\)/\1/p' "$top/docs/nfs.md")}
# Without a timer, only the options can save a write.
cluster mount "$mnt" "$options,writeback_time=60s" >/dev/null
pid_file=$(echo "$work"/cluster/mounts/*)
cluster mount "$work/other" >/dev/null
chmod 777 "$mnt"
mkdir "$work/recovery"
{
    echo "NFSV4 { Graceless = true; RecoveryRoot = $work/recovery; Only_Numeric_Owners = true; }"
    sed -n '/^    NFS_CORE_PARAM/,/^$/p' "$top/docs/nfs.md" | sed "s,/mnt/gabion,$mnt,; s,10.0.0.0/24,127.0.0.1,"
} >"$work/ganesha.conf"
ganesha.nfsd -F -f "$work/ganesha.conf" -L "$work/ganesha.log" -p "$work/ganesha.pid" &
loads+=($!)
wait_until 60 grep -qs 'NFS SERVER INITIALIZED' "$work/ganesha.log" &&
    python3 "$here/nfs.py" "$mnt" "$work/other" "$pid_file" ||
    fail "the server's log: $(tail "$work/ganesha.log")"
kill -9 "${loads[0]}"
wait "${loads[0]}" 2>/dev/null || true
loads=()
cluster umount "$mnt"

# The server's handles contain the device number, which must not depend on what was mounted first.
cluster mount "$mnt" "$options" >/dev/null
device=$(stat -c %d "$mnt")
cluster umount "$mnt"
cluster mount "$work/first" "$options" >/dev/null
cluster mount "$mnt" "$options" >/dev/null
[ "$(stat -c %d "$mnt")" = "$device" ] || fail "the mount has another device number"
cluster umount "$work/first"
cluster umount "$mnt"
