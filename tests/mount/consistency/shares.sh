#!/bin/bash
# What one mount has done another one sees at once, whatever it and its kernel
# were told before; and a mount that does not answer holds others up for seconds.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread
other=$work/other

up_and_mount
reader=$(mount_pid)
cluster mount "$other" >/dev/null
python3 "$helpers/shares.py" "$mnt" "$other" || fail "a change is not seen"
if has_linux 6.6; then # see docs/consistency.md
    python3 "$helpers/appends.py" "$(sized 1 5)" "$mnt" "$other" || fail "an append is not seen"
fi

echo old >"$other/file"
[ "$(cat "$mnt/file")" = old ] || fail "the file is not seen"
pause_processes "$reader"
rc=0
echo newer | timeout 60 tee "$other/file" >/dev/null || rc=$?
kill -CONT "$reader"
[ $rc -eq 0 ] || fail "a mount that stands still keeps another one from writing"
[ "$(cat "$mnt/file")" = newer ] || fail "a mount that stood still believes what it knew before"

node=$(leader_of 0)
cluster kill "$node"
echo newest >"$other/file"
[ "$(cat "$mnt/file")" = newest ] || fail "what the last leader has granted is still believed"
cluster start "$node"
cluster umount "$other"
