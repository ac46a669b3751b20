#!/bin/bash
# No system call changes a file under a lock that has expired, and a commit that
# has timed out is completed when the nodes return.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

other=$work/other
mkdir "$other"
up_and_mount
cluster mount "$other" "${MOUNT_OPTIONS:-}" >/dev/null
python3 "$here/fencing.py" expired "$mnt" "$other" "$(cat "$work"/cluster/mounts/*mnt)"

cluster umount "$other"
mount_impatient "$other" timeout=3
mapfile -t nodes < <(cat "$work"/cluster/node*/pid)
python3 "$here/fencing.py" timeout "$other" "$mnt" "${nodes[@]}"
check_metadata
