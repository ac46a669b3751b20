#!/bin/bash
# The packages on a bare Debian 12 that boots: the commands of docs/install.md install them
# and lead to a cluster of six nodes and a mount, and both survive a shutdown. Then
# clusters that run from the packages of earlier releases are upgraded.
#
#   packages.sh BUILD-FOLDER [DIR]    DIR has packages that scripts/package has already built.
#                                     Those of the last run are in BUILD-FOLDER/packages.
#
# EARLIER_PACKAGES limits the releases to upgrade from.
# Needs the network, for Debian's packages.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "${1:?usage: packages.sh BUILD-FOLDER [DIR]}")
packages=$(realpath "${2:-$build/packages}")
read -ra releases <<<"${EARLIER_PACKAGES:-0.6.0}"
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"

# commands PREFIX: the code block of the manual, from the first line that starts with PREFIX.
commands() {
    awk -v first="    $1" 'index($0, first) == 1 { on = 1 } on && !/^    / { exit } on' "$top"/docs/{install,packages,clients}.md | sed 's/  *#.*//'
}

# on_own_address ID: a filter for the commands that start a node. The six nodes share one machine
# and one port here, and a node whose name resolves to loopback listens on all interfaces.
on_own_address() {
    sed "/systemctl enable/i sed -i '/^.node.\$/a listen = 127.0.0.$1:7700' /etc/gabion/storaged-$1.conf"
}

purge() {
    inside env DEBIAN_FRONTEND=noninteractive apt-get purge -qq "$1" >"$work/said" 2>&1 || fail "purging $1"
}

# package_earlier RELEASE: into $work/RELEASE, by its own rules, but from the build that all tests of upgrades share
package_earlier() {
    local source=$work/$1/source GABION_PREVIOUS_BUILD=
    # shellcheck source=tests/mount/previous.bash
    . "$top/tests/mount/previous.bash" "$1"
    [ "$old" != "$build" ] || fail "this test needs the history of the repository"
    mkdir -p "$source"
    cp -r "$old/../packaging/debian" "$source"
    sed -i 's,dh_auto_configure --,meson configure "$(OLD)" --prefix=/usr,' "$source/debian/rules"
    printf '%s\n' override_dh_auto_build: \
        'override_dh_auto_install: ; meson install -C "$(OLD)" --destdir "$(CURDIR)/debian/tmp"' >>"$source/debian/rules"
    flock "${old%/build}.lock" env -C "$source" OLD="$old" DEB_BUILD_OPTIONS='noopt nostrip' DPKG_DEB_COMPRESSOR_LEVEL=1 \
        debian/rules binary >"$work/said" 2>&1 || fail "the packages of $1 do not build"
}

if [ $# -lt 2 ]; then
    echo "building"
    rm -rf "$packages"
    "$top/scripts/package" "$work/packages" >"$work/said" 2>&1 || fail "the packages do not build"
    mv "$work/packages" "$packages"
fi
lintian --fail-on error,warning "$packages"/*.changes >"$work/said" 2>&1 || fail "lintian complains"

hooks=()
for release in "${releases[@]}"; do
    echo "building $release"
    package_earlier "$release"
    hooks+=("mkdir \"\$1/srv/$release\""
        "copy-in $(echo "$work/$release"/gabion-{common,client,server}_*.deb) /srv/$release"
        "chroot \"\$1\" sh -c 'apt-get install -qq --download-only --install-recommends /srv/$release/*.deb'")
done

echo "a bare Debian"
# The packages' dependencies are downloaded now, because the container has no network.
commands "echo 'deb " >"$work/backports"
mmdebstrap --quiet --variant=minbase --include=systemd-sysv,iproute2,procps --skip=cleanup/apt --dpkgopt=force-unsafe-io \
    --aptopt='Acquire::Check-Valid-Until "false"' --aptopt='APT::Get::Assume-Yes "true"' \
    --customize-hook="copy-in $(echo "$packages"/gabion-{common,client,server,s3}_*.deb) /srv" \
    --customize-hook="copy-in $work/backports /srv" --customize-hook='chroot "$1" sh -eu /srv/backports' \
    --customize-hook='chroot "$1" sh -c "apt-get install -qq --download-only --install-recommends /srv/gabion-*.deb"' \
    "${hooks[@]/#/--customize-hook=}" bookworm "$root" >"$work/said" 2>&1 || {
    grep -qE "Could not (resolve|connect)|Temporary failure" "$work/said" || fail "cannot make a Debian"
    echo "SKIP: Debian's packages cannot be reached"
    exit 77
}
for id in 1 2 3 4 5 6; do echo "127.0.0.$id host$id"; done >>"$root/etc/hosts"
cp -a "$root" "$work/bare"

echo "the commands of docs/install.md"
boot
commands "apt install ./gabion-common_*.deb ./gabion-server" | on_own_address 1 >"$root/srv/create"
inside sh -euc 'cd /srv; . ./create' >"$work/said" 2>&1 || fail "making a cluster"
mapfile -t tokens < <(sed -n 's/.*gabion node join \([^ ]*\) .*/\1/p' "$work/said")
for id in 2 3 4 5 6; do
    commands "gabion node join" | sed "s/TOKEN/${tokens[id - 2]}/; s/storaged@2/storaged@$id/" |
        on_own_address "$id" >"$root/srv/node"
    inside sh -euc 'cd /srv; . ./node' >"$work/said" 2>&1 || fail "node $id"
done
wait_inside gabion status --cluster host1 --identity /etc/gabion/admin.pem || fail "the cluster does not form"
{
    commands "export GABION_IDENTITY"
    commands "apt install ./gabion-common_*.deb ./gabion-client"
} >"$root/srv/client"
inside sh -euc 'cd /srv; . ./client' >"$work/said" 2>&1 || fail "mounting"
[[ $(inside findmnt -no FSTYPE /mnt/gabion) == fuse*.gabion ]] || fail "nothing is mounted"
inside journalctl -t gabion-fusefs -o cat | grep '^mounted source=host1' >/dev/null ||
    fail "the mount does not log"
# On a node, root would use the identity in /etc/gabion.
! inside env GABION_CONFIG_DIR=/srv gabion status --cluster host1 >"$work/said" 2>&1 ||
    fail "whoever has no identity is let in"

{
    commands "export GABION_IDENTITY" | head -n 1
    commands "gabion client add ann"
    echo 'mkdir /mnt/ann && mount -t gabion host1,host2:/home/ann /mnt/ann -o identity=/srv/ann.pem,nosharecache'
    echo 'setpriv --reuid=1000 --regid=1000 --clear-groups touch /mnt/ann/file && umount /mnt/ann'
} >"$root/srv/ann"
inside sh -euc 'cd /srv; . ./ann; test -e /mnt/gabion/home/ann/file' >"$work/said" 2>&1 ||
    fail "a client with its own directory"

echo "the S3 gateway"
{
    commands "export GABION_IDENTITY" | head -n 1
    commands "gabion identity admin/s3"
    commands "apt install ./gabion-common_*.deb ./gabion-s3"
} >"$root/srv/s3"
inside sh -euc 'cd /srv; . ./s3' >"$work/said" 2>&1 || fail "starting a gateway"
end=$((SECONDS + 60))
until inside bash -c 'exec 3<>/dev/tcp/127.0.0.1/9000 && printf "GET /-/health HTTP/1.0\r\n\r\n" >&3 &&
    grep -qx ok <&3' >"$work/said" 2>&1; do
    [ $SECONDS -lt $end ] || fail "the gateway is not healthy"
    sleep 0.5
done

echo "units and pages"
inside sh -c 'systemd-analyze verify --man=no gabion-storaged@1.service /usr/share/doc/gabion-client/examples/mnt-gabion.*mount' \
    >"$work/said" 2>&1 || fail "systemd-analyze verify complains"
inside systemd-analyze security --no-pager --threshold=15 gabion-storaged@1.service >"$work/said" || fail "the unit may do too much"
tail -n 1 "$work/said"
for page in "$root"/usr/share/man/man?/*gabion*; do # mandoc unpacks only the first of several
    mandoc -T lint -W warning "$page" >"$work/said" || fail "mandoc complains"
done

echo "shutdown and boot"
inside cp -r /usr/share/doc /mnt/gabion/
power_off 120
boot
inside timeout 120 systemctl start mnt-gabion.mount || fail "no mount after the boot"
[ -z "$(inside systemctl --failed --no-legend)" ] || fail "after the boot: $(inside systemctl --failed)"
inside diff -r --no-dereference /usr/share/doc /mnt/gabion/doc >"$work/said" || fail "what was copied before the shutdown is not there"

echo "an upgrade while the mount is in use"
inside sh -euc 'cd /mnt/gabion
    exec 7>open
    flock 7
    echo before >&7
    old=$(pgrep -x gabion-fusefs)
    apt-get install --reinstall -qq /srv/gabion-client_*.deb /srv/gabion-server_*.deb
    timeout 60 tail -s 0.1 --pid=$old -f /dev/null
    new=$(pgrep -x gabion-fusefs)
    test /proc/$new/exe -ef /usr/bin/gabion-fusefs
    grep mnt-gabion.mount /proc/$new/cgroup
    flock -n -E 0 open false
    echo after >&7
    sync open' >"$work/said" 2>&1 || fail "upgrading the client and the nodes"
inside systemctl is-active --quiet gabion-storaged@{1..6} || fail "nodes do not run after an upgrade"
inside kill -9 "$(inside pgrep -x gabion-fusefs)"
wait_inside journalctl --unit=mnt-gabion.mount --grep='serving again after a crash' || fail "an upgraded client is not restarted"
inside sh -euc 'echo last >>/mnt/gabion/open; systemctl stop mnt-gabion.mount' >"$work/said" 2>&1 || fail "stopping the mount"
wait_inside sh -c '! pgrep "gabion-(fusefs|respawn|guard)"' || fail "a process of the mount is left"
inside systemctl start mnt-gabion.mount
[ "$(inside xargs -a /mnt/gabion/open)" = "before after last" ] || fail "the upgraded mount has lost data"

echo "removal"
inside umount /mnt/gabion
[ -d "$root/var/lib/gabion/sessions" ] || fail "the mount has left no mark"
purge gabion-s3
! inside systemctl is-active --quiet gabion-s3 || fail "the gateway runs without its package"
purge gabion-client
[ ! -e "$root/var/lib/gabion/sessions" ] || fail "something is left of the client"
purge gabion-server
[ -z "$(inside systemctl --no-legend --state=active list-units 'gabion-storaged@*')" ] || fail "nodes run without their package"
[ -e "$root/var/lib/gabion/1/superblock" ] || fail "data went unasked"
inside sh -euc 'apt-get install -qq /srv/gabion-server_*.deb
    mount --bind /var/lib/gabion/1 /var/lib/gabion/1 # as a disk of its own
    echo gabion-server gabion-server/delete-data boolean true | debconf-set-selections' >"$work/said" 2>&1 || fail "installing again"
purge gabion-server
[ -z "$(ls -A "$root/var/lib/gabion/1")" ] && [ ! -e "$root/var/lib/gabion/2" ] || fail "data is left"
power_off 120

echo "gabion server as a service"
rm -rf --one-file-system "$root"
cp -a "$work/bare" "$root"
boot
inside sh -euc 'apt-get install -qq /srv/gabion-*.deb
    test "$(systemctl is-enabled gabion-server)" = disabled
    echo DISKS=/srv/disk >/etc/gabion/server.env
    systemctl start gabion-server
    apt-get install --reinstall -qq /srv/gabion-*.deb
    test /proc/$(systemctl show -P MainPID gabion-server)/exe -ef /usr/bin/gabion' >"$work/said" 2>&1 ||
    fail "an upgrade does not restart the server"
purge gabion-server
! inside pgrep gabion || fail "the server runs without its package"
power_off 120

install_new='apt-get install --reinstall -qq /srv/gabion-common_*.deb /srv/gabion-server_*.deb /srv/gabion-client_*.deb'

await_level() {
    wait_inside journalctl --unit=gabion-storaged@1 --grep="feature level raised level=$newest_level" ||
        fail "the node of $release has not reached feature level $newest_level"
}

# On each of two mounts, a program holds a lock and writes all the time. systemd has made the second mount.
upgrade_mounts_in_use() {
    local name
    cat >"$root/srv/writer" <<'WRITER'
exec 7>"/mnt/$1/$1.log" 8>"/srv/$1.log"
flock 7
until [ -e /srv/stop ]; do
    line=$(date +%s%N)
    echo "$line" >&7
    echo "$line" >&8
    sleep 0.05
done
sync "/mnt/$1/$1.log"
touch "/srv/$1.done"
WRITER
    echo 'host1:/ /mnt/second gabion identity=/etc/gabion/admin.pem,_netdev,nofail,respawn,retry=infinity 0 0' >>"$root/etc/fstab"
    inside sh -euc 'systemctl daemon-reload; systemctl start /mnt/second' >"$work/said" 2>&1 || fail "a second mount"
    for name in gabion second; do
        inside systemd-run --quiet --working-directory=/mnt/$name sh -eu /srv/writer $name
        wait_inside test -s /srv/$name.log || fail "the writer on /mnt/$name does not start"
    done
    inside sh -euc "$install_new" >"$work/said" 2>&1 || fail "upgrading under mounts of $release"
    await_clients /usr/bin/gabion-fusefs
    await_level
    inside sh -euxc 'flock -n -E 0 /mnt/gabion/second.log false
        flock -n -E 0 /mnt/second/gabion.log false
        cp -r /srv/earlier /mnt/gabion/after
        touch /srv/stop' >"$work/said" 2>&1 || fail "using the upgraded mounts"
    wait_inside ls /srv/{gabion,second}.done || fail "a writer has met an error"
    inside cmp /srv/second.log /mnt/gabion/second.log && inside cmp /srv/gabion.log /mnt/second/gabion.log ||
        fail "an upgraded mount has lost data"
    for name in gabion second; do
        wait_inside umount /mnt/$name || fail "/mnt/$name stays busy"
    done
}

for release in "${releases[@]}"; do
    echo "an upgrade from $release"
    rm -rf --one-file-system "$root"
    cp -a "$work/bare" "$root"
    mv "$root/srv/$release" "$root/srv/earlier"
    boot
    inside sh -euc 'apt-get install -qq /srv/earlier/*.deb
        gabion cluster create /etc/gabion host1
        systemctl enable --now gabion-storaged@1
        mkdir -p /mnt/gabion
        timeout 60 sh -c "until mount -t gabion host1:/ /mnt/gabion -o identity=/etc/gabion/admin.pem; do sleep 0.5; done"
        cp -r /srv/earlier /mnt/gabion/before
        sync /mnt/gabion/before/*' >"$work/said" 2>&1 || fail "a cluster of $release"
    upgrade_mounts_in_use
    inside sh -euc 'timeout 60 sh -c "until gabion snapshot create / upgraded; do sleep 0.5; done"
        mount -t gabion host1:/ /mnt/gabion -o identity=/etc/gabion/admin.pem
        diff -r /srv/earlier /mnt/gabion/before
        diff -r /srv/earlier /mnt/gabion/after
        gabion fsck
        umount /mnt/gabion' >"$work/said" 2>&1 || fail "the upgraded cluster"
    power_off 120
done
