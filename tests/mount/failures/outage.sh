#!/bin/bash
# Nodes away under strict_policy: writes go on with one, fail in time with too many, and
# everything works again by itself; a killed fusefs can be unmounted.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1

impatient=timeout=5s${MOUNT_OPTIONS:+,$MOUNT_OPTIONS} # only where calls are to give up
export MOUNT_OPTIONS=timeout=30s${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
up_and_mount --set strict_policy=yes
wait_healthy "at the start"
head -c 5M /dev/urandom >"$work/data"

echo "one node down"
cluster kill 4
cp "$work/data" "$mnt/one" || fail "a write with one node down"
sync "$mnt"
cmp "$work/data" "$mnt/one"

echo "two nodes down: too few for k+1"
cluster umount "$mnt"
mount_impatient "$mnt" "$impatient"
cluster kill 5
start=$SECONDS
if dd if="$work/data" of="$mnt/two" bs=1M conv=fsync 2>"$work/dd"; then
    fail "a write was acknowledged with 4 of 6 blocks"
fi
# Less than the default timeout, here and for the three calls below.
[ $((SECONDS - start)) -lt 30 ] || fail "the failure took $((SECONDS - start)) s"
remount_not_needed() {
    dd if="$work/data" of="$mnt/two" bs=1M conv=fsync 2>/dev/null && cmp -s "$work/data" "$mnt/two"
}
wait_until 60 cp "$mnt/one" "$work/read" && cmp "$work/data" "$work/read" || fail "reads with two nodes down"
cluster start 4
cluster start 5
wait_until 60 remount_not_needed || fail "writes do not recover"

echo "all nodes down"
for id in $(node_ids); do
    cluster kill "$id"
done
start=$SECONDS
ls "$mnt/absent" 2>/dev/null && fail "found something"
stat "$mnt/other" >/dev/null 2>&1 && fail "found something"
echo x 2>/dev/null >"$mnt/new" && fail "created something"
[ $((SECONDS - start)) -lt 90 ] || fail "calls took $((SECONDS - start)) s"
cluster up >/dev/null
works() {
    cmp -s "$work/data" "$mnt/one" && echo again >"$mnt/again" && [ "$(cat "$mnt/again")" = again ]
}
wait_until 60 works || fail "the mount does not recover"

echo "the mount stopped in the middle"
crash_machine "$mnt"
stat "$mnt/one" >/dev/null 2>&1 && fail "alive after kill -9"
fusermount3 -u "$mnt" || fail "fusermount3 -u after kill -9"
cluster umount "$mnt"
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
cmp "$work/data" "$mnt/one"

echo "a frozen node costs a moment, not the mount"
pid=$(cat "$work/cluster/node3/pid")
pause_processes "$pid"
cp "$work/data" "$mnt/frozen" || { kill -CONT "$pid"; fail "write with a frozen node"; }
cmp "$work/data" "$mnt/frozen" || { kill -CONT "$pid"; fail "read with a frozen node"; }
kill -CONT "$pid"

echo "a mount that waits for ever gives up an upgrade in time"
cluster umount "$mnt"
cluster mount "$mnt" "$impatient,hard" >/dev/null
cluster kill 4
cluster kill 5
cp "$work/data" "$mnt/waiting" &
loads=($!)
wait_until 60 test -s "$mnt/waiting" || fail "nothing is written"
"$build/fusefs/gabion-fusefs" --upgrade "$mnt" 2>"$work/said" &
wait_until 60 has_ended $! || fail "the upgrade waits for the nodes"
grep "still in service" "$work/said" || fail "the upgrade: $(cat "$work/said")"
start_nodes 4 5
end_loads
cmp "$work/data" "$mnt/waiting"

echo "and can be killed"
mapfile -t nodes < <(cat "$work"/cluster/node*/pid)
python3 "$helpers/hold.py" "$mnt/held" &
loads=($!)
wait_until 60 test -s "$mnt/held" || fail "nothing is mapped"
pause_processes "${nodes[@]}"
pid=$(mount_pid)
kill -TERM "$pid"
wait_until 60 grep -q "mount is busy, detaching it" "$work/cluster/mount.log" || fail "it is not being unmounted"
kill_mount_processes "$mnt"
{ kill -9 "${loads[0]}" && wait "${loads[0]}"; } 2>/dev/null || true
loads=()
cluster umount "$mnt" || fail "the mount's process cannot be killed"
kill -CONT "${nodes[@]}"
cluster mount "$mnt" "$MOUNT_OPTIONS" >/dev/null

echo "the mount frozen until its session has expired"
mkdir "$mnt/own"
touch "$mnt/own/"{1..5} # a directory that is worked in: now names are made in the mount
pid=$(mount_pid)
cluster mount "$work/other" >/dev/null
python3 "$helpers/freeze.py" "$mnt/own" "$work/other/own" "$pid" 17
cluster umount "$work/other"
remount
[ "$(stat -c %s "$mnt/own/thawed")" -eq $((3 << 20)) ] || fail "what was made before the mount was frozen is lost"
check_metadata
