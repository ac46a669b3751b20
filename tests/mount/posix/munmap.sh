#!/bin/bash
# What a program has stored to a mapping and unmapped precedes its later calls; see munmap.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

up_and_mount
client=$(mount_pid)
cluster mount "$work/second" >/dev/null
python3 "$here/munmap.py" "$mnt" "$work/second" "$client"
! grep "writing device" "$work/cluster/mount.log" || fail "the mount logs errors"
