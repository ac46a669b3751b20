#!/bin/bash
# Part of archive.sh: the life of a server under systemd, on emulated hard disks. Its owner uses only
# the commands of the manual and those that Gabion prints, and never loses a saved file.
#
#   archive_drill.sh ARCHIVE NUMBER-OF-DISKS [OLD-BUILD]
#
# OLD-BUILD is a build of release 0.6.0, which then creates the cluster.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/over_usr.sh"
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
# shellcheck source=tests/install/machine_disks.sh
. "$top/tests/install/machine_disks.sh"
mount -t tmpfs -o mode=755 tmpfs "$work"
n_disks=$2 old=${3:-}
mapfile -t disks < <(seq "$n_disks")

step() {
    echo "$SECONDS s: $*"
}

# run SCRIPT
run() {
    inside timeout 300 sh -euc "$1" >"$work/said" 2>&1 || fail "$1"
}

# manual PAGE HEADING N [SED-SCRIPT]
manual() {
    local commands
    commands=$(manual_commands "$@")
    run "$commands"
}

# new_machine NAME: it has the unpacked archive, the backup's disk, and in /srv/model what was saved.
new_machine() {
    local dir
    root=$work/$1
    make_machine
    mkdir -p "$root"/{disks,var/tmp,etc/systemd/system/gabion-server.service.d} "$root".{upper,scratch}
    mount -t overlay -o "lowerdir=/usr,upperdir=$root.upper,workdir=$root.scratch" overlay "$root/usr"
    mount -t tmpfs -o mode=755 tmpfs "$root/usr/local"
    for dir in backup srv/{archive,model}; do
        mount --mkdir --bind "$work/${dir#srv/}" "$root/$dir"
    done
    cp "$top/tests/install/webhook.py" "$root/srv"
    printf '[Service]\nEnvironment=GABION_NOTIFY_DELAY=2s\n' >"$root/etc/systemd/system/gabion-server.service.d/drill.conf"
    boot
}

start_server() {
    local disk
    for disk in "${disks[@]}"; do
        new_disk "$disk"
        manual service Disks 1 "s,LABEL=disk1,/disks/$disk,; s,/srv/disk1,/srv/disk$disk,"
    done
    manual service Starting 1 "s,/srv/disk1.*disk3,${disks[*]/#//srv/disk},"
}

# s3 PATH [CURL-OPTION...]
s3() {
    run "export \$(gabion s3 user show admin | grep ^AWS_)
        curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user \$AWS_ACCESS_KEY_ID:\$AWS_SECRET_ACCESS_KEY \
            --header x-amz-content-sha256:UNSIGNED-PAYLOAD ${*:2} http://127.0.0.1:9000/$1"
}

# store NAME: a large and a small file
store() {
    head -c 2M /dev/urandom >"$work/model/$1"
    echo "$1" >"$work/model/$1.txt"
    run "cd /mnt/gabion/files; cp /srv/model/$1 /srv/model/$1.txt .; sync $1 $1.txt ."
}

check_files() {
    wait_inside mountpoint /mnt/gabion || fail "nothing is mounted"
    run 'diff -r /srv/model /mnt/gabion/files'
    s3 photos/first --output /srv/photo
    cmp "$root/srv/photo" "$work/model/first" || fail "S3 returns other data"
}

await_health() {
    wait_inside gabion status || fail "the cluster is not healthy"
}

# await_message PATTERN
await_message() {
    wait_inside grep -E "$1" /srv/messages || fail "no notification has '$1': $(cat "$root/srv/messages")"
}

forget_messages() {
    : >"$root/srv/messages"
}

server_pid() {
    inside systemctl show --value --property MainPID gabion-server
}

power_cut() {
    step "a power cut during writes"
    run 'systemd-run sh -c "while :; do dd if=/dev/zero of=/mnt/gabion/busy bs=1M count=2 conv=fsync; done"'
    store before-cut
    cut_power
    boot
    check_files
    await_health
}

# A service writes its last line while the machine shuts down.
shut_down() {
    step "a shutdown"
    echo 'trap "sleep 2; echo goodbye >&3; exit" TERM; exec 3>/mnt/gabion/files/log; while :; do sleep 1; done' >"$root/srv/app"
    echo goodbye >"$work/model/log"
    run 'systemd-run --property RequiresMountsFor=/mnt/gabion bash /srv/app'
    wait_inside test -e /mnt/gabion/files/log || fail "the service does not start"
    power_off 120
}

# All disks but the last are late, or the only one.
late_disks() {
    local disk late=("${disks[@]:0:n_disks > 1 ? n_disks - 1 : 1}")
    step "a boot with late disks"
    for disk in "${late[@]}"; do
        unplug "$disk"
    done
    rm -r "$root"/var/log/journal/* # journalctl cannot tell the boots of a container apart
    power_on
    wait_inside journalctl --unit gabion-server --grep /srv/disk1 || fail "the server does not name a missing disk"
    for disk in "${late[@]}"; do
        plug "$disk"
        run "mount /srv/disk$disk"
    done
    wait_inside journalctl --unit gabion-server --grep 'Gabion is ready' || fail "the server does not become ready"
    check_files
    await_health
}

# move_to ADDRESS
move_to() {
    run "ip address flush dev lo scope global; ip address add $1/32 dev lo"
    manual service Starting 2 "s/host1/$1/"
    store "at-$1"
    check_files
    await_health
}

set_up_notifications() {
    step "notifications, and an address"
    run 'systemd-run python3 /srv/webhook.py 8000 /srv/messages'
    wait_inside curl -sS --data '' http://127.0.0.1:8000 || fail "the webhook does not start"
    manual notifications "A webhook" 1 's,https://ntfy.example.org,http://127.0.0.1:8000,'
    manual notifications "Turning it on" 1
    await_message "$n_disks of $n_disks nodes up"
    move_to 192.0.2.10
}

dead_disk() {
    step "a dead disk"
    forget_messages
    kill_disk 1
    await_message '^Gabion on .*: (degraded|at risk|unreachable)'
    [ "$n_disks" -lt 3 ] || check_files
    wait_inside umount /srv/disk1 || fail "the dead disk stays busy"
}

replace_disk() {
    local advice pid
    step "its replacement"
    pid=$(server_pid)
    await_message '^ +gabion disk replace /srv/disk1'
    advice=$(tail -n 1 "$work/said")
    forget_messages
    new_disk 1
    run "mount /srv/disk1; $advice"
    run 'gabion repair'
    await_message '^Gabion on [^:]*: healthy'
    [ "$(server_pid)" = "$pid" ] || fail "the server has restarted"
    store replaced
    check_files
}

# install_again NAME: while that file is open
install_again() {
    printf 'before\nafter\n' >"$work/model/$1"
    run "exec 3>/mnt/gabion/files/$1; echo before >&3; /srv/archive/install; echo after >&3; sync /mnt/gabion/files/$1"
    run "test /proc/$(server_pid)/exe -ef /usr/local/bin/gabion"
    await_clients /usr/local/bin/gabion-fusefs
}

start_previous_release() {
    cp "$old"/{ctl/gabion,storaged/gabion-storaged,gateway/gabion-s3,fusefs/gabion-fusefs} "$root/usr/local/bin"
    start_server
    wait_inside journalctl --unit gabion-server --grep 'Gabion is ready' || fail "the previous release does not start"
    run 'mount -t gabion 127.0.0.1:/ /mnt/gabion -o identity=/var/lib/gabion-server/current/admin.pem; mkdir /mnt/gabion/files'
    store previous
    step "an upgrade from the previous release"
    install_again open-in-previous
    run 'umount /mnt/gabion'
    await_health
}

upgrade() {
    step "an upgrade, with an open file"
    install_again open
    check_files
    await_health
}

# gabion-notify.service, which is meant for larger clusters, sends a second message.
back_up() {
    step "a backup, and one without its disk"
    manual backup "Backing up" 1
    run 'echo GABION_NOTIFY_DELAY=2s >/etc/gabion/notify.env; systemctl enable --now gabion-notify'
    run 'umount /backup; ! systemctl start gabion-backup@all'
    for unit in gabion-server gabion-notify; do
        wait_inside journalctl --unit $unit --grep 'Gabion on .*backup of / .* has failed' || fail "$unit does not report it"
    done
    await_message '^Gabion on .*backup of / .* has failed'
    run 'systemctl stop gabion-notify; gabion fsck'
}

restore() {
    step "a new machine"
    end_container
    new_machine second
    run /srv/archive/install
    start_server
    manual backup "Restoring on a new machine" 1
    manual service Mounting 1
    check_files
    run 'gabion fsck'
}

mkdir "$work"/{archive,backup,model}
tar -xf "$1" -C "$work/archive" --strip-components=1
step "installation"
new_machine first
run /srv/archive/install
if [ -n "$old" ]; then
    start_previous_release
else
    start_server
fi
manual service Mounting 1
run 'mkdir -p /mnt/gabion/files'
store first
s3 photos -X PUT
s3 photos/first -T /srv/model/first

power_cut
shut_down
late_disks
set_up_notifications
if [ "$n_disks" -gt 1 ]; then
    dead_disk
    replace_disk
fi
step "a new address"
move_to 192.0.2.20
upgrade
back_up
[ "$n_disks" -gt 1 ] || dead_disk # only the backup replaces it
restore

step "removal"
run 'umount /mnt/gabion; /usr/local/lib/gabion/install --uninstall; ! pgrep -x "gabion|gabion-storaged|gabion-s3"'
step "passed"
