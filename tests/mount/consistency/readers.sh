#!/bin/bash
# Every way of reading sees the changes of another mount, and nothing else. See readers.py.
#
#   readers.sh BUILD [CHANGES]
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

up_and_mount
cluster mount "$work/other" >/dev/null
python3 "$here/readers.py" "$work/other" "$mnt" "${2:-$(sized 50 3000)}" || fail "a read is wrong"
