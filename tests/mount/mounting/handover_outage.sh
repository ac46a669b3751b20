#!/bin/bash
# A mount with TLS and encryption crashes and is upgraded while the shard of its open files is down.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=2 N_SHARDS=2
mounts_need dir_placement=spread
MOUNT_OPTIONS=leases=no,legacy_inode_numbers

up_and_mount --set replicas=1
for i in {1..100}; do
    dir=$mnt/$i
    mkdir "$dir"
    [ $(($(stat -c %i "$dir") >> 62)) = 0 ] || break
done
"$build/ctl/gabion" policy "$dir" default,encrypted
echo saved | tee "$mnt/near" "$dir"/{read,unlinked} >/dev/null

# A process of its own has the descriptors, because each close of a copy needs the mount.
hold_files() {
    exec 3<"$dir/read" 4>"$dir/written" 5<>"$dir/unlinked" 6<"$dir"
    rm "$dir/unlinked"
    sync "$mnt/near" "$dir"/* "$dir"
    echo >"$work/turn"
    read -r <"$work/turn"
    echo "a known secret" >&4
    sync "$dir/written"
    [ "$(cat <&3)" = saved ] && [ "$(cd /dev/fd/6 && echo *)" = "read written" ] || fail "a descriptor is lost"
    [ "$(cat <&5)" = saved ] || fail "the unlinked file is lost"
}
mkfifo "$work/turn"
hold_files &
holder=$!
loads+=("$holder")
read -r <"$work/turn"

node=$(leader_of 1)
cluster kill "$node"
kill -9 "$(mount_pid)"
wait_until 60 grep -q "serving again" "$work/cluster/mount.log" || fail "one shard blocks the whole mount"
[ "$(cat "$mnt/near")" = saved ] || fail "a file of the other shard is lost"
"$build/fusefs/gabion-fusefs" --upgrade "$mnt"
cluster start "$node"
echo >"$work/turn"
wait "$holder"
[ "$(cat "$dir/written")" = "a known secret" ] || fail "a write is lost"
! grep -rlaF "a known secret" "$work"/cluster/node*/data || fail "a write was not encrypted"

echo "leases=no outlasts a crash during which a write is leased"
has_restarted() { [ "$(grep -c "serving again" "$work/cluster/mount.log")" -eq "$1" ]; }
pid=$(mount_pid)
{ echo text && kill -9 "$pid"; } >"$mnt/buffered"
wait_until 60 has_restarted 2 || fail "the mount has not restarted"
pid=$(mount_pid)
for i in {1..50}; do
    : >"$mnt/new$i"
done
kill -9 "$pid"
wait_until 60 has_restarted 3 || fail "the mount has not restarted again"
! grep "deferred_ops=[1-9]" "$work/cluster/mount.log" || fail "changes were deferred"

# This precedes the first listener, for which mounts write back at once.
echo "A close that cannot reach its shard holds up an exit only until all data is saved"
exiting=$work/exiting
# A mount with a journal would leave the data there if its shard took a second to reply.
GABION_MOUNT_STATE=$work/cluster/cluster.conf cluster mount "$exiting" hard,leases=no,syncfs=no,timeout=1s,writeback_time=1min,log_level=debug >/dev/null
pid=$(cat "$work"/cluster/mounts/*exiting)
(exec 3<"$exiting/${dir##*/}/read" && flock 3 && touch "$work/locked" && exec sleep 600) &
locker=$!
loads+=("$locker")
wait_until 60 test -e "$work/locked" || fail "the file is not locked"
cluster kill "$node"
kill -9 "$locker"
wait "$locker" || true
wait_until 60 grep -q "retrying metadata call.*Submit shard=1 " "$work/cluster/mount.log" || fail "the close does not wait"
python3 -c 'import signal, sys
written = open(sys.argv[1], "r+b", buffering=0)
written.write(b"later")
open(sys.argv[2], "w").close()
signal.pause()' "$exiting/near" "$work/buffered" &
writer=$!
loads+=("$writer")
wait_until 60 test -e "$work/buffered" || fail "the writer has not written"
pause_processes "$(cat "$work/cluster/node$(leader_of 0)/pid")"
kill -9 "$writer"
wait "$writer" || true
umount -ic "$exiting"
signal_nodes CONT "$(leader_of 0)"
wait_until 60 has_ended "$pid" || fail "the client waits for a shard that has all its changes"
cluster start "$node"
[ "$(cat "$mnt/near")" = later ] || fail "the client has not saved its data"

echo "A close that cannot reach the feed of changes holds up no upgrade"
gabion watch / --cursor "$work/cursor" --once
{ exec 3>"$dir/empty" && touch "$work/opened" && exec sleep 600; } &
writer=$!
loads+=("$writer")
wait_until 60 test -e "$work/opened" || fail "the writer has not begun"
mkdir "$work/other"
cluster mount "$work/other" >/dev/null
cat "$work/other/${dir##*/}"/* >/dev/null # recalls the leases
cluster umount "$work/other"
cluster kill "$node"
kill "$writer"
wait "$writer" || true
timeout 60 "$build/fusefs/gabion-fusefs" --upgrade "$mnt"
cluster start "$node"
cluster umount "$mnt"
loads=()
