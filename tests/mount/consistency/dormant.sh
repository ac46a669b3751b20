#!/bin/bash
# A paused mount loses nothing unless another client needs what it holds, and delays no client once
# it is dormant. A copy of a machine's disk does not end the sessions of that machine.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
mounts_need dir_placement=spread

up_and_mount --set orphan_after=8
gabion volume create /volume >/dev/null # a snapshot of a directory finds out where that is
for name in kept claimed clone; do
    mkdir "$work/$name"
done
# A sync(2) elsewhere on the machine must not commit the data of these two.
cluster mount "$work/kept" writeback_time=60s,cache_size=64M,syncfs=no >/dev/null
cluster mount "$work/claimed" writeback_time=60s,cache_size=64M,syncfs=no >/dev/null
head -c 24M /dev/urandom >"$work/film"

has_dormant() {
    [ "$(gabion mounts | grep -c ' dormant ')" = "$1" ]
}

# Each shard times a session out on its own, and gabion mounts shows only shard 0.
holders_are_dormant() {
    local db
    for db in "$work"/cluster/node1/data/meta/shard-*.db; do
        [ "$(sqlite3 -readonly "$db" "SELECT count(*) FROM (SELECT session FROM file_lock UNION SELECT lease FROM inode)
            JOIN session ON id = session WHERE 'dormant:' || id NOT IN (SELECT key FROM meta)")" = 0 ] || return 1
    done
}

n_blocks() {
    gabion node list --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["nodes"][0]["blocks"])'
}

has_fewer_blocks() {
    [ "$(n_blocks)" -lt "$1" ]
}

# Each program stops its own mount after its last write, and goes on when it reads a line.
mkfifo "$work/go-kept" "$work/go-claimed"
for name in kept claimed; do
    python3 "$here/dormant.py" "$name" "$work/$name" "$(mount_pid "$work/$name")" "$work/film" "$work/go-$name" \
        >"$work/$name.out" 2>"$work/load.$name" &
    loads+=($!)
    wait_until 60 test -s "$work/$name.out" || fail "the program fails: $(cat "$work/load.$name")"
done
wait_until 60 has_fewer_blocks 8 || fail "the node keeps $(n_blocks) blocks, which should not be committed"
wait_until 60 has_dormant 2 || fail "the mounts are not dormant: $(gabion mounts)"
wait_until 60 holders_are_dormant || fail "a shard has a session that is not dormant"

echo "a new leader, a snapshot and a new mount"
cluster kill 1
cluster start 1
wait_healthy "after the restart"
has_dormant 2 || fail "the new leader does not know the dormant mounts: $(gabion mounts)"
cluster umount "$mnt" # it might be slow to reply to the snapshot
gabion snapshot create /kept meanwhile >"$work/said" 2>&1
grep -q 'a mount did not reply' "$work/said" || fail "the snapshot does not report the dormant mounts"
gabion snapshot list /kept | contains 'not flushed' || fail "the list does not report the dormant mounts"
gabion send /kept --to "$work/backup" >"$work/said" 2>&1 || fail "a dormant mount stops the backup: $(cat "$work/said")"
grep -q 'a mount did not reply' "$work/said" || fail "the backup does not report the dormant mounts"
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
mkdir "$mnt/elsewhere"

echo "a lock that is wanted"
timeout 12 flock -n "$mnt/claimed/mailbox" true || fail "the lock of a dormant mount is not free at once"
kill -CONT "$(mount_pid "$work/kept")" "$(mount_pid "$work/claimed")"
echo >"$work/go-claimed"
wait_until 60 has_dormant 0 || fail "a mount stays dormant: $(gabion mounts)"
! flock -n "$mnt/kept/mailbox" true || fail "the lock that no client had wanted is lost"
echo >"$work/go-kept"
end_loads
for name in kept claimed; do
    cmp "$work/film" "$mnt/$name/film" || fail "the copy on the mount '$name' is damaged"
done
[ "$(wc -l <"$mnt/kept/mailbox")" = 101 ] || fail "writes under the lock are lost"
[ ! -s "$mnt/claimed/mailbox" ] || fail "writes under a lost lock have reached the file"

# mount_with_state DIRECTORY: of the machine that mounts
mount_with_state() {
    XDG_STATE_HOME=$1 "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$work/clone" \
        -o "$own_client,log_file=$work/clone.log"
    umount "$work/clone"
}

echo "a copy of the disk"
exec 3>"$work/kept/held"
flock 3
mkdir "$XDG_STATE_HOME/copy"
rsync -a "$XDG_STATE_HOME/gabion" "$XDG_STATE_HOME/copy/" 2>/dev/null || [ $? -eq 24 ] # files of journals vanish
mount_with_state "$XDG_STATE_HOME/copy" 3>&-
! flock -n "$mnt/held" true 3>&- || fail "the copy has ended the session of the original"
echo line >&3
exec 3>&-

echo "a mount that is killed on this machine"
exec 3>"$work/kept/held"
flock 3
kill_mount_processes "$work/kept" 3>&-
exec 3>&-
mount_with_state "$XDG_STATE_HOME"
grep -q "closed the session of a dead mount" "$work/clone.log" || fail "the dead mount's session stays"
timeout 120 flock -n "$mnt/held" true || fail "the lock of the dead mount stays"
check_metadata
