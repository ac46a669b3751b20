#!/bin/bash
# Small files move from the metadata into shared objects, by their policies and
# without a visible change. A cold mount fetches each of these packs about once.
# A backup has the files, also after the packs were rewritten: they can be
# extracted and restored without any block.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
PATH=$build/storaged:$PATH # for what gabion hands over to it
own=$((port + 10007))
MOUNT_OPTIONS=metrics=127.0.0.1:$own
n_dirs=$(sized 4 40)
n_files=100
copy=$work/copy
keys=$identities/data.key

# make_tree DIRECTORY WORD: files of 5 to 15 KiB in which the word can be found
make_tree() {
    python3 - "$1" "$2" "$n_dirs" "$n_files" <<'PY'
import os, sys
top, word, n_dirs, n_files = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
for d in range(n_dirs):
    os.makedirs(f"{top}/d{d}")
    for f in range(n_files):
        with open(f"{top}/d{d}/f{f}", "w") as file:
            file.write((f"known {word} {d} {f}\n" * 1500)[:5000 + 100 * f])
PY
}

rows() {
    python3 "$helpers/inventory.py" count "$work/cluster" "$1"
}

has_none() {
    [ "$(rows "$1")" = 0 ]
}

is_migrated() {
    [ "$(rows "sqlite_schema WHERE name = 'inline_data'")" = "$N_SHARDS" ]
}

# Less than a pack may remain for each of two policies in each shard.
is_packed() {
    [ "$(rows inline_data)" -le $((N_SHARDS * 2 * 13)) ]
}

n_block_reads() {
    python3 "$helpers/metrics.py" "$own" |
        awk '/^gabion_rpc_sent_seconds_count{method="GetBlock"}/ {n = $2} END {print n + 0}'
}

# expect_same TOP WHEN
expect_same() {
    diff -r "$copy" "$1" >"$work/out" || fail "$2: $(head "$work/out")"
}

attributes() {
    find "$mnt/tree" -type f -printf '%P %T@ %C@ %s %b\n' | sort
}

make_tree "$copy/plain" plain
make_tree "$copy/secret" secret
up_and_mount --set rewrite_after=never
wait_until 120 is_migrated || fail "a shard is not migrated"
mkdir -p "$mnt/tree/secret"
"$build/ctl/gabion" policy "$mnt/tree/secret" ec:2+1,encrypted
cp -r "$copy/." "$mnt/tree"
remount
before=$(attributes)

echo "packed"
wait_healthy "at the start"
gabion config set rewrite_after 1s >/dev/null
wait_until 180 is_packed || fail "$(rows inline_data) files are still inline"
has_none "object WHERE session >> 60 = 1 AND (k, m) <> (2, 1)" || fail "a pack ignores its policy"
expect_same "$mnt/tree" "on the mount that has seen the inline files"
remount
[ "$(attributes)" = "$before" ] || fail "packing has changed attributes"
expect_same "$mnt/tree" "on a new mount"
n_reads=$(n_block_reads)
echo "$n_reads block reads for $((2 * n_dirs * n_files)) files"
((n_reads > 0 && n_reads <= 2 * n_dirs * n_files / 5)) || fail "$n_reads block reads"

echo "changed, and most of them deleted"
for root in "$copy" "$mnt/tree"; do
    find "$root" -type f -name 'f*[1-8]' -delete
    for kind in plain secret; do
        echo appended >>"$root/$kind/d0/f0"
        printf changed | dd of="$root/$kind/d0/f10" bs=1 seek=1000 conv=notrunc status=none
        head -c 100000 <(yes "known $kind") >"$root/$kind/shrunk"
        sync "$root/$kind/shrunk"
        truncate -s 16384 "$root/$kind/shrunk"
        truncate -s 300 "$root/$kind/d0/f20"
        cp "$root/$kind/d0/f30" "$root/$kind/d0/clone"
    done
done
remount
wait_until 180 has_none orphan || fail "the deleted files are not freed"
wait_until 180 has_none "object WHERE size > 2 * live AND size - live >= 65536" || fail "sparse packs stay"
has_none "extent WHERE session BETWEEN 1 AND 1000 AND length < 100" || fail "a write to a packed file is not inline"
expect_same "$mnt/tree" "after the packs were rewritten"
wait_healthy "after the packs were rewritten"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "backup"
gabion backup "$work/backup" >"$work/said" || fail "no backup: $(cat "$work/said")"
grep -rqaF "known plain" "$work/backup" || fail "the search finds nothing"
! grep -rqaF "known secret" "$work/backup" "$work"/cluster/node*/data || fail "encrypted files are stored in plain"
cluster umount "$mnt"
cluster down
"$build/ctl/gabion" extract --to "$work/from-nodes" --keys "$keys" "$work"/cluster/node*/data >"$work/said" 2>&1 ||
    fail "not extracted from the nodes: $(cat "$work/said")"
expect_same "$work/from-nodes/tree" "extracted from the nodes"

echo "without blocks"
rm -r "$work"/cluster/node*/data/blocks/*
"$build/ctl/gabion" extract --to "$work/from-backup" --keys "$keys" "$work/backup" >"$work/said" 2>&1 ||
    fail "not extracted from the backup: $(cat "$work/said")"
expect_same "$work/from-backup/tree" "extracted from the backup"
cluster up >/dev/null
wait_until 120 gabion fsck --metadata >"$work/fsck" 2>&1 || fail "fsck: $(cat "$work/fsck")"
status=0
gabion backup "$work/partial" >"$work/said" 2>&1 || status=$?
if [ $status != 1 ] || ! grep -q "the backup lacks" "$work/said"; then
    fail "a backup without the packed files has status $status: $(cat "$work/said")"
fi
cluster down
rm -r "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >"$work/said" ||
    fail "not restored: $(cat "$work/said")"
up_and_mount
expect_same "$mnt/tree" restored
check_metadata
