#!/bin/bash
# Packed, compressed, encrypted, cloned and truncated files move between shards. A
# lock follows its file through a shard that the mount has not used before. A backup
# during a handover has the small files, and the move ends after a restore. A mount
# that has survived that restore refuses all calls. Deleting the files frees their
# objects in the shards that they have left.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=4
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it
MOUNT_OPTIONS=legacy_inode_numbers
other=$work/other

rows() {
    python3 "$helpers/inventory.py" count "$work/cluster" "$1"
}

has_none() {
    [ "$(rows "$1")" = 0 ]
}

has_some() {
    ! has_none "$1"
}

slot_of() {
    echo $(($(stat -c %i "$1") >> 53))
}

# fill DIRECTORY POLICY
fill() {
    mkdir "$1"
    "$build/ctl/gabion" policy "$1" "$2"
    for n in {1..20}; do
        seq "$n" 3000 >"$1/small$n"
    done
    seq 100000 >"$1/large"
    seq 100000 >"$1/truncated"
    sync "$1"/*
    truncate -s 70000 "$1/truncated"
}

expect_kept() {
    [ "$(fingerprint "$mnt/kept")" = "$kept" ] || fail "$1: the files have changed"
}

up_and_mount --set rewrite_after=1s
wait_healthy "at the start"
mkdir "$mnt/kept"
fill "$mnt/kept/plain" default
fill "$mnt/kept/zstd" default,zstd
fill "$mnt/kept/secret" default,zstd,encrypted
cp --reflink=auto "$mnt/kept/plain/large" "$mnt/kept/clone"
for n in {1..40}; do
    mkdir "$mnt/$n"
    slot=$(slot_of "$mnt/$n")
    [ $((slot / 256)) -ne 1 ] || break
done
[ $((slot / 256)) -eq 1 ] || fail "no directory is in shard 1"
locked=$n/locked
touch "$mnt/$locked"
remount
kept=$(fingerprint "$mnt/kept")
wait_until 180 has_some "extent WHERE session >> 60 = 1 AND length < 16384" || fail "no file is packed"

echo "a lock follows its file"
cluster mount "$other" "$MOUNT_OPTIONS" >/dev/null
gabion shards move "$slot" 2 >/dev/null
exec 8<"$other/$locked"
flock 8
gabion shards move "$slot" 3 >/dev/null
wait_until 120 has_none "session WHERE id NOT IN (SELECT session FROM result)" ||
    fail "a mount has not attached to the new shard"
! flock -n "$mnt/$locked" true || fail "the lock is lost"
exec 8<&-
cluster umount "$other"

echo "a backup during a handover"
gabion shards move 1-1023 1 >/dev/null
expect_kept "after the first moves"
cluster umount "$mnt"
cluster mount "$mnt" "$MOUNT_OPTIONS,leases=no" >/dev/null
mount=$(mount_pid)
find "$mnt/kept" -ls >/dev/null
pause_processes "$mount" # the handover waits for its shared leases
gabion shards move 1-1023 2 --no-wait >/dev/null
wait_until 120 has_some "meta WHERE key = 'slots' AND (instr(value, x'02') OR NOT instr(value, x'01'))
    AND (SELECT value FROM meta WHERE key = 'shard') = 1" || fail "the slots are not frozen"
gabion backup "$work/backup" >"$work/said" || fail "the backup is incomplete: $(cat "$work/said")"
kill -CONT "$mount"
gabion shards move 1-1023 3 >/dev/null
expect_kept "after all moves"

echo "restoring"
for node in $(node_ids); do
    cluster stop "$node"
done
rm -r "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >/dev/null
cluster up >/dev/null
wait_until 120 grep -q "restored to an earlier arrangement" "$work/cluster/mount.log" ||
    fail "the mount has not noticed the restore: $(ls "$mnt/kept" 2>&1)"
wait_until 120 grep -q "calls fail until" "$work/cluster/mount.log" || fail "the mount still serves"
expect_error "Input/output error" touch "$mnt/kept/new"
remount
gabion shards wait >/dev/null
expect_kept "after the restore"
check_metadata

echo "deleting"
has_some loan || fail "no object is lent"
rm -r "${mnt:?}"/*
gabion backup --release >/dev/null
wait_until 240 has_none object || fail "$(rows object) objects and $(rows loan) loans remain"
