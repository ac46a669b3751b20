#!/bin/bash
# A SQLite database in WAL mode is used by one mount at a time, and moves between mounts.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

up_and_mount
first=$(mount_pid)
cluster mount "$work/second" >/dev/null
python3 "$here/sqlite_wal.py" "$mnt" "$work/second" "$first" || fail "see above"
grep -q "SQLite database in WAL mode.*shared memory" "$work/cluster/mount.log" || fail "the log gives no cause"
