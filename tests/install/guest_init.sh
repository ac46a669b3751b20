#!/busybox sh
# Part of guest.sh: the first process of a guest. Its root depends on what the disk has:
#
#   nothing          the host's files. The guest's changes to them go to the disk, which is also /run/disk.
#   an empty /usr    the disk, with the host's /usr
#   a whole system   the disk; /bin/busybox is enough
#
# systemd is started if the root is the disk and has it. The control folder is /dev/control, which systemd
# leaves mounted. Once the file `ready` is there, the guest runs each script NAME of that folder whose name it
# reads from the pipe `commands.in`, and writes NAME.out, NAME.err and then NAME.status.
#
# shellcheck shell=sh
set -eu
export PATH=/bin
/busybox mkdir -p /bin /dev /disk /host /proc /newroot
/busybox mount -t proc proc /proc
/busybox --install -s /bin
for module in /modules/*; do
    insmod "$module"
done
mount -t devtmpfs devtmpfs /dev
mkdir /dev/control /dev/pts /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
chmod 666 /dev/fuse
mount -t 9p -o trans=virtio control /dev/control
mount -t 9p -o trans=virtio,ro,cache=loose,msize=512000 host /host
mount -t ext4 /dev/vda /disk
ip link set lo up

if [ -d /disk/etc ]; then
    mount -o move /disk /newroot
    [ ! -d /newroot/usr ] || [ -n "$(ls /newroot/usr)" ] || mount -o bind /host/usr /newroot/usr
    [ -e /newroot/bin/sh ] || chroot /newroot /bin/busybox --install /bin
else
    mkdir -p /disk/changes /disk/work
    mount -t overlay -o lowerdir=/host,upperdir=/disk/changes,workdir=/disk/work overlay /newroot
    mount -t tmpfs -o mode=755 tmpfs /newroot/run
    mkdir -m 1777 /newroot/run/disk /newroot/run/lock
    mount -o bind /disk /newroot/run/disk
fi
mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /dev/shm
mount -t sysfs sysfs /newroot/sys
mount -o move /dev /newroot/dev
mount -o move /proc /newroot/proc

# shellcheck disable=SC2016 # it is the inner shell that expands this
obey='cd /dev/control
(
    : >ready
    while read -r name; do
        (/bin/sh "./$name" >"$name.out" 2>"$name.err"; echo $? >"$name.status") </dev/null &
    done
) <"$(echo /dev/vport*)" &
cd /
[ -d /run/disk ] || [ ! -x /lib/systemd/systemd ] || exec /lib/systemd/systemd
while :; do sleep 1000000 & wait; done'
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
exec /busybox switch_root /newroot /bin/sh -c "$obey"
