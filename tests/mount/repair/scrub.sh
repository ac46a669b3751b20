#!/bin/bash
# Nodes look after their disks: rot is found and mended, space of deleted files
# comes back, what a killed mount has left goes, and nothing else does.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1

# scrubbed KEY: the sum over all nodes of what `gabion scrub` says.
scrubbed() {
    { gabion scrub --json || true; } |
        python3 -c 'import json, sys; print(sum(n[sys.argv[1]] for n in json.load(sys.stdin)["nodes"]))' "$1"
}

# KiB that the blocks of all nodes take.
used() {
    du -sck "$work"/cluster/node*/data/blocks/segments | tail -1 | cut -f1
}

uses_at_most() {
    [ "$(used)" -le "$1" ]
}

uses_more_than() {
    [ "$(used)" -gt "$1" ]
}

has_cleaned_up() {
    [ "$(scrubbed orphans)" -gt "$1" ]
}

kib=$(sized 12000 60000) # of the file that is deleted
start_cluster --set "orphan_after=$(sized 5 10)"
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
mkdir "$mnt/kept" "$mnt/dead"
python3 "$helpers/content.py" write "$mnt/kept" 20000 300000 1048577 "$(sized 4000000 40000000)"
wait_whole "at first"

echo "rot"
segment=$(find "$work/cluster/node2/data/blocks/segments" -name '*.seg' | sort | head -1)
python3 "$helpers/inventory.py" noise "$segment"
gabion scrub --now >"$work/scrub" && fail "no rot found: $(cat "$work/scrub")"
[ "$(scrubbed damaged)" -gt 0 ] || fail "no rot found: $(cat "$work/scrub")"
mended() {
    gabion scrub --now >"$work/scrub" && is_whole
}
wait_until 240 mended || fail "rot is not mended: $(cat "$work/scrub") $(gabion status)"
gabion fsck >"$work/fsck" || fail "fsck still finds something: $(cat "$work/fsck")"

echo "deleted files"
before=$(used)
python3 "$helpers/content.py" write "$mnt/dead" 17000 $((kib * 1000))
uses_more_than $((before + kib)) || fail "the files take no space"
rm -r "$mnt/dead"
wait_until 120 uses_at_most $((before + 4096)) || fail "space does not come back: $(used) KiB, $before before"

echo "a mount that is killed"
orphans=$(scrubbed orphans)
mkdir "$mnt/cut"
dd if=/dev/urandom of="$mnt/cut/file" bs=1M count=2000 status=none 2>/dev/null &
writer=$!
wait_until 60 uses_more_than $((before + $(sized 12000 100000))) || fail "nothing is written"
crash_machine "$mnt"
{ kill -9 $writer && wait $writer; } 2>/dev/null || true
fusermount3 -uz "$mnt"
wait_until 120 has_cleaned_up "$orphans" || fail "orphans stay: $(gabion scrub)"
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
python3 "$helpers/content.py" verify "$mnt/kept" || fail "more than orphans was deleted"
rm -r "$mnt/cut"

echo "inventories"
wait_until 240 python3 "$helpers/inventory.py" check "$work/cluster" >"$work/inventory" 2>&1 ||
    fail "$(tail -1 "$work/inventory")"
tail -1 "$work/inventory"
python3 "$helpers/content.py" verify "$mnt/kept"
check_metadata
