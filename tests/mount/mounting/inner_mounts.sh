#!/bin/bash
# What is mounted inside a mount stays there when another machine renames a directory above it, and in an outage.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1
other=$work/other

# has_volume WHEN: the container sees it. Its path does not pass through the renamed directory.
has_volume() {
    [ "$(cat "/proc/$container/root$work/app/db/table")" = rows ] || fail "$1: the container has lost its volume"
}

is_mounted() {
    grep -qF " $1 " /proc/self/mountinfo
}

up_and_mount
cluster mount "$other" >/dev/null
mkdir -p "$mnt"/{one/db,archive} "$work"/{app,volume}
echo rows >"$work/volume/table"
unshare --mount sh -ec "mount --bind $mnt/one $work/app; mount --bind $work/volume $work/app/db; exec sleep infinity" &
container=$! loads=($!)
wait_until 60 test -e "/proc/$container/root$work/app/db/table" || fail "the container does not start"

echo "a program tries the old name"
mv "$other"/{one,two}
expect_error "No such file" stat "$mnt/one"
has_volume "after a rename"

echo "a path leads through the old name, after a move to another parent"
mv "$other"/{two,archive/three}
expect_error "No such file" ls "$mnt/two/db"
has_volume "after a move"

echo "a parent moves"
mv "$other"/{archive,attic}
expect_error "No such file" ls "$mnt/archive/three"
has_volume "after a rename of its parent"

echo "a listing and a lookup find another directory under the old name"
mv "$other"/attic/{three,four}
mkdir "$other/attic/three"
ls -l "$mnt/attic" >/dev/null
[ -z "$(ls "$mnt/attic/three")" ] || fail "the old name shows the old directory"
has_volume "after a replacement"

echo "a program creates the old name, which locks its parent"
mv "$other"/{attic/four,five}
wait_until 60 mkdir "$mnt/attic/four" 2>/dev/null || fail "the old name cannot be created"
has_volume "after mkdir"
kill "$container"
wait "$container" || true
loads=()

echo "a soft mount times out"
cluster umount "$other" # its log is the same
cluster umount "$mnt"
# On a busy machine, calls can also time out while the node runs.
cluster mount "$mnt" timeout=1s,retry=60s >/dev/null
wait_until 60 touch "$mnt/config"
wait_until 60 mount --bind "$work/volume" "$mnt/five/db"
wait_until 60 mount --bind "$work/volume/table" "$mnt/config"
wait_until 60 cd "$mnt/attic"
wait_until 60 ls -ld "$mnt" >/dev/null
: >"$work/cluster/mount.log"
cluster stop 1
# The mount point has its last attributes once the mount has noticed the outage.
wait_until 120 grep -qa "not connected" "$work/cluster/mount.log" || fail "the mount does not notice the outage"
grep -q rows "$mnt/config" || fail "a mounted file is not readable"
for path in five/db attic; do
    expect_error "timed out" stat "$mnt/$path"
done
is_mounted "$mnt/five/db" && is_mounted "$mnt/config" || fail "the outage has detached a mount"
[ "$(readlink /proc/self/cwd)" = "$mnt/attic" ] || fail "the working directory is $(readlink /proc/self/cwd)"
cd /
cluster start 1
wait_until 120 grep -qs rows "$mnt/five/db/table" || fail "the volume is gone after the outage"
for path in five/db config; do
    wait_until 60 umount "$mnt/$path"
done
