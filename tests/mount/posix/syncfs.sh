#!/bin/bash
# With the option syncfs, sync(2) and syncfs(2) save everything, and the usual tools still work.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
install_over_usr "$build" "$work/root"

start_cluster
source=127.0.0.1:$((port + 1)):/
other=$work/other
pid_file=$work/cluster/mounts/${mnt//\//%2F}
cluster mount "$other" >/dev/null
echo "$source $mnt gabion $own_client,_netdev,syncfs,writeback_time=60s,pid_file=$pid_file 0 0" >"$work/fstab"
mount --bind "$work/fstab" /etc/fstab
mount --mkdir -t tmpfs tmpfs /run/mount # where mount(8) records _netdev

# step NAME ARGUMENT: of syncfs.py
step() {
    client=$(cat "$pid_file")
    mkdir "$mnt/$1"
    python3 "$here/syncfs.py" "$1" "$mnt/$1" "$client" "$2"
}

mount_after_crash() {
    wait_until 60 has_ended "$client" || fail "the client does not end"
    mount "$mnt"
}

# The number changes when a loop device loses its file, whoever takes it next.
is_device_freed() {
    [ "$(cat "$sequence_file")" != "$sequence" ]
}

echo "without loop devices"
[ ! -e /dev/loop-control ] || mount --bind /dev/null /dev/loop-control
mount "$mnt"
[ "$(findmnt -no FSTYPE "$mnt")" = fuse.gabion ] || fail "findmnt: $(findmnt "$mnt")"
umount "$mnt"

echo "umount runs the helper even if mount(8) has recorded no option"
mount -t gabion -o "$own_client" "$source" "$mnt"
LIBMOUNT_DEBUG=cxt umount "$mnt" 2>&1 | contains "umount.fuse.gabion .*\.\. found" || fail "umount skips the helper"
if [ ! -e /dev/loop-control ] || ! has_linux 6.18; then
    echo "SKIP: the rest needs loop devices and Linux 6.18"
    exit 0
fi
umount /dev/loop-control

echo "tools"
said=$(mount -a 2>&1 && mount -a 2>&1) && [ -z "$said" ] || fail "mount -a: $said"
[[ $(findmnt -no SOURCE "$mnt") == "${source%/}"* ]] || fail "findmnt: $(findmnt "$mnt")"
findmnt --mtab -O _netdev "$mnt" >/dev/null || fail "systemd would not see _netdev"
mount -o remount,ro "$mnt"
expect_error "Read-only" mkdir "$mnt/a"
mount -o remount,rw "$mnt"
mkdir -p "$mnt/a/b c"
"$build/ctl/gabion" du "$mnt/a" >/dev/null
client=$(cat "$pid_file")
mkdir "$work/bound"
mount --bind "$mnt" "$work/bound"
umount "$work/bound"
umount "$mnt"
has_ended "$client" || fail "umount has not waited for the client"
mount -t gabion -o "$own_client,syncfs,pid_file=$pid_file" "${source}a/b c" "$mnt"
[ "$(findmnt -no SOURCE "$mnt")" = "${source}a/b c" ] || fail "findmnt: $(findmnt "$mnt")"
client=$(cat "$pid_file")
pause_processes "$client"
umount -f "$mnt"
kill -CONT "$client"
wait_until 60 has_ended "$client" || fail "the client does not end after umount -f"

echo "a crash after sync"
head -c 8000000 /dev/urandom >"$work/data"
mount "$mnt"
sequence_file=/sys/dev/block/$(mountpoint -d "$mnt")/diskseq
sequence=$(cat "$sequence_file" 2>/dev/null || true)
for call in syncfs sync; do
    step $call "$work/data"
    mount_after_crash
    for file in closed open mapped; do
        cmp "$work/data" "$mnt/$call/$file"
    done
done
[ -z "$sequence" ] || wait_until 60 is_device_freed || fail "the loop device is left"

echo "errors"
step loss "$other/loss"
umount -l "$mnt"
wait_until 60 has_ended "$client" || fail "the client does not end"
mount "$mnt"
step outage "$(cat "$work/cluster/node1/pid")"
mount_after_crash
[ "$(cat "$mnt/outage/late")" = late ] || fail "syncfs has not saved during the outage"

echo "SIGTERM detaches a busy mount during an outage"
client=$(cat "$pid_file")
mkfifo "$work/written"
{ echo unsaved && echo >&3 && exec sleep 600; } >"$mnt/busy" 3>"$work/written" &
loads=($!)
read -r <"$work/written"
signal_nodes STOP 1
kill "$client"
wait_until 60 sh -c '! grep -q " $1 " /proc/self/mountinfo' sh "$mnt" || fail "still mounted"
signal_nodes CONT 1
wait_until 60 has_ended "$client" || fail "the client does not end"

echo "a killed client that is the last process of its mount namespace"
unshare --mount mount "$mnt"
client=$(cat "$pid_file")
guard=$(guard_of "$client")
kill -9 "$guard"
wait_until 60 has_ended "$guard"
crash_machine "$mnt" || fail "the client or its parent waits for itself"
