#!/bin/bash
# Rare forms of calls have the results that they have on ext4; see calls.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

up_and_mount
cluster mount "$work/second" >/dev/null
mkdir "$mnt"/{seen,hidden} "$work/blind"
python3 "$here/calls.py" "$mnt/seen" "$work/second/seen"

echo "when the mount cannot see the programs"
unshare --pid --fork --kill-child "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$work/blind" -f -o "$own_client" &
loads=($!)
wait_until 60 test -d "$work/blind/hidden" || fail "no mount"
python3 "$here/calls.py" "$work/blind/hidden" "$mnt/hidden" hidden
umount -i "$work/blind"
end_loads
