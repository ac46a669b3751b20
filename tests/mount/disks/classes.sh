#!/bin/bash
# Classes of disks: their detection, df, the checks of a change, and a cold tier that lacks nodes.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=4
N_SHARDS=1

has_classes() {
    [ "$(gabion node list --json | python3 -c 'import json, sys
print(*(node["class"] for node in json.load(sys.stdin)["nodes"]))')" = "$1" ]
}

await_classes() {
    wait_until 120 has_classes "$1" || fail "the classes are not $1: $(gabion node list)"
}

# has_metric LINE: one of any two nodes has a replica of shard 0, and thus the cluster's metrics.
has_metric() {
    curl -s --noproxy '*' -m 60 http://127.0.0.1:{$((port + 10001)),$((port + 10002))}/metrics | contains -xF "$1"
}

write() {
    dd if=/dev/urandom of="$mnt/$1" bs=1M count="$2" conv=fsync status=none
}

# fill_and_check CONDITION: leave node 2 with 8 MiB above its reserve. Deletions may free more later.
fill_and_check() {
    local data=$work/cluster/node2/data excess
    excess=$(($(df -B1 --output=avail "$data" | tail -1) - (12 << 20)))
    [ $excess -le 0 ] || fallocate -l $excess "$(mktemp "$data/ballast.XXXXXX")"
    status_shows "$1"
}

fill_until() {
    wait_until 120 fill_and_check "$1" || fail "status does not show $1: $(gabion status 2>&1)"
}

has_size() {
    [ "$(df -BM --output=size "$mnt/$1" | tail -1 | tr -dc 0-9)" = "$2" ]
}

is_uncached() {
    ! timeout 1 stat -L --cached=never "$1" >/dev/null 2>&1
}

replace_disk() {
    cluster kill "$1"
    find "$work/cluster/node$1/data" -mindepth 1 -delete
    start_nodes "$1"
}

cluster init --set-node reserve=4M >/dev/null
for node in $(node_ids); do
    mkdir -p "$work/cluster/node$node/data"
    mount -t tmpfs -o size=256m tmpfs "$work/cluster/node$node/data"
done

echo "disks that do not rotate are detected"
# Until they restart, the nodes see this description of tmpfs, which has no device.
mkdir -p "$work/block/0:0/queue"
echo 0 >"$work/block/0:0/queue/rotational"
unshare --mount sh -c 'mount --bind "$0" /sys/dev/block && exec "$@"' "$work/block" \
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" --port "$port" up >/dev/null
await_classes "ssd ssd ssd ssd"
gabion node zone 1 2 east >/dev/null
gabion node zone 3 4 west >/dev/null
wait_healthy "at the start"
cluster mount "$mnt" noatime >/dev/null
mkdir "$mnt"/{fast,tiered}
gabion policy "$mnt/fast" copies:2,ssd

echo "a new disk changes the class, and df shows the space of a class"
replace_disk 4
await_classes "ssd ssd ssd hdd"
wait_until 60 has_size fast 384 || fail "df shows $(df "$mnt/fast")"
wait_healthy "with the new disk"
write fast/file 64
gabion df | contains -E '^ssd +3 .* as copies:2' || fail "gabion df lacks the class: $(gabion df)"

echo "a class keeps its failure domains and its space"
expect_error "class ssd has too few failure domains" gabion node class 3 hdd
fill_until 's["nodes"][1]["available"] < 9 << 20'
expect_error "class ssd have too little space" gabion node class 1 hdd
rm "$work/cluster/node2/data"/ballast.* "$mnt/fast/file"

echo "detection takes no node that a policy needs"
gabion policy "$mnt/tiered" copies:3,ssd --cold ec:2+1 --after never
wait_healthy "before the replacement"
replace_disk 3
must_log "node keeps its class node=3 class=ssd detected=hdd"
expect_error "copies:3,ssd, which needs 3 nodes" gabion node class 3 auto
gabion node class 4 nvme >/dev/null
gabion node class 1 4 auto >/dev/null
await_classes "ssd ssd ssd hdd"

echo "reads count without a period, for eviction"
write tiered/read 1
touch -a -d @1000 "$mnt/tiered/read"
dd if="$mnt/tiered/read" of=/dev/null bs=1M iflag=direct status=none
remount
[ "$(stat -c %X "$mnt/tiered/read")" -gt 1000 ] || fail "the read is not recorded"
wait_healthy "after the replacement"

echo "nothing spills to a cold tier that takes no writes"
gabion policy "$mnt/tiered" copies:3,ssd --cold ec:3+1 --after never
fill_until 'any(c["spilling"] for c in s["classes"])'
wait_until 60 has_metric 'gabion_class_spilling{class="ssd"} 1' || fail "the metrics do not show the spilling"
cluster kill 4
await_status 'not any(c["spilling"] for c in s["classes"])'
MOUNT_OPTIONS=hard remount
write tiered/kept 1
gabion tier /tiered/kept | contains '^hot' || fail "new data is not hot"

echo "statfs does not wait for the shard of its directory"
exec 3<"$mnt/tiered"
cluster kill 1
cluster kill 2
wait_until 60 is_uncached /dev/fd/3 || fail "the attributes stay cached"
timeout 60 stat -f /dev/fd/3 >/dev/null || fail "statfs needs the shard"
exec 3<&-
