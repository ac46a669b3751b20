#!/bin/bash
# What nodes and mounts tell Prometheus is a valid page, and true of known work.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2

own=$((port + 10007)) # of the mount; those of the nodes are port + 10001..10006
MOUNT_OPTIONS=metrics=127.0.0.1:$own

# scrape FILE PORT...: the sums of all series.
scrape() {
    local file=$1
    shift
    python3 "$helpers/metrics.py" "$@" >"$file"
}
scrape_all() {
    scrape "$work/mount.$1" "$own"
    scrape "$work/nodes.$1" $(seq $((port + 10001)) $((port + 10006)))
}

# value FILE SERIES: 0 when there is none, as before the first event.
value() {
    awk -v series="$2" '$1 == series {v = $2} END {printf "%.0f\n", v}' "$1"
}
# grown mount|nodes SERIES: by how much from the first to the second scrape.
grown() {
    echo $(($(value "$work/$1.2" "$2") - $(value "$work/$1.1" "$2")))
}
# expect_value WANTED GOT WHAT
expect_value() {
    [ "$1" -eq "$2" ] || fail "$3: $2, not $1"
}

up_and_mount
# Each shard has one leader, once the first elections are over.
all_led() {
    scrape "$work/led" $(seq $((port + 10001)) $((port + 10006))) &&
        [ "$(grep -c '^gabion_raft_leader{.* 1$' "$work/led")" -eq "$N_SHARDS" ]
}
wait_until 60 all_led || fail "leaders: $(grep gabion_raft_leader "$work/led")"

scrape_all 1
for i in $(seq 20); do echo "$i" >"$mnt/f$i"; done
stat "$mnt/none" 2>/dev/null && fail "there is a file that nobody made"
dd if=/dev/urandom of="$mnt/big" bs=1M count=8 conv=fsync status=none
cat "$mnt/big" >"$work/big"
dd if="$mnt/big" of=/dev/null bs=1M iflag=direct status=none
sync "$mnt"
scrape_all 2

expect_value 21 "$(grown mount 'gabion_fuse_request_seconds_count{operation="create"}')" "files created"
[ "$(grown mount 'gabion_fuse_request_errors_total{operation="lookup",error="ENOENT"}')" -ge 1 ] ||
    fail "the name that is not there was not counted"
expect_value 1 "$(value "$work/mount.2" gabion_mount_session_alive)" "the session lives"
[ "$(grown mount gabion_mount_cache_read_bytes_total)" -ge $((8 << 20)) ] || fail "bytes read"

# 8 stripes of 4+2 blocks of 256 KiB each, and what the mount has sent has come.
sent=$(grown mount 'gabion_rpc_sent_seconds_count{method="PutBlock"}')
[ "$sent" -ge 48 ] || fail "$sent blocks sent"
expect_value "$sent" "$(grown nodes 'gabion_rpc_served_seconds_count{method="PutBlock"}')" "blocks served"
[ "$(grown nodes gabion_blocks_put_bytes_total)" -ge $((12 << 20)) ] || fail "bytes put"
[ "$(grown nodes gabion_block_sync_seconds_count)" -ge 1 ] || fail "syncs of blocks"
[ "$(grown nodes gabion_raft_log_sync_seconds_count)" -ge 1 ] || fail "syncs of the log"
inodes=$(awk '/^gabion_shard_inodes{/ {n += $2} END {print n}' "$work/nodes.2")
[ "$inodes" -ge 21 ] || fail "$inodes inodes"

# After a sync nothing is dirty, once gRPC has let go of the last buffers.
is_clean() {
    scrape "$work/clean" "$own"
    grep -q '^gabion_mount_dirty_bytes 0$' "$work/clean"
}
wait_until 60 is_clean || fail "still dirty: $(grep dirty "$work/clean")"

# A mount reports its location with its first heartbeat.
top_shows_all() {
    gabion top --once >"$work/top" &&
        [ "$(grep -c '^[1-6] .*/s' "$work/top")" -eq 6 ] && grep -q '^mounts 1,' "$work/top" &&
        [[ $(grep -A2 '^busiest clients:$' "$work/top") == *"$mnt"* ]]
}
wait_until 60 top_shows_all || fail "top: $(cat "$work/top")"

# A port that is taken is no reason not to mount, and is told.
mkdir "$work/mnt2"
cluster mount "$work/mnt2" "metrics=127.0.0.1:$own" >/dev/null
cmp "$work/big" "$work/mnt2/big"
grep -q " warn cannot start the metrics endpoint .*127.0.0.1:$own" "$work/cluster/mount.log" ||
    fail "nothing said of the taken port"
