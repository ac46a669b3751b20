#!/bin/bash
# Of the workers on three mounts that rename the same name, exactly one succeeds.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread

up_and_mount
cluster mount "$work/second" >/dev/null
cluster mount "$work/third" >/dev/null
python3 "$here/rename_claims.py" "$(sized 40 300)" "$mnt" "$work/second" "$work/third" ||
    fail "a rename has returned the wrong result"
check_metadata
