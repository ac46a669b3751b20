#!/bin/bash
# cp out of .snapshots shares the data where a live file's copy would, and only there. The copy outlives the snapshot.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
MOUNT_OPTIONS=legacy_inode_numbers,dir_placement=spread
old=$mnt/.snapshots/old

shard_of() {
    echo $((($(stat -c %i "$1") >> 53) * N_SHARDS / 1024))
}

put_bytes() {
    python3 "$helpers/metrics.py" $((port + 10001)) $((port + 10002)) $((port + 10003)) |
        awk '$1 == "gabion_blocks_put_bytes_total" {printf "%d", $2}'
}

# copy shares|stores FROM TO
copy() {
    local before how=stores
    before=$(put_bytes)
    cp "$2" "$3"
    sync "$3"
    [ $(($(put_bytes) - before)) -gt 2000000 ] || how=shares
    [ "$how" = "$1" ] || fail "cp $2 $3 $how the data"
    cmp "$work/file" "$3"
}

write() {
    dd if="$work/file" of="$mnt/$1" bs=1M conv=fsync status=none
}

cluster init --set rewrite_after=never >/dev/null
up_and_mount
head -c 3000000 /dev/urandom >"$work/file"
mkdir "$mnt"/{plain,secret,copies,limited}
for i in $(seq 100); do
    far=$mnt/d$i
    mkdir "$far"
    [ "$(shard_of "$far")" = "$(shard_of "$mnt/plain")" ] || break
done
gabion policy "$mnt/secret" default,encrypted
gabion policy "$mnt/copies" copies:3
add_client ann --path /volume >/dev/null
for file in plain/file secret/file volume/file; do
    write $file
done
gabion snapshot create / old
gabion snapshot create /volume inner
rm "$mnt"/{plain,secret,volume}/file

echo "within a policy and a volume, the data is shared"
copy shares "$old/plain/file" "$mnt/plain/copy"
copy shares "$old/plain/file" "$far/copy"
copy shares "$old/secret/file" "$mnt/secret/copy"
mkdir "$work/ann"
mount_as ann /volume "$work/ann"
copy shares "$work/ann/.snapshots/inner/file" "$work/ann/copy"
fusermount3 -u "$work/ann"
python3 - "$old/plain/file" "$mnt/plain/range" <<'PY'
import os, sys
with open(sys.argv[1], "rb") as source, open(sys.argv[2], "wb") as target:
    assert os.copy_file_range(source.fileno(), target.fileno(), 1 << 40, 1000004, 7) == 1999996
    assert os.copy_file_range(source.fileno(), target.fileno(), 1, 3000000, 0) == 0
PY
cmp -i 1000004:7 "$work/file" "$mnt/plain/range"

echo "otherwise it is stored again"
copy stores "$old/plain/file" "$mnt/secret/was-plain"
copy stores "$old/secret/file" "$mnt/plain/was-secret"
copy stores "$old/plain/file" "$mnt/copies/copy"
copy stores "$old/plain/file" "$mnt/volume/foreign"

echo "a snapshot's data may have lost the coding of its policy"
write plain/changed
gabion snapshot create / coded
gabion policy "$mnt/plain/changed" copies:1
is_converted() {
    gabion tier /plain/changed --json | jq -e '[.places[].stored] == ["copies:1"]' >/dev/null
}
wait_until 60 is_converted || fail "the file is not converted"
copy stores "$mnt/.snapshots/coded/plain/changed" "$mnt/plain/redundant"

echo "quotas count the copy"
gabion quota set "$mnt/limited" --bytes 4M >/dev/null
wait_until 60 eval '! fallocate -l 5M "$mnt/limited/probe" 2>/dev/null' || fail "the quota does not apply"
rm "$mnt/limited/probe"
wait_until 60 cp "$old/plain/file" "$mnt/limited/first" || fail "the first copy does not fit"
expect_error "quota exceeded" cp "$old/plain/file" "$mnt/limited/second"

echo "a snapshot is deleted during a copy"
rm "$mnt"/plain/{changed,range}
python3 - "$old/plain/file" "$mnt/plain/half" "$build/ctl/gabion" "127.0.0.1:$((port + 1))" <<'PY'
import errno, os, subprocess, sys
with open(sys.argv[1], "rb") as source, open(sys.argv[2], "wb") as target:
    assert os.copy_file_range(source.fileno(), target.fileno(), 1 << 20) == 1 << 20
    subprocess.run([sys.argv[3], "snapshot", "delete", "/@old", "--cluster", sys.argv[4]], check=True)
    try:
        while os.copy_file_range(source.fileno(), target.fileno(), 1 << 20):
            pass
    except OSError as error:
        assert error.errno == errno.ESTALE, error
PY
cmp -n "$(stat -c %s "$mnt/plain/half")" "$work/file" "$mnt/plain/half"

echo "the copies outlive the snapshots"
gabion snapshot delete /@coded
gabion snapshot delete /volume@inner
rm -r "$mnt"/plain/{copy,half} "${mnt:?}/limited"
is_pruned() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" old_extent)" = 0 ]
}
wait_until 120 is_pruned || fail "the snapshots keep extents"
remount
for file in "$far/copy" "$mnt"/{secret,volume}/copy; do
    cmp "$work/file" "$file"
done
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
