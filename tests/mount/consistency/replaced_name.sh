#!/bin/bash
# A name that two mounts keep renaming new files over can always be opened and read.
# No call that takes a path fails with ESTALE.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2

up_and_mount
cluster mount "$work/second" >/dev/null
cluster mount "$work/third" >/dev/null
python3 "$here/replaced_name.py" "${2:-$(sized 2 8)}" "$mnt" "$work/second" "$work/third" ||
    fail "the name could not be read"
python3 -B "$here/stale_paths.py" "${2:-$(sized 1 8)}" "$mnt" "$work/second" ||
    fail "a call has failed because of the other mount"
