#!/bin/bash
# Three small SSDs beside three hard disks: classes, tiers, snapshots, the trash and spilling.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=2
MIB=$((1 << 20))

# shows PATH CONDITION: in Python, of the JSON `t` of gabion tier
shows() {
    gabion tier "$1" --json | python3 -c 'import json, sys
t = json.load(sys.stdin)
sys.exit(not eval(sys.argv[1]))' "$2"
}

is_hot() {
    shows "$1" 't["hot_bytes"] > 0 == t["cold_bytes"] and t["places"][0]["nodes"] == [1, 2, 3]'
}

is_cold() {
    shows "$1" 't["cold_bytes"] > 0 == t["hot_bytes"] and t["places"][0]["nodes"] == [4, 5, 6]'
}

# has_stored SSD HDD: the MiB of blocks that the nodes of each class report
has_stored() {
    { gabion status --json || true; } | python3 -c 'import json, sys
sizes = [node["block_bytes"] for node in json.load(sys.stdin)["nodes"]]
sys.exit([str(round(sum(part) / 2**20)) for part in (sizes[:3], sizes[3:])] != sys.argv[1:])' "$@"
}

await_stored() {
    wait_until 120 has_stored "$1" "$2" || fail "$3: the classes do not have $1 and $2 MiB: $(gabion node list)"
}

# The mount gets a map later than the nodes, by seconds if some are down.
mount_spills() {
    local version
    version=$(sed -n 's/.*cluster map updated version=//p' "$work/cluster/mount.log" | tail -1)
    status_shows "s['version'] == $version and any(c['spilling'] for c in s['classes'])"
}

# await_spilling True|False: the leader logs a change before the other nodes have its map.
await_spilling() {
    await_status "any(c['spilling'] for c in s['classes']) == $1"
    await_map
}

# check_spilled NAME: of a new file
check_spilled() {
    wait_until 120 mount_spills || fail "the mount has no map that spills"
    write "$1"
    is_cold "/$1" || fail "new data is not cold: $(gabion tier "/$1")"
}

write() {
    dd if="$work/data" of="$mnt/$1" bs=1M conv=fsync status=none
}

set_tiers() {
    gabion policy "$mnt/$1" copies:3,ssd --cold ec:2+1,hdd --after "${@:2}"
}

# leave_free NODE MIB
leave_free() {
    local data=$work/cluster/node$1/data
    fallocate -l $(($(df -B1 --output=avail "$data" | tail -1) - $2 * MIB)) "$data/ballast"
}

# hold HOW FILE: without a request that the mount would see
hold() {
    exec python3 -c 'import mmap, os, signal, sys
fd = os.open(sys.argv[2], os.O_WRONLY if sys.argv[1] == "open" else os.O_RDONLY)
if sys.argv[1] == "mapped":
    memory = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
    os.close(fd)
signal.pause()' "$@"
}

read_forever() {
    exec python3 -c 'import pathlib, sys, time
while pathlib.Path(sys.argv[1]).read_bytes():
    time.sleep(0.2)' "$1"
}

head -c $((2 * MIB)) /dev/urandom >"$work/data"
# Leaders move to the SSDs during the first conversion, and an interrupted copy leaves orphans.
cluster init --set rewrite_after=1s,orphan_after=40s --set-node reserve=4M >/dev/null
for node in $(node_ids); do
    mkdir -p "$work/cluster/node$node/data"
    mount -t tmpfs -o size=256m tmpfs "$work/cluster/node$node/data"
done
MOUNT_OPTIONS=noatime up_and_mount
mkdir "$mnt"/{t,slow,old}

echo "classes are checked, and changing them moves nothing"
expect_error "needs 3 nodes of class ssd" set_tiers t 1d
expect_error "unknown class 'tape'" gabion node class 1 tape
expect_error "invalid time 'soon'" set_tiers t soon
gabion node class 1 2 3 ssd >/dev/null
write old/file
touch -d 2020-01-01 "$mnt/old/file"
shows /old 't["places"][0]["nodes"] == [1, 2, 3, 4, 5, 6]' || fail "the default policy has a class"
expect_error "has a cold policy" gabion tier /old --hot

echo "old data goes directly to the cold tier, and new data to the hot one"
set_tiers old 30d -R
set_tiers slow never
[ "$(gabion policy "$mnt/slow")" = "copies:3,ssd then ec:2+1,hdd after never" ] || fail "the policy is $(gabion policy "$mnt/slow")"
write slow/file
await_stored 6 3 "after the conversion"
is_cold /old && is_hot /slow || fail "wrong tiers: $(gabion tier /)"
[ "$(df -BM --output=size "$mnt/slow" | tail -1 | tr -dc 0-9)" = 768 ] || fail "df does not add the tiers: $(df "$mnt/slow")"
expect_error "copies:3,ssd, which needs 3 nodes" gabion node class 1 hdd
await_status 'all(shard["leader"] <= 3 for shard in s["shards"])'

echo "a move changes no time, and adds nothing to an increment"
gabion snapshot create / before >/dev/null
times=$(stat -c '%y %z' "$mnt"/{old,slow}/file)
gabion tier "$mnt/old" --hot --wait >/dev/null
gabion tier "$mnt/slow" --cold --wait >/dev/null
is_hot /old && is_cold /slow || fail "the data has not moved: $(gabion tier /)"
gabion snapshot create / after >/dev/null
gabion snapshot create / again >/dev/null
[ "$(stat -c '%y %z' "$mnt"/{old,slow}/file)" = "$times" ] || fail "times have changed"
moved=$(gabion send /@after --since before 2>/dev/null | wc -c)
empty=$(gabion send /@again --since after 2>/dev/null | wc -c)
[ "$moved" -le $((empty + 8)) ] || fail "the increment has $moved bytes, and an empty one $empty"

echo "unused data goes cold, also in snapshots and the trash, and clones stay shared"
set_tiers t 15s # a stall of three quarters of this would let t/read go cold
set_tiers old never -R
gabion trash set "$mnt/slow" --keep 1d >/dev/null
for how in open mapped; do
    write t/$how
    hold $how "$mnt/t/$how" &
    loads+=($!)
done
for name in slow/trashed slow/evicted t/unused t/read; do
    write $name
done
read_forever "$mnt/t/read" &
loads+=($!)
cp "$mnt/t/unused" "$mnt/t/clone"
rm "$mnt/slow/trashed" "$mnt/old/file"
await_stored 24 12 "after the period"
is_hot /t/read || fail "a file that is being read is cold"
is_hot /t/open && is_hot /t/mapped || fail "a file that is open or mapped is cold"
is_hot /slow/evicted || fail "a file without a period is cold"
kill "${loads[@]}"
wait "${loads[@]}" || true
loads=()
rm "$mnt"/t/{open,mapped}
gabion trash restore "$mnt/slow/trashed" >/dev/null

echo "a full hot tier spills, and evicts"
leave_free 3 12
must_log "the hot tier is full"
await_spilling True
expect_error "class ssd is full" gabion tier /slow --hot
[[ $(gabion status) == *"class ssd"*"hot tier spills"* ]] || fail "status is silent: $(gabion status)"
check_spilled slow/spilled
await_stored 0 21 "while the tier is full"

echo "a full cold tier ends the spilling"
for node in 4 5 6; do
    leave_free $node 3
done
write slow/beside
is_hot /slow/beside || fail "new data is not hot: $(gabion tier /slow/beside)"
await_spilling False
rm "$mnt/slow/beside" "$work"/cluster/node[456]/data/ballast
await_spilling True
rm "$work/cluster/node3/data/ballast"
must_log "the hot tier takes new data again"

echo "a failed hot tier spills"
await_spilling False
cluster kill 1
cluster kill 2
write slow/early
must_log "the hot tier has failed"
gabion node dead 1 >/dev/null
check_spilled slow/late
start_nodes 1 2
wait_healthy "after the failure"
await_spilling False

echo "small files that share an object get their tiers by their own ages"
mkdir "$mnt/small"
for name in 1 2 3 4 5; do
    head -c 16000 "$work/data" >"$mnt/small/$name"
done
touch -d 2020-01-01 "$mnt"/small/{1,3}
wait_until 60 shows /small '[(p["stored"], p["bytes"]) for p in t["places"]] == [("ec:4+2", 80000)]' || fail "not packed"
set_tiers small 30d -R
wait_until 60 shows /small 't["hot_bytes"] + t["cold_bytes"] == 80000' || fail "not converted"
is_cold /small/1 && is_hot /small/2 && is_cold /small/3 && is_hot /small/4 || fail "wrong tiers: $(gabion tier /small)"

echo "unused data stays hot while its cold copy would lack a block"
mkdir "$mnt/waiting"
gabion policy "$mnt/waiting" copies:3,ssd --cold copies:3,hdd --after 1s
cluster kill 6
write waiting/file
must_log "cannot move data to its cold tier"
is_hot /waiting || fail "the move has cost redundancy"
start_nodes 6
wait_healthy "after the cold tier's failure"
remount
for file in "$mnt"/{t,slow}/* "$mnt"/.snapshots/before/{old,slow}/file; do
    cmp "$work/data" "$file"
done
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
