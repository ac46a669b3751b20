#!/bin/bash
# A cluster shrinks below a policy once no file, directory or snapshot has it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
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

echo "an emptied node that dies takes no redundancy from a later move"
wait_until 240 is_empty 5 || fail "node 5 is not drained"
cluster kill 5
wait_until 60 gabion node dead 5 2>/dev/null || fail "node 5 cannot be declared dead"
for i in $(seq 8); do head -c 4M /dev/urandom >"$mnt/moved-$i"; done
sync "$mnt"/moved-*
gabion repair >/dev/null
gabion config set repair_limit 1M
gabion node drain 4
await_status 's["repair"]["objects"] > 0 and code == 0'
gabion node drain 4 --cancel
gabion config set repair_limit 0
cluster start 5
remove_drained 5
expect_error "needs 5 nodes" policy "$mnt/empty" ec:4+1
remount
cmp "$work/data" "$mnt/file"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
