#!/bin/bash
# rsync, cp, mv and tar do on a mount what they do on a local disk; see copies.py.
#
#   [SEED=FIRST] copies.sh BUILD-FOLDER [N-SEEDS]
on_disk=1 # tmpfs has no user xattrs before Linux 6.6
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2

mkdir "$work"/{cluster,local}
mount -t tmpfs -o size=4g gabion-test "$work/cluster" # syncs would take most of the time
MOUNT_OPTIONS=dir_placement=spread up_and_mount
cluster mount "$work/second" >/dev/null
python3 "$here/copies.py" "$mnt" "$work/second" "$work/local" "$seed" "${2:-$(sized 16 2000)}"
check_metadata
