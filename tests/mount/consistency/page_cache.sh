#!/bin/bash
# The kernel's cached pages follow the changes of other mounts.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
other=$work/other

up_and_mount
reader=$(mount_pid)
cluster mount "$other" >/dev/null
cluster mount "$work/unleased" leases=no >/dev/null
python3 -B "$here/page_cache.py" "$other" "$mnt" "$reader" "$work/unleased" || fail "stale pages"
cluster umount "$work/unleased"
cluster umount "$other"
cluster umount "$mnt"
