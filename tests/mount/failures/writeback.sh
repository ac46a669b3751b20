#!/bin/bash
# The invariants of write-back (docs/design/write-back.md) with real nodes: on full disks, with two nodes
# down, and after a pause with changes across shards. The simulations mount_promises and mount_tools
# cover the timings.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=4
mounts_need dir_placement=spread
[ "$(id -u)" -eq 0 ] || exit 77 # needs a small filesystem

cluster init --set strict_policy=yes --set-node reserve=64M
other=$work/other
mkdir "$work/disk" "$other"
mount -t tmpfs -o size=1g,mode=755 gabion-test "$work/disk"
for id in $(node_ids); do
    mkdir "$work/disk/$id"
    sed -i "s,^data = .*,data = $work/disk/$id," "$work/cluster/node$id/storaged.conf"
done
MOUNT_OPTIONS=timeout=10s
up_and_mount
writer=$(mount_pid)
cluster mount "$other" >/dev/null
head -c 300K /dev/urandom >"$work/data"

# prepare DIR: a leased directory with the durable file "old"
prepare() {
    mkdir "$mnt/$1"
    cp "$work/data" "$mnt/$1/old"
    sync "$mnt/$1/old"
}

# check_tools DIR: each command fails, or the other mount sees its result
check_tools() {
    ! cp "$work/data" "$mnt/$1/copy" || cmp "$work/data" "$other/$1/copy" || fail "$1: cp has lost its output"
    gzip "$mnt/$1/old" || true
    cmp "$work/data" "$other/$1/old" || zcat "$other/$1/old.gz" | cmp "$work/data" || fail "$1: gzip has lost its input"
}

echo "== full disks"
prepare full
fallocate -l $(($(df --output=avail -B1 "$work/disk" | tail -1) - (30 << 20))) "$work/disk/ballast"
is_full() {
    ! mktemp -p "$other"
}
wait_until 60 is_full || fail "the disks are not full"
check_tools full
rm "$work/disk/ballast"

echo "== two nodes down"
prepare down
signal_nodes KILL 5 6
check_tools down
start_nodes 5 6
wait_healthy

echo "== a paused mount"
for dir in a b c d; do
    prepare $dir
done
python3 - "$mnt" "$writer" <<'PYTHON'
import os, signal, sys
os.chdir(sys.argv[1])
for source, target in ("a/old", "b/old"), ("c/old", "d/old"), ("b/old", "d/old"):
    os.rename(source, target)
os.kill(int(sys.argv[2]), signal.SIGSTOP)
PYTHON
for dir in a b c d; do # the first waits until the session has expired
    echo "later $dir" | dd of="$other/$dir/old" conv=fsync status=none
done
kill -CONT "$writer"
wait_until 60 sync "$mnt" || fail "the mount does not recover"
for dir in a b c d; do
    [ "$(head -c 7 "$other/$dir/old")" = "later $dir" ] || fail "a replayed rename has changed $dir/old"
done
check_metadata
