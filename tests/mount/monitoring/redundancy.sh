#!/bin/bash
# Status counts each missing block once, and promises no end of a repair that cannot run.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=1

write_files() {
    local i
    for i in 1 2 3 4 5 6; do
        dd if=/dev/urandom of="$mnt/$1$i" bs=1M count=2 conv=fsync status=none
    done
}
one_may_fail="code == 1 and s['repair']['losable_nodes'] == 1 and s['repair']['objects'] > 0"
none_may_fail="code == 2 and s['repair']['losable_nodes'] == 0 and s['repair']['unverified_nodes'] == 0"

up_and_mount
wait_healthy "at the start"
# The node without a metadata replica, so that only the blocks limit the redundancy.
plain=$(gabion status --json | python3 -c 'import json, sys
print(*set(range(1, 7)) - {r["node"] for r in json.load(sys.stdin)["shards"][0]["replicas"]})')
other=$((plain % 6 + 1))

echo "blocks that were not written because their node is down"
cluster kill "$plain"
write_files a
await_status "$one_may_fail"
write_files b
status_shows "$one_may_fail" || fail "right after a write: $(cat "$work/status")"
rm "$mnt"/a*
await_status "s['repair']['objects'] <= 6 and s['repair']['left_s'] == 0 and 'down' in s['repair']['waiting_for']"

echo "a second node counts, whether it is down or has lost its blocks"
cluster stop "$other"
await_status "$none_may_fail"
cluster start "$other"
await_status "$one_may_fail"
cluster stop "$other"
echo "reserve = 1000T" >>"$work/cluster/node$other/storaged.conf" # it can restore nothing
wipe_node "$other"
await_status "$none_may_fail and s['repair']['endangered'] > 0"

echo "a node that has lost its blocks goes down"
cluster stop "$other"
cluster start "$plain"
await_status "$one_may_fail and s['repair']['endangered'] == 0"
