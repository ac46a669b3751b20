#!/bin/bash
# Removed volumes and clients leave the cluster map, unless a snapshot has their files, and
# return with a backup. The long form uses up all numbers, so that they are reused.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
N_NODES=1 N_SHARDS=2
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
    python3 "$here/content.py" write "$1" 100 300000
    sync -f "$1"
}

verify_files() {
    [ -s "$1/f100" ] && python3 "$here/content.py" verify "$1"
}

up_and_mount --tls
be_admin
mkdir "$work/other" "$mnt/top"
add_client former --path /former
add_client whole
gabion volume create /top/kept
write_files "$mnt/top/kept"
gabion snapshot create /top before
gabion backup "$work/backup" >/dev/null
gabion client remove former
gabion client remove whole
rm -r "$mnt/former" "$mnt/top/kept"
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
cluster down
rm -r "$work/cluster/node1/data/meta"
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >/dev/null
up_and_mount
gabion volume list | contains -x /former
expect_error "it has been removed" mount_as former /former "$work/other"
if is_long_form; then
    expect_error "it has been removed" mount_as later /outer/later "$work/other"
fi

echo "its tenant gets no block that a restore has left under the same number"
trespass=("$build/tests/cluster/trespass" "127.0.0.1:$((port + 1))")
MOUNT_OPTIONS=legacy_inode_numbers remount
write_files "$mnt/former"
gabion backup "$work/second" >/dev/null
dd if=/dev/urandom of="$mnt/former/unrecorded" bs=1M count=1 conv=fsync status=none
object=$("${trespass[@]}" layout "$(stat -c %i "$mnt/former/unrecorded")")
cluster down
rm -r "$work/cluster/node1/data/meta"
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/second" >/dev/null
up_and_mount
add_client heir --path /former
"${trespass[@]}" block "$object" >/dev/null || fail "the restore has not kept the block"
expect_error "No such file" env GABION_IDENTITY="$work/heir.pem" "${trespass[@]}" block "$object"
mount_as heir /former "$work/other"
verify_files "$work/other" || verified=false
umount "$work/other"
$verified || fail "the tenant cannot read the restored files"
