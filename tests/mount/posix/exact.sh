#!/bin/bash
# Holes, st_blocks and times are those that a copy can rely on; see exact.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2
mounts_need dir_placement=spread

shown() {
    find "$mnt" -printf '%P %s %b %T@ %C@\n' | LC_ALL=C sort
}

up_and_mount
mkdir "$mnt"/{leased,unleased}
python3 "$here/exact.py" "$mnt" "$mnt" first-slot
cluster mount "$work/second" leases=no >/dev/null
SEED=$seed python3 "$here/exact.py" "$mnt/leased" "$work/second/leased"
echo "when the shard makes every change"
SEED=$seed python3 "$here/exact.py" "$work/second/unleased" "$mnt/unleased"

echo "when the mount cannot see the programs"
mkdir "$mnt/hidden" "$work/blind"
unshare --pid --fork --kill-child "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$work/blind" -f -o "$own_client" &
loads=($!)
wait_until 60 test -d "$work/blind/hidden" || fail "no mount"
python3 "$here/exact.py" "$work/blind/hidden" "$mnt/hidden" hidden
umount -i "$work/blind"
end_loads

echo "after a restart"
shown >"$work/before"
restart_all
shown | diff "$work/before" - || fail "stat shows something else"
check_metadata
