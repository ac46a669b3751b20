#!/bin/bash
# What a mount has accepted reaches the cluster although all its processes end first: the next mount
# replays its journal, once. The client's state directory is on an ext4 of its own, which can lose power.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2

disk=$work/disk
truncate -s 2G "$work/disk.img"
mkfs.ext4 -qF -E lazy_itable_init=0,lazy_journal_init=0 "$work/disk.img"
mkdir "$disk"
mount -o loop "$work/disk.img" "$disk"
export XDG_STATE_HOME=$disk GABION_MOUNT_STATE=$disk
journals=$disk/gabion/journal

node_pids() {
    cat "$work"/cluster/node*/pid
}

# change NAME: leave unsaved changes in that directory, with the nodes stopped and a file open
change() {
    # shellcheck disable=SC2046
    python3 "$here/journal.py" change "$mnt/$1" "$work/${1//\//-}.done" $(node_pids) &
    loads=($!)
    wait_until 60 test -e "$work/${1//\//-}.done" || fail "$1: the changes have not begun"
}

check() {
    python3 "$here/journal.py" check "$mnt/$1" "$work/${1//\//-}.done" || fail "$1: changes are lost"
}

# The processes of the mount have ended.
resume() {
    kill -KILL "${loads[@]}"
    wait "${loads[@]}" 2>/dev/null || true
    loads=()
    # shellcheck disable=SC2046
    kill -CONT $(node_pids)
    umount -il "$mnt" 2>/dev/null || true
}

mount_again() {
    cluster mount "$mnt" "${1:-}" >/dev/null 2>&1
}

n_waiting() {
    { gabion status || true; } 2>&1 | grep -c "^warning: unsaved changes of the mount on $mnt wait" || true
}

is_waiting() {
    [ "$(n_waiting)" -eq "$1" ]
}

up_and_mount

echo "all processes are killed"
change killed
kill_mount_processes "$mnt"
resume
wait_until 60 is_waiting 1 || fail "status does not name the journal: $(gabion status)"
left=$(echo "$journals"/*)
{ gabion status || true; } | contains -F "rm -r '$left'" || fail "status does not say how to discard the journal"
[ "$(stat -c %a "$left")" = 700 ] || fail "the journal is not private"
! grep -rq 'PRIVATE KEY' "$left" || fail "the journal has a key"
cp -a "$left" "$work/copy"
add_client other >/dev/null 2>&1
mkdir "$work/other"
mount_as other / "$work/other"
umount "$work/other"
is_only_journal() { [ "$(echo "$journals"/*)" = "$left" ]; }
wait_until 60 is_only_journal || fail "another identity has changed the journals: $(ls "$journals")"
is_waiting 1 || fail "another identity has taken the journal"
mount_again
check killed
is_waiting 0 || fail "the journal still waits after its replay"

echo "a copy of that journal changes nothing"
rm -f "$mnt"/killed/1*.jpg
mv "$mnt/killed/2.jpg" "$mnt/killed/renamed" 2>/dev/null || true
echo newer | dd of="$mnt/killed/stream" bs=1M seek=1 conv=notrunc,fsync status=none
before=$(fingerprint "$mnt/killed")
cluster umount "$mnt"
[ -z "$(ls -A "$journals")" ] || fail "an unmount leaves a journal: $(ls -A "$journals")"
cp -a "$work/copy" "$left"
mount_again
[ ! -e "$left" ] || fail "the copy was not replayed"
[ "$(fingerprint "$mnt/killed")" = "$before" ] || fail "the copy has changed files"

echo "a successor continues the journal, which has no plaintext of encrypted files"
mkdir "$mnt/secret"
"$build/ctl/gabion" policy "$mnt/secret" default,encrypted
change secret/files
! grep -rqa 'only its owner may read' "$journals" || fail "the journal has plaintext"
client=$(mount_pid)
kill -KILL "$client"
has_successor() { [ "$(mount_pid)" != "$client" ] && grep -q 'serving again' "$work/cluster/mount.log"; }
wait_until 60 has_successor || fail "no successor serves"
kill_mount_processes "$mnt"
resume
mount_again
check secret/files

echo "sync and an unmount return during an outage, and the power fails"
cluster umount "$mnt"
mount_again syncfs
change outage
client=$(mount_pid)
timeout 120 sync -f "$mnt" || fail "sync -f fails during an outage"
kill -TERM "$client"
wait_until 120 has_ended "$client" || fail "the client does not end"
! grep -q 'data loss' "$work/cluster/mount.log" || fail "the client reports a loss"
resume
cut_power() {
    python3 "$here/journal.py" cut "$disk"
    wait_until 60 umount "$disk" 2>/dev/null || fail "the client's disk is still in use"
    mount -o loop "$work/disk.img" "$disk"
}
cut_power
mount_again syncfs=no
check outage

# On this mount, as on an older kernel or that of another user, sync(2) reaches only the local disk.
echo "the power fails after a sync that the client does not notice"
change power
sync -f "$disk"
kill_mount_processes "$mnt"
resume
cut_power
mount_again
check power

echo "a stream does not reach the client's disk"
written() {
    local counts
    read -ra counts <"/sys/dev/block/$(findmnt -nro MAJ:MIN "$disk")/stat"
    echo $((counts[6] * 512))
}
is_idle() { ! compgen -G "$journals/*/*-*" >/dev/null; }
# Any program of this machine may call sync(2), as other tests do. It then also allocates the witness.
measure_stream() {
    rm -f "$disk/witness"
    sync -f "$disk"
    echo unsynced >"$disk/witness"
    before=$(written)
    dd if=/dev/zero of="$mnt/stream" bs=1M count="$n_mib" conv=fsync status=none || fail "cannot write the stream"
    rm "$mnt/stream"
    wait_until 120 is_idle || fail "an idle mount keeps files: $(ls "$journals"/*)"
    written=$(($(written) - before))
    [ $written -le $((n_mib * 1048576 / 50)) ] || filefrag -v "$disk/witness" | contains delalloc
}
n_mib=$(sized 200 1000)
wait_until 180 measure_stream || fail "each stream has met a sync of the client's disk"
[ $written -le $((n_mib * 1048576 / 50)) ] || fail "$n_mib MiB have written $written bytes to the client's disk"
cluster umount "$mnt"

# close_commits NAME: what a close has accepted survives the loss of the machine
close_commits() {
    mkdir "$mnt/$1"
    for i in 1 2 3; do echo "$i" >"$mnt/$1/$i"; done
    crash_machine "$mnt"
    umount -il "$mnt"
    GABION_MOUNT_STATE=$work.state mount_again
    [ "$(cat "$mnt/$1"/{1,2,3} | paste -sd' ')" = "1 2 3" ] || fail "$1: closed files are lost"
    cluster umount "$mnt"
}

echo "without a journal, close commits"
mkdir "$work/memory"
mount -t tmpfs tmpfs "$work/memory"
GABION_MOUNT_STATE=$work/memory mount_again
close_commits in-memory
mkdir "$work"/memory/{lower,upper,work,overlay}
mount -t overlay -o "lowerdir=$work/memory/lower,upperdir=$work/memory/upper,workdir=$work/memory/work" overlay "$work/memory/overlay"
GABION_MOUNT_STATE=$work/memory/overlay mount_again
close_commits in-memory-below-overlay
GABION_MOUNT_STATE=$mnt/state mount_again
close_commits inside
mount_again
fallocate -l $(($(df -B1 --output=size "$disk" | tail -1))) "$disk/filler" 2>/dev/null || true
close_commits full
