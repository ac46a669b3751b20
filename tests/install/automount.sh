#!/bin/bash
# The example automount unit mounts at the first access, unmounts when it is idle without losing
# what was not saved, and mounts again. The machine is that of boot.sh.
#
#   automount.sh BUILD-FOLDER [--short]    --short: without a crash, an upgrade and the autofs daemon
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/over_usr.sh"
set -eu -o pipefail
[ -n "${GABION_TEST_LINUX:-}" ] || grep -qw autofs /proc/filesystems || {
    echo "SKIP: needs autofs, or GABION_TEST_LINUX"
    exit 77
}
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
units=$root/etc/systemd/system

# step WHAT SCRIPT: `await COMMAND...` waits for it there, which costs less than polling from outside.
step() {
    echo "$1"
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    inside timeout -s KILL 300 sh -euc 'await() { until "$@"; do sleep 0.5; done; }
        is_idle() { ! grep -q " - fuse[a-z]*.gabion " /proc/self/mountinfo && ! pgrep "gabion-(fusefs|respawn)"; }
        '"$2" >"$work/said" 2>&1 || fail "$1"
}

install_over_usr "$1" "$work/new"
make_machine
# To save time, it runs no generator, and few of the usual units.
mkdir "$units-generators"
for path in /lib/systemd/system-generators/* /lib/systemd/system/{sysinit,multi-user,sockets}.target.wants/*; do
    case $path in
    *journald* | *sysusers* | *tmpfiles-setup.service) ;;
    *-generators/*) ln -sf /dev/null "$units-generators/${path##*/}" ;;
    *) ln -sf /dev/null "$units/${path##*/}" ;;
    esac
done
sed 's/,host2,host3//; s/^Options=/&writeback_time=60s,/' /usr/share/doc/gabion/examples/mnt-gabion.mount >"$units/mnt-gabion.mount"
sed 's/^TimeoutIdleSec=.*/TimeoutIdleSec=2/' /usr/share/doc/gabion/examples/mnt-gabion.automount >"$units/mnt-gabion.automount"
systemctl --root="$root" --quiet enable mnt-gabion.automount
ln -s /dev/null "$units/nfs-client.target" # autofs wants it

echo "the machine boots without a cluster"
boot
[ -z "$(has_failed)" ] || fail "after the boot: $(has_failed)"
step "nothing is mounted while a cluster is made" 'is_idle
    systemctl is-active mnt-gabion.automount
    gabion cluster create /etc/gabion host1
    sed -i "/^.cluster.$/a shards = 1" /etc/gabion/cluster.conf
    ln -s admin.pem /etc/gabion/web.pem
    systemctl start gabion-storaged@1'
step "the first access" 'cd /mnt/gabion; echo first >file; systemctl is-active mnt-gabion.mount'
step "the idle timeout" 'await is_idle; systemctl is-active mnt-gabion.automount'
step "a second mount" 'grep -x first /mnt/gabion/file'
# shellcheck disable=SC2016 # it is the inner shell that expands this
if [ "${2:-}" != --short ]; then
    step "a crash and an upgrade" 'cd /mnt/gabion
        echo second >>file
        kill -9 $(pgrep -x gabion-fusefs)
        echo third >>file
        gabion-fusefs --upgrade /mnt/gabion
        echo fourth >>file'
    step "the idle timeout of the successor" 'await is_idle'
    step "a third mount" 'test "$(xargs </mnt/gabion/file)" = "first second third fourth"'
    step "the autofs daemon" 'await is_idle
        echo "automount: files" >>/etc/nsswitch.conf
        echo "/mnt/auto /etc/auto.gabion" >/etc/auto.master
        echo "all -fstype=gabion,identity=/etc/gabion/admin.pem host1:/" >/etc/auto.gabion
        systemctl start autofs
        exec 3>>/mnt/auto/all/file
        systemctl restart autofs
        echo fifth >&3
        grep -x fifth /mnt/auto/all/file'
fi
[ -z "$(has_failed)" ] || fail "failed: $(has_failed)"
power_off 300
