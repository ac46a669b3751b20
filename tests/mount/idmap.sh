#!/bin/bash
# The option allow_idmap, also after the mount has passed to another process; see idmap.py.
if ! printf '6.12\n%s\n' "$(uname -r)" | sort -CV || ! unshare --user true; then
    echo "skipped: this needs Linux 6.12 and user namespaces"
    exit 77
fi
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
N_NODES=1 N_SHARDS=1
MOUNT_OPTIONS=allow_idmap

umask 022
up_and_mount
mkdir -p "$mnt/closed/inner"
chgrp 1001 "$mnt/closed"
chmod 705 "$mnt/closed"
install -m 4755 /bin/true "$mnt/setuid"
gabion snapshot create / old >/dev/null
chmod 755 "$mnt/closed"

python3 "$here/idmap.py" "$mnt" first
"$build/fusefs/gabion-fusefs" --upgrade "$mnt"
python3 "$here/idmap.py" "$mnt" second

cluster umount "$mnt"
exec 3<>/dev/fuse
mount -i -t fuse.gabion -o fd=3,rootmode=40000,user_id=0,group_id=0 gabion "$mnt"
expect_error "by descriptor" "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" /dev/fd/3 -o allow_idmap
exec 3>&-
