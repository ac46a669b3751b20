#!/bin/bash
# Slots move while a mount with deferred changes and unflushed data is paused, so
# that its session expires. It then delivers them to the new shard. Only
# scripts/soak runs this test.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
mounts_need dir_placement=spread
MOUNT_OPTIONS=writeback_time=60s,syncfs=no,legacy_inode_numbers

up_and_mount
for i in {1..20}; do
    mkdir "$mnt/$i"
    slot=$(($(stat -c %i "$mnt/$i") >> 53))
    [ "$slot" -eq 0 ] || break
done
dir=$mnt/$i
head -c 1500000 /dev/urandom >"$work/large"
touch "$dir"/{a,b,c}
mkdir -p "$dir/sub/deep"
for n in {1..30}; do
    echo "$n" >"$dir/sub/$n"
done
cp "$work/large" "$dir/sub/deep/large"
mv "$dir/a" "$dir/renamed"
rm "$dir/b"

mount=$(mount_pid)
pause_processes "$mount"
gabion shards move "$slot" $((slot < 512)) >/dev/null
kill -CONT "$mount"
sync "$dir" || fail "the changes are lost"
remount
[ "$(cd "$dir" && echo *)" = "c renamed sub" ] || fail "the directory has $(cd "$dir" && echo *)"
[ "$(cat "$dir"/sub/{1..30})" = "$(seq 30)" ] || fail "small files are lost"
cmp "$work/large" "$dir/sub/deep/large" || fail "the large file is damaged"
check_metadata
