#!/bin/bash
# Boot the Debian in a directory, with namespaces of its own and a network that
# is only loopback, until it powers off. It must have systemd. The init process
# is the only child of this one.
#
#   container.sh ROOT
set -eu
root=${1:?usage: container.sh ROOT}

# systemd takes the control group that it finds itself in for the root of all.
group=$(findmnt -nro TARGET -t cgroup2 | head -n 1)/gabion-test-$$
mkdir "$group"
echo $$ >"$group/cgroup.procs"

# shellcheck disable=SC2016 # it is the inner shell that expands this
exec unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child bash -euc '
mount --rbind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount --bind proc/sys proc/sys # the kernel is not its own
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
while read -r name major minor; do
    mknod -m 666 "dev/$name" c "$major" "$minor"
done <<DEVICES
null 1 3
zero 1 5
full 1 7
random 1 8
urandom 1 9
tty 5 0
fuse 10 229
DEVICES
! grep -qw autofs /proc/filesystems || mknod -m 644 dev/autofs c 10 235
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
hostname gabion-test
ip link set lo up
mkdir -p mnt/outside
pivot_root . mnt/outside
umount -l /mnt/outside
mount --make-rshared / # as on a real machine, where an unmount reaches the namespaces of services
exec env -i container=gabion-test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd
' bash "$root"
