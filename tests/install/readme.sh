#!/bin/bash
# The commands of the README's quick start work as written, in a copy of the tree.
#
#   readme.sh BUILD-FOLDER        with programs that are already built
#   readme.sh --debian RELEASE    on a minimal Debian, which installs and builds everything and then
#                                 runs the basic mount test; needs the network
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT

fail() {
    echo "FAIL: $*" >&2
    find "$work" -xdev -path '*/build/dev-cluster/*' \( -name log -o -name mount.log \) -print0 |
        sort -z | xargs -0r tail -v -n 20 >&2
    exit 1
}

# copy_tree DIR: also writes the README's commands, except scripts/test, to DIR/commands.
copy_tree() {
    mkdir -p "$1"
    git -C "$top" ls-files -z | tar -C "$top" -c --null -T - | tar -C "$1" -x
    sed -n '/^## Quick start/,/^## /s/^    //p' "$top/README.md" | grep -v '^scripts/test' >"$1/commands"
    grep -q '^diff ' "$1/commands" || fail "the quick start of the README compares no files"
}

# No process or mount outlives these namespaces, and the README's ports are free in them.
isolated() {
    unshare --net --mount --pid --fork --kill-child --mount-proc \
        bash -euc 'ip link set lo up; "$@"' bash "$@"
}

with_build() {
    copy_tree "$work/gabion"
    mkdir "$work/gabion/build" "$work/mnt"
    ln -s "$(realpath "$1")"/{storaged,fusefs,ctl,gateway} "$work/gabion/build/"
    printf '#!/bin/sh\n' >"$work/gabion/scripts/build"
    sed -i "s,/mnt/,$work/mnt/,g" "$work/gabion/commands"
    isolated env -C "$work/gabion" bash -eux commands >"$work/said" ||
        fail "a command of the README failed"
    grep -qx 'The dashboard is at http://127.0.0.1:7600/' "$work/said" || fail "no address of the dashboard"
}

on_debian() {
    local root=$work/root
    # procps and iproute2 are part of a normal installation.
    mmdebstrap --quiet --variant=minbase --include=procps,iproute2 "$1" "$root" ||
        fail "cannot make a Debian $1"
    copy_tree "$root/srv/gabion"
    mknod -m 666 "$root/dev/fuse" c 10 229
    # The first step of scripts/quickstart, and the only one that needs the network.
    unshare --mount --pid --fork --kill-child --mount-proc="$root/proc" \
        chroot "$root" env -i PATH=/usr/sbin:/usr/bin /srv/gabion/scripts/setup build ||
        fail "scripts/setup failed on Debian $1"
    isolated bash -euc 'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; exec chroot "$0" "$@"' "$root" \
        env -i -C /srv/gabion PATH=/usr/sbin:/usr/bin bash -euxc '. ./commands; tests/mount/basic.sh build' ||
        fail "a command failed on Debian $1"
    echo "passed on Debian $(cat "$root/etc/debian_version")"
}

case ${1:?usage: readme.sh BUILD-FOLDER | --debian RELEASE} in
--debian) on_debian "$2" ;;
*) with_build "$1" ;;
esac
