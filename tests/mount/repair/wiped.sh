#!/bin/bash
# A node that holds metadata loses its data folder while mounts work: it builds
# its replicas again by itself, and no call fails.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread

shards_of() {
    (cd "$work/cluster/node$1/data/meta" 2>/dev/null && ls shard-*.db 2>/dev/null) || true
}

has_its_shards() {
    [ "$(shards_of "$1")" = "$before" ]
}

up_and_mount
mkdir "$work/journal" "$mnt/shared"
for name in one two; do
    python3 "$helpers/failover_load.py" "$mnt" "$name" "$work/journal/$name" "$seed" 2>"$work/load.$name" &
    loads+=($!)
done
wait_until 60 grep -qs '"done"' "$work/journal/two" || fail "no operations: $(cat "$work"/load.*)"
sleep 2
for round in $(seq "$(sized 1 2)"); do
    victim=$(leader_of 0)
    echo "round $round: node $victim loses everything"
    before=$(shards_of "$victim")
    wipe_node "$victim"
    wait_until 120 has_its_shards "$victim" || fail "node $victim has only: $(shards_of "$victim")"
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 120 || fail "node $victim does not catch up"
    check_loads "round $round"
done
touch "$work/journal/one.stop" "$work/journal/two.stop"
end_loads
python3 "$helpers/failover_check.py" "$mnt" "$work/journal" || fail "something was lost"
check_metadata
