#!/bin/bash
# Waiters on two mounts get a lock in the order of their arrival, without polling.
# Mounts that lock or append steadily take turns, so most calls need no RPC.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1
MOUNT_OPTIONS=metrics=127.0.0.1:$((port + 10007))

mkdir "$work/other"
up_and_mount
cluster mount "$work/other" "metrics=127.0.0.1:$((port + 10008))" >/dev/null
python3 "$here/lock_turns.py" "$mnt" "$work/other" $((port + 10007)) $((port + 10008)) \
    "$work/cluster/node1/data/meta/shard-0.db"
check_metadata
