#!/bin/bash
# ID-mapped mounts, also after the mount has passed to another process; see idmap.py and overlay.py.
if ! printf '6.12\n%s\n' "$(uname -r)" | sort -CV || ! unshare --user true; then
    echo "skipped: this needs Linux 6.12 and user namespaces"
    exit 77
fi
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1 MOUNT_OPTIONS=allow_idmap=auto
if [ "$(stat -Lc %i /proc/self/ns/pid)" != $((0xeffffffc)) ] || grep -qs '^/' /etc/exports; then
    MOUNT_OPTIONS=allow_idmap # 'auto' would not allow it here
fi

umask 022
up_and_mount
mkdir -p "$mnt"/{closed,same,acl}/inner
chmod 700 "$mnt/same"
setfacl -m u:1001:- "$mnt/acl"
chgrp 1001 "$mnt/closed"
chmod 705 "$mnt/closed"
install -m 4755 /bin/true "$mnt/setuid"
gabion snapshot create / old >/dev/null
chmod 755 "$mnt/closed"
setfacl -m u:1001:rx "$mnt/acl"

python3 "$here/idmap.py" "$mnt" first
"$build/fusefs/gabion-fusefs" --upgrade "$mnt"
python3 "$here/idmap.py" "$mnt" second
python3 "$here/overlay.py" "$mnt" "$mnt"
python3 "$here/overlay.py" /var/tmp "$mnt"

cluster umount "$mnt"

echo "by default, the client also knows callers whose IDs /proc does not show"
"$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -f -o "$own_client,allow_other" &
loads=($!)
wait_until 60 test -d "$mnt/same" || fail "no mount with the defaults"
python3 "$here/idmap.py" "$mnt" unmapped
umount -i "$mnt"
end_loads

# mount_blind OPTIONS: the client cannot see its callers
mount_blind() {
    unshare --pid --fork --kill-child "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -f -o "$own_client,$1" &
    loads=($!)
    wait_until 60 test -d "$mnt/same" || fail "no mount with $1"
}

echo "an unknown caller enters the snapshots that any user could"
mount_blind allow_idmap
ls "$mnt/same/inner/.snapshots/old"
expect_error "Permission denied" ls "$mnt/closed/inner/.snapshots/old"
expect_error "Permission denied" ls "$mnt/acl/inner/.snapshots/old"
umount -i "$mnt"
end_loads

echo "with 'auto', such a client gets the IDs from the kernel"
mount_blind allow_idmap=auto
ls "$mnt/closed/inner/.snapshots/old"
umount -i "$mnt"
end_loads

exec 3<>/dev/fuse
mount -i -t fuse.gabion -o fd=3,rootmode=40000,user_id=0,group_id=0 gabion "$mnt"
expect_error "by descriptor" "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" /dev/fd/3 -o "$own_client,allow_idmap"
exec 3>&-
