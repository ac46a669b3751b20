#!/bin/bash
# The commands of docs/backup.md and docs/mirrors.md on two machines with systemd and TLS: a stored
# backup, a mirror, the loss of the first site, and the way back. A confined client and an S3 user do
# the same work at each stage, with encryption, a quota, and a locked bucket that has lifecycle rules.
#
#   drill.sh BUILD-FOLDER
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/over_usr.sh"
set -eu -o pipefail
[ -x /lib/systemd/systemd ] && findmnt -t cgroup2 >/dev/null || {
    echo "SKIP: needs systemd and control groups"
    exit 77
}
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
mount -t tmpfs -o mode=755 tmpfs "$work"
declare -A containers=([a]="" [b]="") addresses=([a]=192.0.2.1 [b]=192.0.2.2)
site=a

# at SITE: choose the machine for the functions of machine.sh
at() {
    containers[$site]=$container
    site=$1 root=$work/$1 container=${containers[$1]}
}

end_sites() {
    local rc=$?
    set +e
    at b
    [ -z "$container" ] || end_container
    at a
    (exit $rc)
    cleanup
}
trap end_sites EXIT

# run SCRIPT
run() {
    inside timeout 300 sh -euc "cd /etc/gabion; $1" >"$work/said" 2>&1 || fail "at $site: $1"
}

# manual PAGE HEADING N [SED-SCRIPT]: run the Nth block of commands of that section
manual() {
    local commands
    commands=$(manual_commands "$@")
    echo "$commands"
    run "$commands"
}

# Join the two machines with a link, which ends with either of them.
connect() {
    local name
    at a
    ip link add wan netns "$(pgrep -P "${containers[a]}")" type veth \
        peer name wan netns "$(pgrep -P "${containers[b]}")"
    for name in a b; do
        at $name
        run "ip address add ${addresses[$name]}/24 dev wan; ip link set wan up"
    done
}

create_cluster() {
    run "gabion cluster create /etc/gabion ${site}1; systemctl start gabion-storaged@1"
    wait_inside gabion status || fail "no cluster at $site"
    run "gabion identity admin/s3 s3.pem --authority authority.pem; chown gabion-s3 s3.pem
        printf '%s\n' [s3] 'cluster = ${site}1' 'identity = /etc/gabion/s3.pem' \
            'buckets = /home/buckets' 'lifecycle_day = 2s' >s3.conf"
}

# add_users [OPTION...]: of the client
add_users() {
    run "gabion client add ann ann.pem --path /home/ann --authority authority.pem $*
        gabion s3 user add app --owner 1001:1001 >app.keys"
}

# use STAGE...: the users add the last stage to their files, and must find them all
use() {
    run "systemctl start gabion-s3
        mount --mkdir -t gabion -o identity=/etc/gabion/ann.pem,nosharecache ${site}1:/home/ann /mnt/ann
        env \$(cat app.keys) setpriv --reuid=1000 --regid=1000 --clear-groups python3 /srv/drill_users.py $*
        umount /mnt/ann"
}

# await_mirror SOURCE TARGET NAME: take that snapshot, which the target's service fetches
await_mirror() {
    at "$1"
    run "gabion snapshot create /home $3"
    at "$2"
    wait_inside sh -c "gabion snapshot list | grep -w $3" || fail "the snapshot $3 does not arrive"
}

install_over_usr "$1" "$work/new"
for name in a b; do
    at $name
    make_machine
    mkdir -p "$root"/{etc/gabion,backup}
    printf '%s\n' "${addresses[a]} a1 a2" "${addresses[b]} b1 b2" >>"$root/etc/hosts"
    cp "$top/tests/install/drill_users.py" "$root/srv"
    boot
done
connect
create_cluster
at a
create_cluster
run 'gabion volume create /home; mount -t gabion -o identity=/etc/gabion/admin.pem a1:/ /mnt/gabion'
add_users --owner 1000
run 'gabion policy /mnt/gabion/home default,encrypted -R; gabion quota set /home/ann --bytes 8M'
use start

echo "a stored backup"
run 'umask 077; openssl rand -hex 32 >backup.key'
manual backup "Backing up" 1 's#\ball\b#home#g; s#DIRECTORY=/#OPTIONS="--key-file /etc/gabion/backup.key"\\n&home#'
run 'systemctl start gabion-verify@home; systemctl is-active gabion-backup@home.timer
    gabion status | grep "backup of /home .* verified .* ago"
    gabion receive --local /srv/drill --from /backup/home --key-file backup.key
    diff -r /mnt/gabion/home/ann /srv/drill/ann; umount /mnt/gabion'

echo "a second site"
manual mirrors "A second site" 1
cp -a "$work/a/etc/gabion/site-a.pem" "$work/b/etc/gabion"
at b
manual mirrors "A second site" 2
await_mirror a b first
run 'gabion mirror check >/srv/missing && exit 1; grep -w ann /srv/missing; grep -w app /srv/missing'
add_users
wait_inside gabion mirror check || fail "the second site is not ready"

echo "failover"
at a
end_container
at b
run "ip address add ${addresses[b]} dev lo"
manual mirrors Failover 1
use start failover

echo "failback"
run 'gabion client add site-a site-b.pem --authority authority.pem --mode ro; ip link delete wan || true'
cp -a "$root/etc/gabion/site-b.pem" "$work/a/etc/gabion"
cp -a "$root/etc/gabion/admin.pem" "$work/a/etc/gabion/admin-of-b.pem"
at a
boot
connect
at a
run 'systemctl start gabion-storaged@1 gabion-s3'
manual mirrors Failback 1
await_mirror b a second
at b
use start failover late
at a
manual mirrors "A planned switch" 1
use start failover late failback
await_mirror a b third
wait_inside gabion mirror check || fail "the second site is not ready again"
for name in a b; do
    at $name
    run 'gabion fsck'
    [ -z "$(has_failed)" ] || fail "failed at $name: $(has_failed)"
done
