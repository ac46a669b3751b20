#!/bin/bash
# A client with systemd: `gabion client setup`, the short line of fstab, the state that
# `systemctl status` shows, and a shutdown without the cluster.
#
#   units.sh BUILD-FOLDER
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
set -eu -o pipefail
[ -x /lib/systemd/systemd ] && { [ -n "${GABION_TEST_LINUX:-}" ] || findmnt -t cgroup2 >/dev/null; } || {
    echo "SKIP: needs systemd and control groups"
    exit 77
}
top=$(cd "$(dirname "$0")/../../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
mount -t tmpfs -o mode=755 tmpfs "$work"
odd='/mnt/100% a-b'

# run WHAT COMMANDS
run() {
    inside timeout "$patience" sh -euc "$2" >"$work/said" 2>&1 || fail "$1"
}

# await_status MOUNTPOINT PATTERN
await_status() {
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    wait_inside sh -c 'systemctl status --full "$0" | grep -E " (connected to|not connected|cannot mount yet)" |
        tail -n 1 | grep -- "$1"' "$1" "$2" || fail "the status of $1 does not show '$2'"
}

# put FILE LINE...
put() {
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    inside sh -ec 'mkdir -p "${0%/*}"; printf "%s\n" "$@" >"$0"' "$@"
}

# kill_client DIRECTORY: of the filesystem; the newer of the two processes
kill_client() {
    inside kill -9 "$(inside pgrep --newest --full "^/sbin/mount.gabion.* host1:$1 ")"
}

property() {
    inside systemctl show --value --property="$2" "$1"
}

install_over_usr "$1" "$work/new"
make_machine
boot
run "making a cluster" '
gabion cluster create /etc/gabion host1
systemctl enable --now gabion-storaged@1
until gabion status; do sleep 0.2; done
gabion client add web /srv/web.pem
for name in short session later hard hand; do gabion volume create /$name; done'

echo "the one command"
inside gabion client setup /srv/web.pem /mnt/gabion --options hard,timeout=3s,writeback_time=60s >"$work/said" 2>&1 ||
    fail "gabion client setup"
run "the mount unit" 'systemctl is-enabled mnt-gabion.mount; mkdir /mnt/gabion/home; echo kept >/mnt/gabion/home/file
sync /mnt/gabion/home/file /mnt/gabion/home /mnt/gabion'
await_status /mnt/gabion "connected to the cluster"
inside gabion client setup /srv/web.pem "$odd" --path /home >"$work/said" 2>&1 || fail "a second setup"
inside test "$odd/file" -ef /mnt/gabion/home/file || fail "the second mount is no bind mount"
! inside gabion client setup /srv/web.pem /mnt/gabion >"$work/said" 2>&1 || fail "a unit is overwritten"
grep -q "mnt-gabion.mount exists" "$work/said" || fail "the existing unit is not named"

echo "the short line"
put /etc/fstab 'host1:/short /mnt/short gabion _netdev 0 0' 'host1:/later /mnt/late\040r gabion _netdev 0 0' \
    'host1:/session /mnt/session gabion _netdev,noauto,retry=1 0 0' 'host1:/hard /mnt/hard gabion _netdev,hard 0 0'
run "mounting the lines" 'systemctl daemon-reload
systemctl start /mnt/short /mnt/hard
mkdir /mnt/session
systemd-run --quiet --scope --unit=session-7 mount /mnt/session'
[ "$(property /mnt/short JobRunningTimeoutUSec)" = "1min 30s" ] || fail "the boot would wait without end"
[ "$(property /mnt/session TimeoutUSec)" = "1min 30s" ] || fail "a line with retry= has lost its limit"
await_status /mnt/session "connected to the cluster"
kill_client /short
wait_inside touch /mnt/short/file || fail "no client follows a crash"

echo "a service mounts by hand"
for options in rw ${GABION_TEST_LINUX:+stable_device}; do # a container has no loop devices
    run "mounting from a service" "mkdir -p /mnt/hand; systemd-run --quiet --wait mount -t gabion host1:/hand /mnt/hand -o $options"
    inside touch /mnt/hand/file || fail "the mount has ended with the service"
    wait_inside sh -c 'systemctl show --property=After /mnt/hand | grep -w remote-fs-pre.target' ||
        fail "a shutdown would stop the node before a mount with $options"
    run "unmounting" 'umount /mnt/hand'
done
run "a service of the type forking" 'systemd-run --quiet --unit=forking -p Type=forking mount -t gabion host1:/hand /mnt/hand
touch /mnt/hand/file; systemctl is-active forking; systemctl stop forking
if mountpoint /mnt/hand; then exit 1; fi'

echo "a cluster that is late"
put '/run/systemd/system/mnt-late\x20r.mount.d/quick.conf' '[Unit]' JobRunningTimeoutSec=1s
put /etc/gabion/client.conf '[client]' 'timeout = 3s'
run "stopping the node" 'systemctl daemon-reload; systemctl stop gabion-storaged@1'
! inside timeout 60 systemctl start "/mnt/late r" 2>/dev/null || fail "a mount without a cluster"
await_status "/mnt/late r" "cannot mount yet.*host1"
run "starting the node" 'systemctl start gabion-storaged@1'
wait_inside mountpoint "/mnt/late r" || fail "the mount command has ended with its job"

echo "a shutdown without the cluster"
run "starting a writer" 'systemd-run --quiet -p RequiresMountsFor=/mnt/gabion -p KillSignal=SIGCONT \
    sh -c "exec >/mnt/gabion/home/unsaved; while echo line; do sleep 0.1; done"
until [ -s /mnt/gabion/home/unsaved ]; do sleep 0.1; done
systemctl stop gabion-storaged@1'
await_status /mnt/gabion "waiting for a quorum of metadata shard 0 on host1"
await_status /mnt/session "waiting for a quorum"
inside timeout 20 systemctl daemon-reload || fail "a reload waits for the cluster"
kill_client /hard # its successor waits for the cluster
power_off 60

echo "the next boot"
boot
inside journalctl --unit=mnt-gabion.mount --priority=err --no-pager >"$work/said"
grep -q 'data is not saved bytes=.* path="home/unsaved"' "$work/said" || fail "the journal does not name the file"
wait_inside grep -qx kept "$odd/file" || fail "the units do not mount at boot"
inside test -e /mnt/short/file || fail "the short line does not mount at boot"
