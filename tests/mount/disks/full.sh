#!/bin/bash
# Full nodes: ENOSPC, nothing half-written, deleting works and gives room again.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

disk_mib=$(sized 48 120)
good_mib=$(sized 4 20)
part_mib=$(sized 16 60)

cluster init
for id in $(node_ids); do
    mkdir "$work/small$id"
    mount -t tmpfs -o "size=${disk_mib}m" gabion-test "$work/small$id"
    rmdir "$work/cluster/node$id/data"
    mkdir "$work/small$id/data"
    ln -s "$work/small$id/data" "$work/cluster/node$id/data"
    echo "reserve = 8M" >>"$work/cluster/node$id/storaged.conf"
done
up_and_mount

# What df tells of the mount, in MiB.
room() {
    df --output=avail -B1M "$mnt" | tail -1
}
size=$(df --output=size -B1M "$mnt" | tail -1)
room_at_first=$(room)

# df_follows MIB: so much less room than at first, within 2 % of the size and what the
# metadata has grown by.
df_follows() {
    local off=$((room_at_first - $(room) - $1))
    [ ${off#-} -le $((size / 50 + $(sized 5 1))) ]
}

echo "keep" >"$mnt/keep"
head -c "${good_mib}M" /dev/urandom >"$work/good"
cp "$work/good" "$mnt/good"
sync "$mnt"

echo "df follows what is written"
for n in 1 2 3; do
    head -c "${part_mib}M" /dev/urandom >"$mnt/part$n"
    sync "$mnt"
    wait_until 60 df_follows $((good_mib + part_mib * n)) || fail "$((good_mib + part_mib * n)) MiB written: $(df -m "$mnt"), $room_at_first available at first"
done
rm "$mnt"/part*
wait_until 60 df_follows "$good_mib" || fail "deleted: $(df -m "$mnt"), $room_at_first available at first"

echo "filling"
if dd if=/dev/urandom of="$mnt/fill" bs=1M count=700 conv=fsync 2>"$work/dd"; then
    fail "700 MiB fit into 6 x $disk_mib MiB at 4+2"
fi
grep -q 'No space left' "$work/dd" || fail "not ENOSPC: $(cat "$work/dd")"
cmp "$work/good" "$mnt/good" || fail "an older file is damaged"
[ "$(cat "$mnt/keep")" = keep ] || fail "a small file is damaged"
# A mount caches the figures for a second, which may be longer than the filling took.
shows_full() {
    [ "$(room)" -lt $((disk_mib / 3)) ]
}
wait_until 60 shows_full || fail "df: $(df -h "$mnt")"

echo "filling with small files: they lie with the metadata"
mkdir "$mnt/small"
# One process writes so fast that the replicas' files lag behind their logs.
n=$(python3 - "$mnt/small" <<'PYTHON'
import errno, os, sys
for n in range(5001):
    try:
        with open(f"{sys.argv[1]}/{n}", "wb") as file:
            file.write(os.urandom(16000))
    except OSError as error:
        assert error.errno == errno.ENOSPC, error
        break
print(n)
PYTHON
)
! grep -H 'disk is full' "$work"/cluster/node*/log || fail "a replica has filled its disk"
[ $n -lt 5000 ] || fail "$n files of 16000 bytes fit into nothing"
[ "$(cat "$mnt/keep")" = keep ] || fail "a small file is damaged"

echo "deleting"
rm -r "$mnt/small"
rm "$mnt/fill"
has_room() {
    cp "$work/good" "$mnt/again" 2>/dev/null && sync "$mnt" && cmp -s "$work/good" "$mnt/again"
}
wait_until 60 has_room || fail "no room after deleting"
restart_all
cmp "$work/good" "$mnt/again"
cmp "$work/good" "$mnt/good"
check_metadata
