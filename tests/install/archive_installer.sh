#!/bin/bash
# Part of archive.sh: on a minimal Debian 12 that boots, the installer installs, upgrades a running
# node and its mount, and uninstalls. A run that fails changes no installed file.
#
#   archive_installer.sh ARCHIVE
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=$work/root
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"

# succeeds SCRIPT
succeeds() {
    inside sh -euc "$1" >"$work/said" 2>&1 || fail "$1"
}

# With their inodes, except for the installer's record, which it rewrites before all else.
list_files() {
    inside find /usr/local /sbin/ -name installed -print -o ! -type d -printf '%p %i\n' | sort
}

# refuses SCRIPT MESSAGE
refuses() {
    local before
    before=$(list_files)
    ! inside sh -c "$1" >"$work/said" 2>&1 && grep -q "$2" "$work/said" || fail "$1 does not fail with '$2'"
    diff - <(list_files) <<<"$before" || fail "$1 has failed, but changed files"
}

# An earlier release: it has other libraries, and a file that the new one lacks.
make_old_release() (
    cp -a "$root/srv/new" "$root/srv/old"
    cd "$root/srv/old"
    mv lib/gabion/*/ lib/gabion/old
    patchelf --force-rpath --set-rpath "\$ORIGIN/../lib/gabion/old" bin/*
    sed -i 's,^lib/gabion/.*/,lib/gabion/old/,' FILES
    echo share/gabion/obsolete | tee -a share/gabion/obsolete >>FILES
    xargs sha256sum <FILES >SHA256SUMS
)

mmdebstrap --quiet --variant=minbase --include=systemd-sysv --dpkgopt=force-unsafe-io bookworm "$root"
echo '127.0.0.1 host1' >>"$root/etc/hosts"
mkdir "$root/srv/new"
(umask 077 && tar -xf "$1" -C "$root/srv/new" --strip-components=1 --no-same-permissions)
make_old_release
boot
inside mount -t tmpfs -o mode=755,size=200m tmpfs /usr/local
list_files >"$work/bare"

echo "installation"
refuses '/srv/new/install --uninstall' 'no archive of Gabion is installed'
refuses '/srv/new/install --upgrade' 'install --uninstall'
touch "$root/usr/bin/gabion"
refuses /srv/new/install "remove Gabion's packages"
rm "$root/usr/bin/gabion"
succeeds 'umask 077; /srv/old/install; test -s /usr/local/share/man/man8/gabion-fusefs.8'
succeeds 'gabion cluster create /etc/gabion host1
    systemctl enable --now gabion-storaged@1
    mkdir /mnt/gabion
    mount -t gabion host1:/ /mnt/gabion -o identity=/etc/gabion/admin.pem,retry=120s
    cp -r /srv/new/bin /mnt/gabion/'

echo "upgrades that fail"
refuses 'flock /run/gabion-install.lock /srv/new/install' 'another installer'
refuses 'unshare --mount sh -c "mount --bind -o noexec /srv/new /srv/new; sh /srv/new/install"' noexec
refuses 'cp -a /srv/new /srv/cut; truncate -s 1000 /srv/cut/bin/gabion-s3; /srv/cut/install' damaged
succeeds '! cat /dev/zero >/usr/local/filler; truncate -s -20M /usr/local/filler'
refuses /srv/new/install 'No space left'
inside rm /usr/local/filler

echo "upgrade"
succeeds '/srv/new/install --no-restart
    test ! -e /usr/local/share/gabion/obsolete
    grep -q "/lib/gabion/old/libraft.so.0$" /proc/$(systemctl show -P MainPID gabion-storaged@1)/maps'
succeeds 'exec 3>/mnt/gabion/open
    echo before >&3
    /srv/new/install
    echo after >&3
    exec 3>&-
    test "$(xargs </mnt/gabion/open)" = "before after"
    diff -r /srv/new/bin /mnt/gabion/bin'
wait_inside sh -c '! grep -ls /lib/gabion/old/ /proc/[0-9]*/maps | grep .' || fail "the old release still runs"
succeeds '/srv/new/install --no-restart; test ! -e /usr/local/lib/gabion/old'

echo "removal"
refuses '/usr/local/lib/gabion/install --uninstall' 'unmount them first'
succeeds 'umount /mnt/gabion; /usr/local/lib/gabion/install --uninstall'
list_files | diff "$work/bare" - || fail "files are left"
! inside systemctl is-active --quiet gabion-storaged@1 || fail "the node still runs"
succeeds '/srv/new/install
    test "$(systemctl is-enabled gabion-storaged@1)" = disabled
    systemctl start gabion-storaged@1
    mount -t gabion host1:/ /mnt/gabion -o identity=/etc/gabion/admin.pem,retry=120s
    diff -r /srv/new/bin /mnt/gabion/bin
    umount /mnt/gabion'
power_off 120
