#!/bin/bash
# ENOSPC means that the live data does not fit, and dead space returns by itself.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/disks/small_disks.sh
. "$here/small_disks.sh"
short_form_cluster 1 2
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

up_on_small_disks "$(sized 200 256)"

echo "an idle cluster returns the space of objects that are mostly live"
gabion config set rewrite_after never >/dev/null
fill_image 40
overwrite "$live_mib" 64 0.3
! has_few_dead_bytes || fail "only $(dead_permille) per thousand are dead"
gabion config set rewrite_after 5s >/dev/null
wait_until 120 has_few_dead_bytes || fail "$(dead_permille) per thousand stay dead"
overwrite

echo "data that is overwritten before its commit is freed too"
overwrite 4 1024 10
wait_until 120 has_few_dead_bytes || fail "$(dead_permille) per thousand stay dead"
gabion config set rewrite_after 10min >/dev/null

echo "a file that fills 85 % can be overwritten"
fill_image 85
for piece_kib in 1024 64; do
    overwrite "$live_mib" $piece_kib "$(sized 0.5 3)" || fail "in pieces of $piece_kib KiB"
done
overwrite "$live_mib" 4 "$(sized 0.1 0.2)" || fail "in pieces of 4 KiB"

echo "the Raft log leaves the room to file data"
python3 - "$mnt/small" "$work"/cluster/node1/data/meta/raft.db <<'END'
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for _ in range(600):
    os.pwrite(fd, os.urandom(16000), 0)
    os.fsync(fd)
assert os.path.getsize(sys.argv[2]) < 5 << 20, f"raft.db has {os.path.getsize(sys.argv[2])} bytes"
END

echo "only what does not fit is refused"
add_tenth() {
    dd if=/dev/urandom of="$mnt/$1" bs=1M count=$((offered_mib / 10)) conv=fsync 2>"$work/dd"
}
add_tenth more || fail "95 % do not fit: $(cat "$work/dd")"
! add_tenth too-much || fail "105 % fit"
grep -q 'No space left' "$work/dd" || fail "not ENOSPC: $(cat "$work/dd")"
rm "$mnt/too-much"
remount
overwrite
check_metadata
