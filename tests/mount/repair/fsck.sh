#!/bin/bash
# `gabion fsck`: of the metadata it finds nothing while names move between the
# shards, and what is wrong when something is; of the data it names the files
# that are concerned, and what is left of them.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
mounts_need dir_placement=spread
# The test looks inodes up in the shards by their stored numbers.
MOUNT_OPTIONS=legacy_inode_numbers${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}

# fsck_says STATUS TEXT: all data is checked, with this exit status, and one line
# has this text.
fsck_says() {
    local status=0
    gabion fsck >"$work/fsck" 2>"$work/fsck.progress" || status=$?
    [ $status -eq "$1" ] && grep -qE -- "$2" "$work/fsck" ||
        fail "fsck says $status, not $1 and '$2': $(cat "$work/fsck")"
}

up_and_mount
# Directories near the root are spread over the shards.
for i in $(seq 16); do
    mkdir "$mnt/$i"
    echo "$i" >"$mnt/$i/file"
done
check_metadata

echo "names move between shards"
pids=()
for i in 1 2 3 4; do
    python3 "$helpers/fsck_load.py" "$mnt" "$i" "$work/stop" 2>"$work/load$i" &
    pids+=($!)
done
for _ in $(seq "${ROUNDS:-$(sized 3 10)}"); do
    check_metadata
done
touch "$work/stop"
for pid in "${pids[@]}"; do
    wait "$pid" || fail "the load: $(cat "$work"/load?)"
done
check_metadata

echo "all data"
mkdir "$mnt/1/deep"
for name in victim bystander; do
    dd if=/dev/urandom of="$mnt/1/deep/$name" bs=1M count=3 conv=fsync status=none
done
gabion repair --now >"$work/repair" 2>&1 || fail "not whole: $(cat "$work/repair")"
fsck_says 0 '^data: .*clean'
md5sum "$mnt/1/deep/victim" >"$work/sum"
inode=$(stat -c %i "$mnt/1/deep/victim")

echo "a damaged block"
python3 "$helpers/damage.py" "$work/cluster" "$inode" 1
fsck_says 1 '/1/deep/victim: degraded, readable'
grep -q bystander "$work/fsck" && fail "more than is damaged: $(cat "$work/fsck")"
remount
md5sum --quiet -c "$work/sum" || fail "it cannot be read"
gabion repair >"$work/repair" 2>&1 || fail "not repaired: $(cat "$work/repair")"
fsck_says 0 '^data: .*clean'

echo "more damaged blocks than parity"
python3 "$helpers/damage.py" "$work/cluster" "$inode" 3
fsck_says 2 '/1/deep/victim: bytes 0-1048575 are lost'
grep -q bystander "$work/fsck" && fail "more than is lost: $(cat "$work/fsck")"
{ gabion fsck --json 2>/dev/null || true; } | python3 -c '
import json, sys
data = json.load(sys.stdin)["data"]
assert data["objects"]["lost"] == 1, data
assert data["files"][0]["paths"] == ["/1/deep/victim"], data
' || fail "the JSON is another"
status=0
timeout 120 "$build/ctl/gabion" repair --cluster "127.0.0.1:$((port + 1))" >"$work/repair" 2>&1 || status=$?
grep -q "gabion fsck lists" "$work/repair" && [ $status -eq 1 ] || fail "repair does not tell of what is lost ($status): $(cat "$work/repair")"
gabion fsck --quick >"$work/fsck" 2>/dev/null && fail "a quick look does not see it: $(cat "$work/fsck")"
rm "$mnt/1/deep/victim"
is_sound() {
    gabion fsck >"$work/fsck" 2>/dev/null
}
wait_until 60 is_sound || fail "without the file it is not sound: $(cat "$work/fsck")"

echo "an inode is missing that another shard has a name of"
cluster down
python3 "$helpers/fsck_damage.py" "$work/cluster" || fail "nothing could be damaged"
cluster up >/dev/null
if gabion fsck --metadata >"$work/fsck"; then
    fail "fsck is content: $(cat "$work/fsck")"
fi
sed -n '/^between shards:/,$p' "$work/fsck" | contains 'refers to missing inode' ||
    fail "fsck does not see it: $(cat "$work/fsck")"
