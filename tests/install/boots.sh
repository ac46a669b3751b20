#!/bin/bash
# A Debian 12 with the packages boots many times in a row, and mounts in one of the manual's ways. A service
# writes to the mount until the shutdown. Nothing that it wrote is lost while the cluster is up, nothing goes
# to the local disk, and no shutdown takes over 90 s.
#
#   [BOOTS=20] [STATES='up lost'] [PACKAGES=DIR] boots.sh BUILD-FOLDER LINUX fstab|unit|automount
#
# DIR has packages that scripts/package has already built. The boots take these states of the cluster in turn:
#
#   up      it runs on another machine
#   here    it runs on the same machine
#   late    it becomes reachable after the boot
#   lost    it becomes unreachable before the shutdown
#   gone    it is never reachable
#
# Needs the network, for Debian's packages.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "${1:?usage: boots.sh BUILD-FOLDER LINUX fstab|unit|automount}")
GABION_TEST_LINUX=$2 way=$3
packages=$(realpath -m "${PACKAGES:-$build/boots-packages}")
read -ra states <<<"${STATES:-up here late lost gone}"
work=${GABION_BOOTS_WORK:-$(mktemp -d /var/tmp/gabion-test.XXXXXX)}
root=$work/root
server=$work/server # the root of the other machine
local=$work/local   # the guest's disk, between its boots
tap=guest
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"

# All ways and kernels share the packages of one tree.
build_packages() {
    local changes tree
    changes=$(git -C "$top" stash create)
    tree=$(git -C "$top" rev-parse "${changes:-HEAD}^{tree}")
    (
        flock 9
        ! grep -qsx "$tree" "$packages/tree" || exit 0
        rm -rf "$packages"
        "$top/scripts/package" "$packages" && echo "$tree" >"$packages/tree"
    ) 9>"$packages.lock" >"$work/said" 2>&1 || fail "the packages do not build"
}

install_debian() {
    manual_commands packages 'Debian packages' 2 >"$work/backports"
    # shellcheck disable=SC2016 # it is the hook that expands this
    mmdebstrap --quiet --variant=minbase --include=systemd-sysv,udev,ifupdown,iproute2,procps --dpkgopt=force-unsafe-io \
        --aptopt='Acquire::Check-Valid-Until "false"' --aptopt='APT::Get::Assume-Yes "true"' \
        --customize-hook="copy-in $(echo "$packages"/gabion-{common,client,server}_*.deb) $work/backports /srv" \
        --customize-hook='chroot "$1" sh -euc ". /srv/backports; apt-get install -qq /srv/gabion-*.deb"' \
        bookworm "$root" >"$work/said" 2>&1 || fail "cannot make a Debian"
    systemd-id128 new >"$root/etc/machine-id"
    cp -a "$root" "$server"
}

# The rest needs no other network than its own, and no process or mount of it outlives it.
if [ -z "${GABION_BOOTS_WORK:-}" ]; then
    [ -n "${PACKAGES:-}" ] || build_packages
    install_debian
    GABION_BOOTS_WORK=$work unshare --mount --net --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi

trap - EXIT # the first process cleans up

# on_server SCRIPT
on_server() {
    chroot "$server" env GABION_CLUSTER=host1 GABION_IDENTITY=/etc/gabion/admin.pem timeout 120 sh -euc "$1"
}

make_cluster='gabion cluster create /etc/gabion host1; sed -i "/^.cluster.$/a shards = 1" /etc/gabion/cluster.conf; '
add_client='until gabion status; do sleep 0.5; done; gabion client add web /srv/web.pem --authority /etc/gabion/authority.pem; '

start_server() {
    ip link set lo up
    ip tuntap add $tap mode tap
    ip address add 192.0.2.1/24 dev $tap
    ip link set $tap up
    mount --rbind /dev "$server/dev"
    mount -t proc proc "$server/proc"
    printf '127.0.0.1 localhost\n192.0.2.1 host1 host2 host3\n' >"$server/etc/hosts"
    on_server "$make_cluster mkdir -p /var/lib/gabion/1 /mnt/gabion" >"$work/said" 2>&1 || fail "no cluster"
    chroot "$server" gabion-storaged --config /etc/gabion/storaged-1.conf >"$work/node.log" 2>&1 &
    on_server "$add_client mount -t gabion host1:/ /mnt/gabion -o identity=/etc/gabion/admin.pem,syncfs=no" \
        >"$work/said" 2>&1 || fail "the cluster does not start: $(tail "$work/node.log")"
}

cut_link() {
    nft "add table ip cut; add chain ip cut input { type filter hook input priority 0; }; add rule ip cut input iif $tap drop"
}

mend_link() {
    nft 'add table ip cut; delete table ip cut'
}

# The service copies each line to the local disk, once it has written it to the mount. It syncs nothing.
add_writer() {
    local needs=RequiresMountsFor=/mnt/gabion
    [ "$way" != automount ] || needs='After=remote-fs.target mnt-gabion.automount mnt-gabion.mount' # its access mounts
    printf '[Unit]\n%s\n[Service]\nExecStart=bash -eu /srv/writer\n[Install]\nWantedBy=multi-user.target\n' "$needs" \
        >"$root/etc/systemd/system/writer.service"
    cat >"$root/srv/writer" <<'WRITER'
name=$(</srv/name) is_stopping=
exec 3>"/mnt/gabion/$name.open"
trap is_stopping=1 TERM
[ -p /run/writer ] || mkfifo /run/writer
write() {
    echo "$1" >&3
    echo "$1" >>"/mnt/gabion/$name.closed"
    echo "$1" >>"/srv/$name"
}
for ((n = 1; ; n++)); do
    write "line $n"
    [ -z "$is_stopping" ] || break
    read -rt 0.3 <>/run/writer || true # sleep(1) would keep an emulated processor busy
done
write last
WRITER
    systemctl --root="$root" --quiet enable writer
}

add_mount() {
    case $way in
    fstab) grep -m1 '^    host1.* gabion .*nofail' "$top/docs/mount.md" >>"$root/etc/fstab" ;;
    unit | automount)
        cp "$root"/usr/share/doc/gabion-client/examples/mnt-gabion.*mount "$root/etc/systemd/system"
        systemctl --root="$root" --quiet enable "mnt-gabion.${way/unit/mount}"
        ;;
    *) fail "unknown way $way" ;;
    esac
    mkdir -p "$root/mnt/gabion"
}

# A first boot makes the cluster of the state `here`.
prepare_guest() {
    printf 'auto eth0\niface eth0 inet static\n    address 192.0.2.2/24\n' >"$root/etc/network/interfaces.d/eth0"
    echo '127.0.0.1 localhost host1' >"$root/etc/hosts"
    # These take a third of an emulated boot, and no mount depends on them.
    systemctl --root="$root" --quiet mask {getty,timers}.target {dev-{hugepages,mqueue},sys-kernel-{debug,tracing}}.mount \
        {modprobe@{configfs,dm_mod,drm,efi_pstore},e2scrub_reap,systemd-{udev-trigger,random-seed,update-utmp{,-runlevel}}}.service
    boot
    inside env GABION_CLUSTER=host1 GABION_IDENTITY=/etc/gabion/admin.pem \
        sh -euc "$make_cluster systemctl start gabion-storaged@1; $add_client" >"$work/said" 2>&1 || fail "no cluster in the guest"
    power_off 90
    root=$local
    mount --mkdir "$disk" "$root"
    add_mount
    add_writer
}

# choose_cluster STATE: for the next boot
choose_cluster() {
    local address=192.0.2.1 from=$server verb=disable
    [ "$1" != here ] || address=127.0.0.1 from=$root verb=enable
    printf '127.0.0.1 localhost\n%s host1 host2 host3\n' $address >"$root/etc/hosts"
    install -m 400 "$from/srv/web.pem" "$root/etc/gabion/web.pem"
    systemctl --root="$root" --quiet $verb gabion-storaged@1
    if [[ $1 == late || $1 == gone ]]; then cut_link; else mend_link; fi
}

# await WHAT CONDITION: in the guest, where each systemctl would take a second from the boot
await() {
    inside timeout 300 sh -c "until $2; do sleep 2; done" >"$work/said" 2>&1 || fail "$name: $1"
}

# Only a boot with that cluster can read what the last such boot has left in it.
check_own_cluster() {
    [ -z "$unchecked" ] || inside sh -ec "cd /mnt/gabion; cmp /srv/$unchecked $unchecked.open; cmp /srv/$unchecked $unchecked.closed" \
        >"$work/said" 2>&1 || fail "$unchecked: writes are lost"
    unchecked=
}

# run_boot STATE
run_boot() {
    choose_cluster "$1"
    echo "$name" >"$root/srv/name"
    umount "$root"
    power_on
    await "users cannot log in" '[ -L /run/systemd/units/invocation:systemd-user-sessions.service ] && [ ! -e /run/nologin ]'
    if [[ $1 == late || $1 == gone ]]; then
        await "the mount is not retried" 'journalctl --boot --unit=mnt-gabion.mount --grep=retrying'
        inside test ! -e "/srv/$name" || fail "$name: the service writes without the mount"
        [ "$1" = gone ] || mend_link
    fi
    if [ "$1" != gone ]; then
        await "the service does not write" "grep -qx 'line 5' /srv/$name"
        [ -z "$(has_failed)" ] || fail "$name: $(has_failed) has failed"
    fi
    [ "$1" != here ] || check_own_cluster
    [ "$1" != lost ] || cut_link
    power_off 90
    mount "$disk" "$root"
    [ -z "$(ls -A "$root/mnt/gabion")" ] || fail "$name: the local disk has $(ls -A "$root/mnt/gabion")"
}

# check_writes STATE
check_writes() {
    local written=$root/srv/$name saved
    case $1 in
    gone) [ ! -e "$written" ] || fail "$name: the service has written without a cluster" ;;
    here) unchecked=$name ;;&
    up | here | late) [ "$(tail -n 1 "$written")" = last ] || fail "$name: the service's last write has failed" ;;&
    up | late | lost)
        for saved in "$server/mnt/gabion/$name".{open,closed}; do
            if [ "$1" = lost ]; then # only its end may be missing
                [ ! -e "$saved" ] || cmp -n "$(stat -c %s "$saved")" <(seq -f 'line %g' 100000) "$saved" || fail "$saved is damaged"
            else
                cmp "$written" "$saved" || fail "$name: writes are lost"
            fi
        done
        ;;
    esac
}

start_server
prepare_guest
unchecked=
for ((n = 0; n < ${BOOTS:-20}; n++)); do
    state=${states[n % ${#states[@]}]} began=$SECONDS
    name=boot$((n + 1))-$state
    run_boot "$state"
    check_writes "$state"
    echo "$name: $((SECONDS - began)) s, of which the shutdown took $shutdown_seconds s"
done
name=closing-here
[ -z "$unchecked" ] || run_boot here
