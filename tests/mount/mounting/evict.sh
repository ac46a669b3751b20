#!/bin/bash
# gabion mounts lists mounts and gateways. An evicted mount loses its locks and leases, changes
# nothing more, and its programs get errors, also if it was frozen during the eviction.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2

up_and_mount
wait_healthy "at first"
add_client ann >/dev/null
cluster s3 >/dev/null
for name in running frozen; do # another test's sync(2) must not save their changes
    mkdir "$work/$name"
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$work/$name" \
        -o "identity=$work/ann.pem,nosharecache,writeback_time=60s,syncfs=no,log_file=$work/$name.log"
done
python3 "$here/evict.py" "$build/ctl/gabion" "127.0.0.1:$((port + 1))" "$mnt" "$work/running" "$work/frozen"

wait_until 60 grep -q "the mount is dead.*evicted.*mount again" "$work/running.log" || fail "its state is not logged"

echo "the host can mount again"
fusermount3 -u "$work/running"
mount_as ann / "$work/running"
echo again >"$work/running/again"
[ "$(cat "$mnt/again")" = again ] || fail "the new mount cannot write"
grep -q "has evicted this mount" "$work/running.log" || fail "the eviction is not logged"
check_metadata
