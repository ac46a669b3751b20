#!/bin/bash
# A client machine that is composed at random boots, restarts and reloads its mount, and shuts down.
# Every boot reaches its target, no program sees an empty directory, nothing reaches the local disk,
# and no accepted write is lost.
#
#   [SEED=1] [GABION_TEST_LINUX=6.1] machines.sh BUILD-FOLDER
[ -n "${GABION_TEST_NETWORK:-}" ] || ! unshare --net true 2>/dev/null || GABION_TEST_NETWORK=1 exec unshare --net "$0" "$@"
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/over_usr.sh"
set -eu -o pipefail
[ -x /lib/systemd/systemd ] && findmnt -t cgroup2 >/dev/null || {
    echo "SKIP: needs systemd and control groups"
    exit 77
}
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "$1")
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
units=$root/etc/systemd/system
tap=client
# The first boot only prepares the machine, which a container does much faster than a guest.
linux=${GABION_TEST_LINUX:-} GABION_TEST_LINUX=
form='' where='' directory='' network='' server='' order='' hardening='' options=''
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
trap finish EXIT
mount -t tmpfs -o mode=755 tmpfs "$work"
RANDOM=$(cksum <<<"${SEED:=1}" | cut -d' ' -f1)

cluster() {
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" "$@" >/dev/null 2>&1
}

finish() {
    local status=$?
    set +e
    cluster down
    (exit $status)
    cleanup
}

# pick VARIABLE VALUE...
pick() {
    local values=("${@:2}")
    printf -v "$1" %s "${values[RANDOM % ${#values[@]}]}"
}

# unit NAME WANTED-BY LINE...
unit() {
    printf '%s\n' "${@:3}" >"$units/$1"
    mkdir -p "$units/$2.wants"
    ln -s "../$1" "$units/$2.wants"
}

# run WHAT SCRIPT: with the mount point as $0
run() {
    inside timeout "$patience" sh -euc "$2" "$where" >"$work/said" 2>&1 || fail "$1"
}

compose() {
    local option
    pick form fstab fstab unit
    pick where /mnt/gabion /mnt/gabion /home '/mnt/a b-c'
    pick directory '' sub
    pick network 0 0 4
    pick server up up up late late inside gone
    pick order "RequiresMountsFor=\"$where\"" After=remote-fs.target
    pick hardening Nice=1 PrivateTmp=yes PrivateMounts=yes ProtectSystem=full "BindPaths=\"$where\":/run/data" \
        "ProtectSystem=strict"$'\n'"ReadWritePaths=/srv \"$where\"" "ProtectSystem=strict"$'\n'"ReadWritePaths=/srv \"$where/site\""
    options=defaults
    for option in _netdev _netdev nofail nofail bg hard noatime nosuid nodev noexec nosymfollow lazytime nouser x-systemd.automount \
        x-systemd.mount-timeout=30 x-systemd.after=link.service x-systemd.requires=link.service x-systemd.rw-only; do
        [ $((RANDOM % 5)) -ne 0 ] || options+=,$option
    done
    echo "seed $SEED: $form $where $options, from /$directory; the network takes $network s; the server is $server;" \
        "$order, ${hardening//$'\n'/ }"
}

# configure OPTIONS
configure() {
    local name
    name=$(systemd-escape --path "$where")
    if [ "$form" = fstab ]; then
        text="host1${port:+:$port}:/$directory ${where// /\\040} gabion $1 0 0" file=/etc/fstab
    else
        text=$(printf '%s\n' '[Mount]' "What=host1${port:+:$port}:/$directory" "Where=$where" Type=gabion "Options=$1" \
            '[Install]' WantedBy=remote-fs.target) file=/etc/systemd/system/$name.mount
    fi
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    inside sh -ec 'printf "%s\n" "$0" >"$1"; [ "$1" = /etc/fstab ] || systemctl --quiet enable "$1"' "$text" "$file"
}

switch_on() {
    power_on
    if [ -z "$GABION_TEST_LINUX" ]; then
        ! ip link delete $tap 2>/dev/null || true
        ip link add $tap type veth peer eth0 netns "$(pgrep -P "$container")"
        ip link set $tap master bridge up
    fi
}

await_target() {
    wait_inside systemctl is-active multi-user.target || fail "the boot has not ended: $(inside systemctl list-jobs)"
    ! inside systemctl is-active emergency.target >/dev/null || fail "the boot is in emergency mode"
    ! inside journalctl --boot --quiet --grep='ordering cycle' || fail "systemd has dropped a job"
    # A container's journal lacks the first messages.
    [ "$(inside systemctl is-active {local-fs,sysinit,basic,network}.target | sort -u)" = active ] || fail "the boot has left out a target"
}

compose
install_over_usr "$build" "$work/new"
make_machine
mkdir -p "$units" "$root/etc/gabion" "$root$where" "$root/root"
echo "127.0.0.1 localhost" >"$root/etc/hosts"
ip link set lo up
ip link add bridge up type bridge
ip address add 192.0.2.1/24 dev bridge
unit link.service multi-user.target '[Unit]' Wants=network.target 'Before=network.target network-online.target' \
    '[Service]' Type=oneshot RemainAfterExit=yes ProtectSystem=strict ProtectHome=yes "ExecStart=sleep $network" \
    "ExecStart=sh -c 'until ip address add 192.0.2.2/24 dev eth0; do sleep 0.1; done; ip link set eth0 up'" \
    'ExecStop=ip link set eth0 down'
unit watcher.service sysinit.target '[Unit]' ConditionPathExists=/srv/watch DefaultDependencies=no After=local-fs.target \
    '[Service]' "ExecStart=python3 -S /srv/watcher.py \"$where\" /srv/log"
unit app.service multi-user.target '[Unit]' ConditionPathExists=/srv/watch "$order" StartLimitIntervalSec=0 '[Service]' "$hardening" \
    "ExecStart=bash /srv/app \"$where/site\""
unit first.service multi-user.target '[Unit]' ConditionPathExists=/srv/watch "$order" '[Service]' Type=oneshot \
    "ExecStart=sh -c 'findmnt -no FSTYPE \"$where\" | tail -n 1 >/srv/first'"
unit last.service multi-user.target '[Unit]' 'After=remote-fs.target app.service' '[Service]' RemainAfterExit=yes ExecStart=true \
    'ExecStop=touch /run/stopping'
cp "$top/tests/install/watcher.py" "$root/srv"
cat >"$root/srv/app" <<'END'
trap 'sleep 1; name=saved-$SRANDOM; echo -n "site/$name" >"$1/$name" && echo "site/$name" >>/srv/log || touch /srv/unsaved; exit' TERM
echo $$ >/srv/ready
while :; do sleep 1000 & wait; done
END

if [ "$server" = inside ]; then
    echo "192.0.2.2 host1" >>"$root/etc/hosts"
else
    echo "192.0.2.1 host1" >>"$root/etc/hosts"
    cluster init --nodes 1 --shards 1 --tls || fail "no cluster"
    sed -i 's/127.0.0.1/192.0.2.1/' "$work/cluster/cluster.conf"
    cluster up || fail "the cluster does not start"
    port=$(grep -om1 '192.0.2.1:[0-9]*' "$work/cluster/cluster.conf" | cut -d: -f2)
    cp "$work/cluster/identities/admin.pem" "$root/etc/gabion/client.pem"
fi

echo "the first boot, without the mount"
switch_on
await_target
[ "$server" != inside ] || run "making a cluster" 'gabion cluster create /etc/gabion host1
sed -i "/^.cluster.$/a shards = 1" /etc/gabion/cluster.conf
ln -s admin.pem /etc/gabion/client.pem
systemctl --quiet enable --now gabion-storaged@1'
run "making the files" "mkdir /run/all; mount -t gabion host1${port:+:$port}:/ /run/all -o retry=2
mkdir -p /run/all/$directory/site; touch /run/all/$directory/marker; umount /run/all; touch /srv/watch /srv/log"
configure "$options"
power_off 85
if [ -n "$linux" ]; then
    GABION_TEST_LINUX=$linux tap=guest
    # shellcheck source=tests/install/machine_guest.sh
    . "$top/tests/install/machine_guest.sh"
    ip tuntap add $tap mode tap
    ip link set $tap master bridge up
fi

echo "the boot with the mount"
[[ $server != @(late|gone) ]] || cluster stop 1
switch_on
if [ "$server" = late ]; then
    wait_inside systemctl is-active link.service || fail "the network does not start"
    sleep $((RANDOM % 8))
    cluster start 1
fi
patience=$((patience + 30)) await_target
if [ "$server" != gone ]; then
    wait_inside test -e "$where/marker" || fail "the mount does not connect"
    if [[ $options != *@(mount-timeout|automount)* && $order$options != After*@(nofail|bg)* ]]; then
        run "a service has started before the connection" 'grep -x fuse.gabion /srv/first'
    fi
    wait_inside grep -q ^file- /srv/log || fail "the watcher does not reach the mount"
    # The watcher makes the mount busy now and then, and the unit then stays active.
    restart='until systemctl restart "$0"; do systemctl is-active "$0"; sleep 0.1; done; test -e "$0/marker"'
    run "starting the service" 'systemctl start app'
    for action in 1 2 3; do
        pick action restart reload
        echo "$action"
        if [ "$action" = restart ]; then
            run "a restart" "$restart"
        else
            size=$((RANDOM % 64 + 64))
            configure "$options,cache_size=${size}M"
            run "a reload" 'systemctl daemon-reload; systemctl reload "$0"'
            inside getfattr -n system.gabion.options --only-values "$where" 2>/dev/null | grep -qx "cache_size=$((size << 20))" ||
                fail "the reload has not changed the option"
        fi
    done
    run "restarting the service" 'systemctl restart app; pid=$(systemctl show --value --property=MainPID app)
until grep -qsx "$pid" /srv/ready; do systemctl is-active app; sleep 0.1; done; rm -f /srv/unsaved'
fi
run "ending the watch" 'rm /srv/watch'
power_off 100

echo "the last boot"
[ "$server" != gone ] || cluster start 1
switch_on
await_target
wait_inside test -e "$where/marker" || fail "the last boot has no mount"
run "a program has got a wrong result" '! grep ^wrong /srv/log | sort | uniq -c | grep .'
run "a file has reached the local disk" 'mkdir /run/bare; mount --bind / /run/bare; ls -A "/run/bare$0" >/run/local; ! grep . /run/local'
run "an accepted write is lost" 'cd "$0"; for name in $(cat /srv/log); do [ "$(cat $name)" = $name ]; done'
[ "$server" = gone ] || run "the mount has ended before a service" 'grep ^site/ /srv/log; test ! -e /srv/unsaved'
echo "$(inside wc -l /srv/log | cut -d' ' -f1) files were accepted, and none is lost"
