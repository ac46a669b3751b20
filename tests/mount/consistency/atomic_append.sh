#!/bin/bash
# One write with O_APPEND is never interleaved with that of another mount,
# whether or not the mounts take leases.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
other=$work/other

up_and_mount
cluster mount "$other" leases=no >/dev/null
python3 -B "$here/atomic_append.py" "$mnt" "$other" || fail "appends are not atomic"
cluster umount "$other"
cluster umount "$mnt"
