#!/bin/bash
# A cluster shrinks below a policy once no file, directory or snapshot has it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
N_NODES=5 N_SHARDS=2

policy() {
    "$build/ctl/gabion" policy "$@"
}

up_and_mount --set rewrite_after=1
gabion config set policy ec:3+2
head -c 300000 /dev/urandom | tee "$work/data" >"$mnt/file"
sync "$mnt/file"
gabion config set policy ec:2+1
expect_error "stored data or a snapshot has the policy ec:3+2" gabion node drain 5

mkdir "$mnt/empty"
policy "$mnt/empty" ec:4+1
sync "$mnt/empty"
expect_error "inode $(stat -c %i "$mnt/empty") has the policy ec:4+1" gabion node drain 5
gabion snapshot create / wide
policy "$mnt" ec:2+1 -R
sync -f "$mnt"
expect_error "a snapshot has the policy ec:4+1" gabion node drain 5
gabion snapshot delete /@wide

wait_until 100 gabion node drain 5 || fail "an unused policy blocks the drain"
remove_drained 5
expect_error "needs 5 nodes" policy "$mnt/empty" ec:4+1
remount
cmp "$work/data" "$mnt/file"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
