#!/bin/bash
# Shared mappings on two mounts: LMDB is refused on the second, and other files are reported.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2

is_named_by_both() {
    [ "$(gabion mounts | grep -c " app/$1 (inode $(stat -c %i "$mnt/app/$1"))")" = 2 ]
}

up_and_mount
cluster mount "$work/second" >/dev/null
mkdir "$mnt/app"
python3 "$here/mappings.py" "$mnt/app" "$work/second/app"
grep -q "refusing an LMDB database" "$work/cluster/mount.log" || fail "the log gives no cause"
for name in synced unsynced; do
    wait_until 60 is_named_by_both $name || fail "$name is not listed: $(gabion mounts)"
    grep -q "shared mappings.*path=\"app/$name\"" "$work/cluster/mount.log" || fail "$name is not logged"
done
gabion mounts --json | python3 -c 'import json, sys
paths = {file["path"] for mount in json.load(sys.stdin)["mounts"] for file in mount["shared_mappings"]}
assert paths == {"app/synced", "app/unsynced"}, paths'
