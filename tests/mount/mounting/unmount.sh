#!/bin/bash
# On SIGTERM a client unmounts its own mount and no other.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

# start_client DIRECTORY: sets $client, to the parent that forwards signals.
start_client() {
    mkdir -p "$1"
    "$build/fusefs/gabion-fusefs" -f "127.0.0.1:$((port + 1)):/" "$1" -o "$own_client" 2>>"$work/cluster/mount.log" &
    client=$!
    wait_until 60 mountpoint -q "$1" || fail "not mounted: $1"
}

# terminate PID
terminate() {
    kill -TERM "$1"
    wait_until 60 has_ended "$1" || fail "the client does not end"
}

# expect_mounts DIRECTORY TYPES WHEN: what is mounted there and below
expect_mounts() {
    local found
    found=$(findmnt -rno TARGET,FSTYPE | awk -v top="$1" 'index($1, top) == 1 {print $2}' | sort | xargs)
    [ "$found" = "$2" ] || fail "$3: mounted are '$found', not '$2'"
}

start_cluster --shards 1

start_client "$work/a"
old=$client
exec 3<"$work/a"
umount -i -l "$work/a"
start_client "$work/a" 3<&-
terminate "$old"
exec 3<&-
expect_mounts "$work/a" fuse.gabion "detached and replaced by another client"
mkdir "$work/a/sub"
terminate "$client"
expect_mounts "$work/a" "" "an ordinary mount"

start_client "$work/b"
mount -t tmpfs none "$work/b"
terminate "$client"
expect_mounts "$work/b" "fuse.gabion tmpfs" "covered by another mount"
umount "$work/b"
umount -i "$work/b"

start_client "$work/c"
mount -t tmpfs none "$work/c/sub"
terminate "$client"
expect_mounts "$work/c" "fuse.gabion tmpfs" "with another mount below"
umount -i -l "$work/c"

start_client "$work/d/mnt"
mv "$work/d" "$work/e"
mkdir -p "$work/d/mnt"
mount -t tmpfs none "$work/d/mnt"
terminate "$client"
expect_mounts "$work/d" tmpfs "moved away, at the old path"
expect_mounts "$work/e" "" "moved away, at the new path"
umount "$work/d/mnt"

echo "a client that ends late leaves the next filesystem with its device number alone"
cluster mount "$work/first" syncfs=no >/dev/null
first=$(mount_pid "$work/first")
pause_processes "$first"
fusermount3 -u "$work/first"
cluster mount "$work/next" syncfs=no >/dev/null
next=$(mount_pid "$work/next")
pause_processes "$next"
kill -CONT "$first"
wait_until 1 has_ended "$first" || true
fusermount3 -u "$work/next" || fail "the new mount is busy"
kill -CONT "$next"
