#!/bin/bash
# A cluster that release 0.1 has written is upgraded, doubles its shards
# (16 to 32 in the long form) and has its small files packed, under a verified load
# while nodes are killed. No call fails and nothing is lost. A mount of that
# release holds up the growth, and works again afterwards. A snapshot from before
# the growth stays the same, and du and quotas count the old files.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
short_form_cluster 6 2
# shellcheck source=tests/mount/previous.bash
. "$helpers/previous.bash" 92a8e1c
MOUNT_OPTIONS=timeout=120s
other=$work/other

write_files() {
    python3 - "$mnt/kept" "$(sized 8 64)" "$(sized 40 200)" <<'PYTHON'
import os, random, sys

top, n_dirs, n_files = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
for i in range(n_dirs):
    os.makedirs(f"{top}/{i}/deep")
    for j in range(n_files):
        with open(f"{top}/{i}/deep/{j}", "wb") as file:
            file.write(os.urandom(300_000 if j == 0 else random.randrange(4096, 16384)))
    os.link(f"{top}/{i}/deep/0", f"{top}/link{i}")
    os.setxattr(f"{top}/{i}/deep/1", "user.note", b"%d" % i)
PYTHON
    sync "$mnt"
    fingerprint "$mnt/kept" >"$work/kept"
}

check_files() {
    fingerprint "$mnt/kept" | diff "$work/kept" - || fail "$1: the files have changed"
}

# The bytes of the kept files that are stored in the shards' databases, by all
# replicas. The loads' files are younger than the file `kept`.
inline_bytes() {
    local db total=0 until_ns
    until_ns=$(date -r "$work/kept" +%s%N)
    for db in "$work"/cluster/node*/data/meta/shard-*.db; do
        total=$((total + $(sqlite3 -readonly "$db" "SELECT ifnull(sum(length), 0) FROM extent JOIN inode USING (ino)
            WHERE session = 0 AND mtime <= $until_ns")))
    done
    echo "$total"
}

is_packed() {
    [ "$(inline_bytes)" -le $((n_inline / 10)) ]
}

# Until the feature level has risen, the command is refused for that reason.
growth_names_old_mount() {
    ! gabion shards grow $((2 * N_SHARDS)) >"$work/said" 2>&1 || fail "the shards grow beside an old mount"
    grep -q "runs release 0.1" "$work/said"
}

start_growth() {
    gabion shards grow $((2 * N_SHARDS)) --no-wait >"$work/said" 2>&1
}

has_grown() {
    gabion status --json >"$work/status" || true
    python3 -c 'import json, sys
status = json.load(open(sys.argv[1]))
sys.exit((len(status["shards"]), status["slots_to_move"]) != (2 * int(sys.argv[2]), 0))' "$work/status" "$N_SHARDS"
}

# Kill the planner's node or any other, in turn.
kill_a_node() {
    local node=$((RANDOM % N_NODES + 1))
    [ $((n_kills++ % 2)) -eq 1 ] || node=$(leader_of 0)
    cluster kill "$node"
    pause 1500
    cluster start "$node"
    python3 "$helpers/replicas.py" caught-up "$work/cluster" 240 || fail "node $node does not catch up"
    check_loads "after node $node was killed"
}

# Change moved and packed files, and create new ones, in the slots of most shards.
change_files() {
    local dir
    for dir in "$mnt"/kept/[0-7]; do
        mkdir -p "$dir/new/deep"
        head -c 300000 /dev/urandom >"$dir/new/deep/large"
        echo more >>"$dir/deep/2"
        mv "$dir/deep/3" "$dir/new/renamed"
        ln "$dir/deep/4" "$dir/new/link"
        rm "$dir/deep/5"
        # shellcheck disable=SC2016 # the inner shell expands $0
        flock "$dir/deep/6" sh -c '! flock -n "$0" true' "$other/kept/${dir##*/}/deep/6" ||
            fail "two mounts have the same lock"
    done
    mv "$mnt/kept/0/new" "$mnt/kept/1/deep/"
    sync "$mnt"
    fingerprint "$mnt/kept" >"$work/kept"
}

with "$old" up --shards "$N_SHARDS"
with "$old" mount "$mnt" "$MOUNT_OPTIONS"
write_files
n_inline=$(inline_bytes)
[ "$n_inline" -gt 0 ] || fail "no file is stored inline"

echo "upgrading"
for node in $(node_ids); do
    cluster stop "$node"
    cluster start "$node"
done
if old_is_92a8e1c; then
    wait_until 120 growth_names_old_mount || fail "grow said: $(cat "$work/said")"
fi
check_files "an old mount"
with "$old" umount "$mnt"
cluster mount "$mnt" "$MOUNT_OPTIONS" >/dev/null
cluster mount "$other" "$MOUNT_OPTIONS" >/dev/null

mkdir -p "$work/journal" "$mnt/load/shared"
python3 "$helpers/failover_load.py" "$mnt/load" small "$work/journal/small" "$seed" 2>"$work/load.small" &
loads+=($!)
python3 "$helpers/failover_load.py" "$other/load" bulk "$work/journal/bulk" "$seed" bulk 2>"$work/load.bulk" &
loads+=($!)

gabion snapshot create /kept before
mv "$work/kept" "$work/snapshot"
rm "$mnt"/kept/*/deep/1?
fingerprint "$mnt/kept" >"$work/kept"
touch -r "$work/snapshot" "$work/kept" # for inline_bytes

echo "growing and packing while nodes are killed"
gabion config set rewrite_after 2s >/dev/null
wait_until 120 start_growth || fail "the growth does not begin: $(cat "$work/said")"
n_kills=0
while [ $n_kills -lt 2 ] || { [ $n_kills -lt "$(sized 2 40)" ] && ! has_grown; }; do
    pause 2000
    kill_a_node
done
wait_until 600 has_grown || fail "the shards have not grown: $(gabion status)"
wait_until 300 is_packed || fail "$(inline_bytes) of $n_inline bytes are still inline"
gabion shards wait >/dev/null
touch "$work"/journal/{small,bulk}.stop
end_loads
echo "$n_kills nodes were killed"

cluster umount "$other"
remount
check_files "a new mount"
python3 "$helpers/failover_check.py" "$mnt/load" "$work/journal" || fail "writes are missing"

echo "a mount of the old release after the growth"
cluster umount "$mnt"
# A node refuses it until its own copy of the map has no move left.
wait_until 120 with "$old" mount "$mnt" "$MOUNT_OPTIONS" || fail "the old release cannot mount"
cluster mount "$other" "$MOUNT_OPTIONS" >/dev/null
check_files "an old mount after the growth"
change_files
fingerprint "$other/kept" | diff "$work/kept" - || fail "a new mount sees other files than the old one"
with "$old" umount "$mnt"
cluster umount "$other"
cluster mount "$mnt" "$MOUNT_OPTIONS" >/dev/null
wait_whole "after the growth"
fingerprint "$mnt/kept/.snapshots/before" | diff "$work/snapshot" - || fail "the snapshot has changed"
check_usage "$mnt/kept"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

gabion shards move 1-1023 0 --dry-run >"$work/said"
grep -q "will be refused" "$work/said" || fail "no warning about shards without slots: $(cat "$work/said")"
