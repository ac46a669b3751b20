#!/bin/busybox sh
# Part of archive.sh: the init process of an arm64 guest. It installs the archive, stores files
# through a mount, and reads them through another one after a restart.
#
# shellcheck shell=sh
set -eu
export PATH=/usr/local/bin:/bin GABION_CONFIG_DIR=/tmp/disk/config
/bin/busybox --install /bin
trap 'tail -n 30 /said || true; poweroff -f' EXIT
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs -o size=16g tmpfs /tmp
insmod /fuse.ko
ip link set lo up

start() {
    : >/said
    gabion server /tmp/disk >>/said 2>&1 &
    until grep -q '^Gabion is ready' /said; do
        kill -0 $!
        sleep 1
    done
    /sbin/mount.gabion 127.0.0.1:7700:/ /mnt -o identity=$GABION_CONFIG_DIR/admin.pem
}

stop() {
    sync /mnt/bin/*
    umount /mnt
    kill $!
    wait $!
}

/opt/gabion/install
mkdir /tmp/disk
start
cp -r /opt/gabion/bin /mnt/
stop
start
diff -r /opt/gabion/bin /mnt/bin
gabion fsck
stop
echo "passed on $(uname -m) with Linux $(uname -r)"
