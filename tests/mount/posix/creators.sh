#!/bin/bash
# The creator of a file bypasses the page cache, and other handles do not notice; see creators.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

kind=cached
! has_linux 6.16 || kind=bypass

up_and_mount
cluster mount "$work/second" >/dev/null
python3 "$here/creators.py" "$mnt" "$work/second" $kind
check_metadata
