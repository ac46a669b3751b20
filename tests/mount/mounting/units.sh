#!/bin/bash
# A client with systemd: `gabion client setup`, the short line of fstab, the state that
# `systemctl status` shows, the bare mount point, reloads, a user's unit, and a shutdown without the cluster.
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

# as_ann WHAT COMMANDS: in her home directory
as_ann() {
    inside timeout "$patience" setpriv --reuid 1000 --regid 1000 --clear-groups \
        env -C /srv/ann HOME=/srv/ann XDG_RUNTIME_DIR=/run/user/1000 sh -euc "$2" >"$work/said" 2>&1 || fail "$1"
}

# await_status MOUNTPOINT PATTERN
await_status() {
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    wait_inside sh -c 'systemctl status --full "$0" | grep -E " (connected to|not connected|cannot mount yet|the identity file|the mount has been disconnected|the mount is dead)" |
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
common=hard,timeout=15s,writeback_time=60s
inside gabion client setup /srv/web.pem /mnt/gabion --options $common >"$work/said" 2>&1 ||
    fail "gabion client setup"
run "the mount unit" 'systemctl is-enabled mnt-gabion.mount; mkdir /mnt/gabion/home; echo kept >/mnt/gabion/home/file
sync /mnt/gabion/home/file /mnt/gabion/home /mnt/gabion'
await_status /mnt/gabion "connected to the cluster"
inside gabion client setup /srv/web.pem "$odd" --path /home --options $common >"$work/said" 2>&1 || fail "a second setup"
inside test "$odd/file" -ef /mnt/gabion/home/file || fail "the second mount has another client"
run "stopping the unit that has started the client" "exec 3>>'$odd/open'
systemctl stop /mnt/gabion; echo after >&3; sync '$odd/open'
systemctl start /mnt/gabion; test '$odd/open' -ef /mnt/gabion/home/open
exec 3>&-; systemctl restart '$odd'; grep -x after '$odd/open'"
! inside gabion client setup /srv/web.pem /mnt/gabion >"$work/said" 2>&1 || fail "a unit is overwritten"
grep -q "mnt-gabion.mount exists" "$work/said" || fail "the existing unit is not named"

echo "a client that is removed"
run "a setup of another client" 'gabion client add ann /srv/ann.pem --path /ann --owner 0
gabion client setup /srv/ann.pem /mnt/ann --options nosharecache,writeback_time=60s,syncfs=no'
await_status /mnt/ann "connected to the cluster"
run "removing it" 'echo text >/mnt/ann/unsaved; gabion client remove ann'
await_status /mnt/ann "dead.*has been removed.*umount -l.*new identity.*/etc/gabion/ann.pem.*start its unit"
run "the remedy" 'umount -l /mnt/ann; gabion client add ann /srv/new.pem --path /ann; cp /srv/new.pem /etc/gabion/ann.pem
while systemctl is-active /mnt/ann; do sleep 0.1; done; systemctl start /mnt/ann'
await_status /mnt/ann "connected to the cluster"

echo "undoing a setup"
wait_inside systemctl is-active gabion-mounted@mnt-ann.target || fail "the mount has no target"
run "a busy mount, and an idle one" '(cd /mnt/ann; echo kept >file; if gabion client setup --undo /mnt/ann; then exit 1; fi)
gabion client setup --undo /mnt/ann
if findmnt /mnt/ann || ls /etc/gabion/ann.pem || ls -R /etc/systemd/system | grep mnt-ann; then exit 1; fi
rmdir /mnt/ann
grep -x kept /mnt/gabion/ann/file; test -e /etc/gabion/client.pem'
wait_inside sh -c '! systemctl list-units --no-legend | grep mnt-ann' || fail "a unit is still active"

echo "the short line"
put /etc/fstab 'host1:/short /mnt/short gabion _netdev,nosharecache 0 0' 'host1:/later /mnt/late\040r gabion _netdev,nosharecache 0 0' \
    'host1:/session /mnt/session gabion _netdev,noauto,retry=1,nosharecache 0 0' 'host1:/hard /mnt/hard gabion _netdev,hard,nosharecache 0 0'
run "mounting the lines" 'systemctl daemon-reload
systemctl start /mnt/short /mnt/hard
mkdir /mnt/session
systemd-run --quiet --scope --unit=session-7 mount /mnt/session'
await_status /mnt/session "connected to the cluster"
kill_client /short
wait_inside touch /mnt/short/file || fail "no client follows a crash"
run "killing the parent too" 'kill -9 $(pgrep --full "^/sbin/mount.gabion.* host1:/short " | while read -r pid; do
    ! grep -Eqsx "gabion-(fusefs|respawn)" /proc/$pid/comm || echo $pid; done)'
await_status /mnt/short "disconnected.*restart its unit"
run "restarting a dead mount" 'systemctl restart /mnt/short; test -e /mnt/short/file'
await_status /mnt/short "connected to the cluster"
run "killing the whole unit" 'systemctl kill --signal=KILL /mnt/short'
await_status /mnt/short "disconnected.*restart its unit"
run "restarting a killed unit" 'systemctl restart /mnt/short; test -e /mnt/short/file'
await_status /mnt/short "connected to the cluster"
run "fusermount3" 'fusermount3 -uz /mnt/short'
await_status /mnt/short "disconnected.*restart its unit"
run "restarting its cover" 'systemctl restart /mnt/short; test -e /mnt/short/file'

echo "the bare mount point"
wait_inside systemctl is-active gabion-barrier@mnt-short || fail "there is no barrier"
run "it takes a file after a stop" 'systemctl stop /mnt/short; until ls /mnt/short; do sleep 0.5; done; if touch /mnt/short/local; then exit 1; fi'
run "an unmount leaves a mount" 'systemctl start /mnt/short; umount /mnt/short; if findmnt /mnt/short; then exit 1; fi'
run "it can be listed after a failure" 'sed -i s,host1:/short,host1:/missing, /etc/fstab; systemctl daemon-reload
if systemctl start /mnt/short || ls /mnt/short; then exit 1; fi'
run "a name in it seems to be missing" 'setpriv --reuid 1000 stat /mnt/short/file 2>&1 | grep "Permission denied"'
run "it cannot be removed" 'systemctl stop gabion-barrier@mnt-short; test "$(stat -c %a /mnt/short)" = 755; rmdir /mnt/short
sed -i s,host1:/missing,host1:/short, /etc/fstab; systemctl daemon-reload; systemctl start /mnt/short'

echo "reloads"
reload='systemctl daemon-reload; systemctl reload /mnt/short'
options='getfattr -n system.gabion.options --only-values /mnt/short'
run "a new option" "exec 3>/mnt/short/open; sed -i /short/s/_netdev/\&,timeout=70s/ /etc/fstab; $reload; echo text >&3
$options | grep -x timeout=70000; $options | grep -x hard=0"
run "an option is removed" "sed -i /short/s/,timeout=70s// /etc/fstab; $reload; $options | grep -x hard=1"
flags='noexec,noatime,nosymfollow'
run "new flags" "sed -i /short/s/_netdev/\&,$flags/ /etc/fstab; $reload; findmnt -no VFS-OPTIONS /mnt/short | grep -x rw,$flags
$options | grep -x noatime=2"
run "flags are removed" "sed -i /short/s/,$flags// /etc/fstab; $reload; findmnt -no VFS-OPTIONS /mnt/short | grep -x rw,relatime
$options | grep -x noatime=0"
run "an option that needs a restart" "sed -i /short/s/_netdev/\&,btime/ /etc/fstab; if $reload; then exit 1; fi
systemctl restart /mnt/short; $options | grep -x btime=1"

echo "an identity file that has become unusable"
for damage in 'echo text >/etc/gabion/web.pem' 'rm /etc/gabion/web.pem'; do
    run "damaging the file" "$damage"
    await_status /mnt/gabion "web.pem is unusable.*put the file back"
    run "restoring the file" 'cp /srv/web.pem /etc/gabion'
    await_status /mnt/gabion "connected to the cluster"
done

echo "a transient unit"
run "the manual's command" "mkdir -p /mnt/hand
$(manual_commands mount 'Other units' 1 's,host1.host2:/ /mnt/gabion,host1:/hand /mnt/hand -o nosharecache,')
touch /mnt/hand/file"
wait_inside sh -c 'systemctl show --property=After /mnt/hand | grep -w remote-fs-pre.target' || fail "it is no network mount"
run "systemd-umount" 'systemd-umount /mnt/hand; if findmnt /mnt/hand; then exit 1; fi'

echo "a user's unit"
put /etc/systemd/system/user@.service.d/no-pam.conf '[Service]' PAMName= Environment=XDG_RUNTIME_DIR=/run/user/%i
put /srv/ann/.config/systemd/user/srv-ann-files.mount '[Mount]' What=host1:/user Where=/srv/ann/files Type=gabion \
    Options=identity=/srv/ann/web.pem,nosharecache
put /srv/ann/.config/systemd/user/app.service '[Unit]' RequiresMountsFor=/srv/ann/files '[Service]' RemainAfterExit=yes \
    ExecStart=true 'ExecStop=sh -c "echo saved >>/srv/ann/files/state"'
run "a logout and a login" 'echo ann:x:1000:1000::/srv/ann:/bin/sh >>/etc/passwd; echo ann:x:1000: >>/etc/group
mkdir /srv/ann/files; cp /srv/web.pem /srv/ann; chown -R ann: /srv/ann; install -d -o ann /mnt/gabion/user; sync -f /mnt/gabion
for login in 1 2; do
    systemctl start user@1000
    setpriv --reuid 1000 --regid 1000 --clear-groups env XDG_RUNTIME_DIR=/run/user/1000 \
        sh -c "systemctl --user start app && systemctl --user daemon-reload"
    systemctl stop user@1000
    if findmnt /srv/ann/files; then exit 1; fi
done
test "$(xargs </mnt/gabion/user/state)" = "saved saved"'
as_ann "its mount point can be used after a logout" 'if ls files || touch files/local; then exit 1; fi'
as_ann "a mount by hand there" 'gabion-fusefs host1:/user files -o identity=web.pem,nosharecache; test -e files/state
fusermount3 -uz files; if ls files; then exit 1; fi'
run "another login" 'systemctl start user@1000'
as_ann "a reload" 'systemctl --user start /srv/ann/files; exec 3>files/open
edit() { sed -i "$1" .config/systemd/user/*.mount; systemctl --user daemon-reload; systemctl --user reload /srv/ann/files; }
has() { getfattr -n system.gabion.options --only-values files | grep -x "$1"; }
edit "/^Options=/s/\$/,timeout=70s/"; has timeout=70000; has hard=0; echo text >&3
for flag in ro noexec; do
    if edit "s/,timeout=.*/,$flag,timeout=80s/"; then exit 1; fi
    has timeout=70000; sed -i "s/,$flag,/,/" .config/systemd/user/*.mount
done
edit "s/,timeout=.*//"; has hard=1'
run "its logout" 'systemctl stop user@1000'

echo "a service mounts by hand"
stable=${GABION_TEST_LINUX:+,stable_device} # a container has no loop devices
for options in nosharecache ${stable:+nosharecache$stable} $common$stable; do
    run "mounting from a service" "mkdir -p /mnt/hand; systemd-run --quiet --wait mount -t gabion host1:/hand /mnt/hand -o $options"
    inside touch /mnt/hand/file || fail "the mount has ended with the service"
    wait_inside sh -c 'systemctl show --property=After /mnt/hand | grep -w remote-fs-pre.target' ||
        fail "a shutdown would stop the node before a mount with $options"
    run "unmounting" 'umount /mnt/hand'
done
run "a service of the type forking" 'systemd-run --quiet --unit=forking -p Type=forking mount -t gabion host1:/hand /mnt/hand -o nosharecache
touch /mnt/hand/file; systemctl is-active forking; systemctl stop forking
if mountpoint /mnt/hand; then exit 1; fi'

echo "a service with a mount namespace of its own"
run "mounting inside and outside it" 'gabion volume create /private
systemctl stop /mnt/gabion
systemd-run --quiet --unit=private -p PrivateMounts=yes sh -c "
    mount -t gabion host1:/private /mnt/hand && touch /mnt/hand/file /run/mounted && exec sleep 600"
until [ -e /run/mounted ]; do sleep 0.1; done
mount -t gabion host1:/private /mnt/hand
service=$(systemctl show --value --property=MainPID private)
test "$(stat -c %d:%i /mnt/hand/file)" = "$(nsenter --mount -t $service stat -c %d:%i /mnt/hand/file)"'
run "a process of the client has stayed in the service" 'systemctl stop private; if systemctl is-failed private; then exit 1; fi'
run "the mount has ended with the service" 'echo after >/mnt/hand/file; sync /mnt/hand/file
umount /mnt/hand; systemctl start /mnt/gabion'

echo "a cluster that is late"
put '/run/systemd/system/mnt-late\x20r.mount.d/quick.conf' '[Mount]' TimeoutSec=24s
put /etc/gabion/client.conf '[client]' 'timeout = 3s' 'hard = yes'
run "stopping the node" 'touch /mnt/gabion/later/file; sync -f /mnt/gabion; systemctl daemon-reload; systemctl stop gabion-storaged@1'
run "a restart while the unit is starting" 'systemctl start --no-block "/mnt/late r"
until findmnt "/mnt/late r"; do sleep 0.1; done; systemctl restart "/mnt/late r"; systemctl stop "/mnt/late r"'
run "the unit outlasts its time limit" 'systemctl start "/mnt/late r"'
await_status "/mnt/late r" "cannot mount yet.*host1"
run "a call does not wait, or cannot be killed" 'timeout 2 ls "/mnt/late r" && exit 1; test $? = 124'
run "a mount that is not connected delays others" 'timeout 60 df "/mnt/late r"; timeout 60 systemctl daemon-reload'
run "a mount inside it works too early" 'printf "%s\n" "host1:/hand /mnt/late\040r/inner gabion nosharecache" >>/etc/fstab
systemctl daemon-reload; if systemctl start "/mnt/late r/inner"; then exit 1; fi'
run "calls do not go on when the node is back" 'ls "/mnt/late r" >/run/listed & lister=$!
mkdir "/mnt/late r/made" & maker=$!
systemctl start gabion-storaged@1; wait $lister; wait $maker; grep -x file /run/listed; test -d "/mnt/late r/made"'
wait_inside test -e "/mnt/late r/inner/file" || fail "a mount inside a late one is not started again"

echo "a shutdown without the cluster"
run "starting a writer" 'systemd-run --quiet -p RequiresMountsFor=/mnt/gabion -p KillSignal=SIGCONT \
    sh -c "exec >/mnt/gabion/home/unsaved; while echo line; do sleep 0.1; done"
until [ -s /mnt/gabion/home/unsaved ]; do sleep 0.1; done
systemctl stop gabion-storaged@1'
await_status /mnt/gabion "waiting for a quorum of metadata shard 0 on host1"
await_status /mnt/session "waiting for a quorum"
await_status "/mnt/late r" "waiting for a quorum"
run "a reload waits for the cluster, or detaches the inner mount" 'timeout 60 systemctl daemon-reload
systemctl is-active "/mnt/late r/inner"; systemctl show --property=SourcePath "/mnt/late r/inner" | grep /etc/fstab'
run "systemd waits for the cluster" 'timeout 60 systemd-run --quiet -p ConditionPathExists=/mnt/hard/file true; timeout 60 systemctl is-active /mnt/hard'
run "a service does not wait" 'systemd-run --quiet --wait timeout 2 stat /mnt/hard/file && exit 1; test $? = 124'
inside sh -c 'printf "%s\r\n" "/mnt/short /mnt/bound none bind" "host1:/missing /mnt/missing gabion nosharecache" >>/etc/fstab'
inside sh -c 'mkdir /mnt/disk /mnt/local; printf "host1:/hand %s\n" "/mnt/disk/files gabion noauto" "/mnt/local gabion noauto,nonempty" >>/etc/fstab'
inside sh -c 'mkdir -p /mnt/left/old/empty; printf "%s\n" "host1:/hand /mnt/left gabion noauto" "tmpfs /mnt/short/memory tmpfs defaults" \
    "gabion-fusefs#host1:/hand /mnt/fuse fuse nosharecache,x-systemd.before=local-fs.target" >>/etc/fstab'
kill_client /hard # its successor waits for the cluster
power_off 85 # systemd would kill a unit after 90 s

echo "the next boot"
boot
wait_inside test "$odd/file" -ef /mnt/gabion/home/file || fail "the units do not mount one filesystem at boot"
wait_inside grep -qx line /mnt/gabion/home/unsaved || fail "the shutdown has lost a file"
inside test -e /mnt/short/file || fail "the short line does not mount at boot"
inside test -e /mnt/bound/file || fail "a bind mount of it is missing"
run "those lines have failed a target" 'systemctl is-active local-fs.target; systemctl is-active remote-fs.target'
run "a local filesystem inside the mount is missing" 'mountpoint /mnt/short/memory'
run "a line for mount.fuse is not mounted" 'test -e /mnt/fuse/file; systemctl is-active gabion-barrier@mnt-fuse'
run "a local directory below a mount point can be used" 'if ls /mnt/left/old/empty || (echo text >/mnt/left/old/empty/file); then exit 1; fi'
run "the bind mount has no barrier" 'systemctl stop /mnt/bound; if touch /mnt/bound/local; then exit 1; fi'
run "a line with noauto has no barrier" 'if ls /mnt/session || touch /mnt/session/local; then exit 1; fi
touch /mnt/local/file
mount /mnt/session; until systemctl is-active /mnt/session; do sleep 0.1; done
umount /mnt/session; until ls /mnt/session; do sleep 0.5; done'
run "a filesystem that is mounted late has no barrier" 'mount -t tmpfs tmpfs /mnt/disk
until [ -d /mnt/disk/files ] && ! ls /mnt/disk/files; do sleep 0.1; done
if mkdir -p /mnt/disk/files/local; then exit 1; fi'
