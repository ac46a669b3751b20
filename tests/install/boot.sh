#!/bin/bash
# A machine that is a node and mounts its cluster, by systemd from boot to shutdown:
# what programs had not saved is there after it, a node that is missing at boot or
# hangs at shutdown does not keep the machine. The unit of an added disk may write to it.
#
# The machine is this one's /usr with the installed build, and an /etc of its own.
#
#   boot.sh BUILD-FOLDER
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/over_usr.sh"
set -eu -o pipefail
[ -x /lib/systemd/systemd ] && findmnt -t cgroup2 >/dev/null || {
    echo "SKIP: needs systemd and control groups"
    exit 77
}
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
mount -t tmpfs -o mode=755 tmpfs "$work" # its syncs wait for nobody's disk

# write_unsaved NAME: a service that keeps the file open, and nobody saves it. Another
# file is closed; a copy is on the machine's disk.
write_unsaved() {
    inside systemd-run --quiet --unit=writer sh -c "exec 3>/mnt/gabion/$1; echo kept >&3; exec sleep infinity"
    inside sh -euc "head -c 20M /dev/urandom | tee /srv/closed >/mnt/gabion/closed
        until [ -s /mnt/gabion/$1 ]; do sleep 0.1; done"
}

install_over_usr "$1" "$work/new"
make_machine

echo "a node and a mount"
boot
[ -z "$(has_failed)" ] || fail "a machine without Gabion does not boot: $(has_failed)"
inside sh -euc '
export GABION_CLUSTER=host1 GABION_IDENTITY=/etc/gabion/admin.pem
gabion cluster create /etc/gabion host1
systemctl enable --now gabion-storaged@1
until gabion status; do sleep 0.5; done
gabion client add web /etc/gabion/web.pem --authority /etc/gabion/authority.pem
echo "host1:/ /mnt/gabion gabion identity=/etc/gabion/web.pem,_netdev,nofail,retry=infinity,x-systemd.mount-timeout=infinity,writeback_time=60s,timeout=10s 0 0" >>/etc/fstab
systemctl daemon-reload
systemctl start mnt-gabion.mount' >"$work/said" 2>&1 || fail "making a cluster"
inside systemctl reload mnt-gabion.mount >"$work/said" 2>&1 || fail "a remount with the same options"

echo "shutdown with unsaved data"
write_unsaved first
start=$SECONDS
power_off 60
echo "  took $((SECONDS - start)) s"

start=$SECONDS
boot
echo "  boot took $((SECONDS - start)) s"
[ -z "$(has_failed)" ] || fail "after the boot: $(has_failed)"
[ "$(inside cat /mnt/gabion/first)" = kept ] || fail "what a program had written before the shutdown is lost"
inside cmp /srv/closed /mnt/gabion/closed || fail "what was copied before the shutdown is lost"

echo "a mount from a login session outlives the session, and the services that need it"
inside sh -euc 'systemctl stop mnt-gabion.mount
systemd-run --quiet --scope --unit=session-7 mount -a
systemctl stop session-7.scope 2>/dev/null || true # it has ended if it is empty
grep -qx kept /mnt/gabion/first
systemd-run --quiet --remain-after-exit -p RequiresMountsFor=/mnt/gabion \
    -p "ExecStop=/bin/sh -c \"echo kept >/mnt/gabion/last\"" true' >"$work/said" 2>&1 || fail "the mount has ended with its session"
power_off 60
boot
[ "$(inside cat /mnt/gabion/last)" = kept ] || fail "the last write of a service is lost"

echo "a client that crashes, with the example units"
inside sh -euc 'systemctl stop mnt-gabion.mount
cp /usr/share/doc/gabion/examples/mnt-gabion.*mount /run/systemd/system
sed -i s/,host2,host3// /run/systemd/system/mnt-gabion.mount
systemctl daemon-reload' >"$work/said" 2>&1 || fail "installing the units"
for unit in mnt-gabion.mount mnt-gabion.automount; do
    if [ $unit = mnt-gabion.automount ] && ! inside test -e /dev/autofs; then
        echo "SKIP: $unit needs autofs"
        continue
    fi
    inside systemctl start $unit
    inside grep -qx kept /mnt/gabion/first || fail "$unit does not mount"
    for crash in 1 2; do
        client=$(inside pgrep -x gabion-fusefs)
        inside kill -9 "$client"
        wait_inside test ! -e "/proc/$client" || fail "the client does not end"
        wait_inside grep -qx kept /mnt/gabion/first || fail "$unit: no mount after crash $crash"
        wait_inside systemctl is-active mnt-gabion.mount || fail "$unit: not active after crash $crash"
    done
    inside systemctl stop mnt-gabion.mount $unit
    wait_inside sh -c '! pgrep "gabion-(fusefs|respawn)"' || fail "$unit: a process is left"
done
[ -z "$(has_failed)" ] || fail "after the crashes: $(has_failed)"

echo "no node at boot"
inside systemctl disable gabion-storaged@1 2>/dev/null
power_off 60
power_on
wait_inside systemctl is-active multi-user.target || fail "the machine has not booted"
wait_inside journalctl --boot --unit=mnt-gabion.mount --grep="retrying.*host1" || fail "the mount logs no reason"
[ "$(inside systemctl show --value --property=TimeoutUSec mnt-gabion.mount)" = infinity ] || fail "systemd will abort the mount"
code=0
inside timeout 60 mount -o retry=0,timeout=1s /mnt/gabion >"$work/said" 2>&1 || code=$?
grep -q host1 "$work/said" && [ $code -eq 32 ] || fail "retry=0 does not override fstab: exit code $code"
inside systemctl enable --now gabion-storaged@1 2>/dev/null
wait_inside systemctl is-active mnt-gabion.mount || fail "no mount when the node is back"
[ -z "$(has_failed)" ] || fail "failed: $(has_failed)"

echo "a node that hangs at shutdown"
write_unsaved second
inside systemctl kill --signal=STOP gabion-storaged@1
start=$SECONDS
power_off 100
echo "  took $((SECONDS - start)) s"
boot
[ -z "$(has_failed)" ] || fail "after the boot: $(has_failed)"
[ "$(inside cat /mnt/gabion/first)" = kept ] || fail "what was saved is lost"

echo "a second disk, and its replacement"
inside sh -euc 'mkdir -p /srv/disk2 /srv/ssd /home/disk3
gabion disk add /srv/disk2 --metadata /srv/ssd
test -e /srv/disk2/superblock
systemctl stop gabion-storaged@2
gabion disk replace 2 /home/disk3 --yes # some files may not have their second copy yet
test -e /home/disk3/superblock
systemctl is-enabled gabion-storaged@2' >"$work/said" 2>&1 || fail "the units of other disks"

echo "a new disk that belongs to root"
inside sh -euc 'systemctl stop gabion-storaged@2
mount -t tmpfs -o mode=0755 new /home/disk3
mkdir -m 0700 /home/disk3/lost+found
systemctl start gabion-storaged@2
test -e /home/disk3/superblock' >"$work/said" 2>&1 || fail "the node does not take over a new disk"
inside sh -euc 'chown root: /home/disk3; chmod 755 /home/disk3; rm -rf /home/disk3/*'
wait_inside test -e /home/disk3/superblock || fail "a running node does not take over a new disk"
power_off 60
