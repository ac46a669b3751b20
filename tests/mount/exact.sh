#!/bin/bash
# Holes, st_blocks and times are those that a copy can rely on; see exact.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
short_form_cluster 1 2

shown() {
    find "$mnt" -printf '%P %s %b %T@ %C@\n' | LC_ALL=C sort
}

up_and_mount
mkdir "$mnt"/{leased,unleased}
cluster mount "$work/second" leases=no >/dev/null
SEED=$seed python3 "$here/exact.py" "$mnt/leased" "$work/second/leased"
echo "when the shard makes every change"
SEED=$seed python3 "$here/exact.py" "$work/second/unleased" "$mnt/unleased"

echo "after a restart"
shown >"$work/before"
restart_all
shown | diff "$work/before" - || fail "stat shows something else"
check_metadata
