#!/bin/bash
# Removed volumes and clients leave the cluster map, unless a snapshot has their files, and
# return with a backup. The long form uses up all numbers, so that they are reused.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it

churn() {
    local i
    for i in $(seq "$2"); do
        gabion volume create "/job$1-$i" >/dev/null
        rmdir "$mnt/job$1-$i"
    done
}

write_files() {
    "$build/ctl/gabion" policy "$1" default,encrypted
    python3 "$helpers/content.py" write "$1" 100 300000
    sync -f "$1"
}

verify_files() {
    [ -s "$1/f100" ] && python3 "$helpers/content.py" verify "$1"
}

# restore BACKUP [FILE]: after the node has lost its metadata, and that file
restore() {
    cluster down
    (cd "$work/cluster/node1/data" && rm -r meta "${@:2}")
    "$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/$1" >/dev/null
    up_and_mount
}

first_object() {
    "${trespass[@]}" layout "$(stat -c %i "$mnt/$1")"
}

# expect_hidden CLIENT OBJECT
expect_hidden() {
    "${trespass[@]}" block "$2" >/dev/null || fail "the restore has not kept the block"
    expect_error "No such file" env GABION_IDENTITY="$work/$1.pem" "${trespass[@]}" block "$2"
}

is_gone() {
    [[ $("${trespass[@]}" layout "$1" 2>&1) == *"No such file"* ]]
}

up_and_mount
trespass=("$build/tests/cluster/trespass" "127.0.0.1:$((port + 1))")
mkdir "$work/other" "$mnt/top"
add_client former --path /former
add_client whole
gabion volume create /top/kept
write_files "$mnt/top/kept"
gabion snapshot create /top before
gabion backup "$work/backup" >/dev/null
former_root=$("${trespass[@]}" name 1 former)
gabion client remove former
gabion client remove whole
rm -r "$mnt/former" "$mnt/top/kept"
# A census that still finds the removed root keeps the volume's number.
wait_until 60 is_gone "$former_root" || fail "the root of the removed volume stays"
gabion volume create /outer

workers=()
for worker in 1 2 3 4; do
    churn "$worker" "$(sized 16 511)" &
    workers+=($!)
done
for worker in "${workers[@]}"; do wait "$worker"; done
must_log "freeing removed clients and volumes"

echo "a new tenant, in the long form with the number of the former one"
gabion volume create /last
add_client later --path /outer/later
for name in former whole; do
    expect_error "it has been removed" mount_as "$name" / "$work/other"
done
write_files "$mnt/outer/later"
mount_as later /outer/later "$work/other"
verified=true
verify_files "$work/other" || verified=false
umount "$work/other"
$verified || fail "the tenant cannot read its files"
gabion snapshot create /outer nested
rm "$mnt"/outer/later/*
verify_files "$mnt/outer/.snapshots/nested/later"

echo "a volume that only a snapshot has"
gabion snapshot rollback /top@before
gabion volume list | contains -x /top/kept
remount
verify_files "$mnt/top/kept"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "a volume that only a backup has"
restore backup
gabion volume list | contains -x /former
expect_error "it has been removed" mount_as former /former "$work/other"
if is_long_form; then
    expect_error "it has been removed" mount_as later /outer/later "$work/other"
fi

echo "its tenant gets no block that a restore has left under the same number"
MOUNT_OPTIONS=legacy_inode_numbers
remount
write_files "$mnt/former"
gabion backup "$work/second" >/dev/null
dd if=/dev/urandom of="$mnt/former/unrecorded" bs=1M count=1 conv=fsync status=none
object=$(first_object former/unrecorded)
restore second
add_client heir --path /former
expect_hidden heir "$object"
mount_as heir /former "$work/other"
verify_files "$work/other" || verified=false
umount "$work/other"
$verified || fail "the tenant cannot read the restored files"

echo "nor one that an earlier client with its own number has written"
gabion backup "$work/third" >/dev/null
add_client lost --path /former
mount_as lost /former "$work/other"
dd if=/dev/urandom of="$work/other/lost" bs=1M count=1 conv=fsync status=none || verified=false
umount "$work/other"
$verified || fail "the tenant cannot write"
object=$(first_object former/lost)
gabion volume create /gone
dd if=/dev/urandom of="$mnt/gone/file" bs=1M count=1 conv=fsync status=none
gone=$(first_object gone/file)
restore third map # without it, the next clients get the same numbers
add_client successor --path /former
expect_hidden successor "$object"
add_client stranger --path /new
expect_hidden stranger "$gone"

echo "it reads its own data before the commit"
mount_as successor /former "$work/other"
python3 - "$work/other/own" <<'PYTHON' || verified=false
import os, sys
data = os.urandom(8 << 20)
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(fd, data)
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
assert os.pread(fd, len(data), 0) == data
os.fsync(fd)
PYTHON
umount "$work/other"
$verified || fail "the tenant cannot read its own data"
own=$(first_object former/own)
[ "${own:12:4}" = "${object:12:4}" ] || fail "the two clients have different numbers"

echo "a client keeps its unrecorded objects across a restore, which its mounts may survive"
restore third restored
expect_hidden successor "$object"
expect_hidden stranger "$gone"
GABION_IDENTITY=$work/successor.pem "${trespass[@]}" block "$own" >/dev/null
