# Sourced by the scripts that build and run this tree on a minimal Debian. Needs $top.
#
# shellcheck shell=bash disable=SC2154

# make_debian RELEASE ROOT [BUILD-FOLDER]: the tests of that build share one download for a day.
make_debian() {
    # procps and iproute2 are part of a normal installation.
    local bootstrap=(mmdebstrap --quiet --variant=minbase '--include=procps,iproute2' --dpkgopt=force-unsafe-io "$1")
    local shared=${3:-}/debian-$1
    if [ $# -lt 3 ]; then
        "${bootstrap[@]}" "$2"
    else
        (
            flock 9
            if [ -z "$(find "$shared.tar" -mtime 0 2>/dev/null)" ]; then
                "${bootstrap[@]}" "$shared.new.tar" && mv "$shared.new.tar" "$shared.tar" || exit
            fi
            mkdir "$2" && tar -xf "$shared.tar" --numeric-owner -C "$2"
        ) 9>"$shared.lock"
    fi || return
    printf '#!/bin/sh\nexit 101\n' >"$2/usr/sbin/policy-rc.d" # packages start no servers
    chmod +x "$2/usr/sbin/policy-rc.d"
}

# copy_tree DIR: make DIR a clone with the files of $top, committed or not. Files that an earlier copy
# has already keep their times, so its build stays valid.
copy_tree() {
    local git=(git --git-dir="$1/.git") tree
    git init --quiet "$1"
    "${git[@]}" fetch --quiet --update-shallow "$top" HEAD
    "${git[@]}" update-ref HEAD FETCH_HEAD
    tree=$(
        export GIT_INDEX_FILE=$1/.git/source-index
        "${git[@]}" read-tree HEAD && "${git[@]}" -C "$top" --work-tree=. add --all && "${git[@]}" write-tree
    )
    git -C "$1" read-tree --reset -u "$tree"
}

# in_debian ROOT [NAME=VALUE...] COMMAND...: in its /srv/gabion. No process or mount outlives the command.
in_debian() {
    # Not chroot, which forbids user namespaces, and which a process leaves by entering a mount namespace.
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    unshare --mount --pid --fork --kill-child bash -euc '
        mount --bind "$0" "$0"
        cd "$0"
        mount -t proc proc proc
        mount --rbind /sys sys
        mount --rbind /dev dev
        pivot_root . mnt
        umount -l /mnt
        env -i -C /srv/gabion PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 "$@" || exit' "$@"
}

# Runs the command that follows it with a network that is only loopback, so all ports are free
# shellcheck disable=SC2034
offline=(unshare --net bash -euc 'ip link set lo up; exec "$@"' bash)
