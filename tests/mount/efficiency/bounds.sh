#!/bin/bash
# What is stored and what is used stays in bounds: data takes at most 1.52 times its size,
# and fusefs stays under cache_size + 128 MiB while it copies a lot.
#
#   COPIES=n    how often the file is copied
on_disk=1
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1

mib=$(sized 48 1024)
cache_mib=$(sized 32 256)
measured=$(sized blocks/segments blocks) # the index has a fixed cost of some MiB
MOUNT_OPTIONS=cache_size=${cache_mib}M${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}

up_and_mount
stored() {
    du -sc --block-size=1 "$work"/cluster/node*/data/"$measured" | tail -1 | cut -f1
}

before=$(stored)
head -c "${mib}M" /dev/urandom >"$mnt/file"
sync "$mnt"
ratio=$((($(stored) - before) * 1000 / (mib << 20)))
echo "the file takes $ratio / 1000 of its size"
[ $ratio -le 1520 ] || fail "the file takes $ratio / 1000 of its size"

for _ in $(seq "${COPIES:-$(sized 3 8)}"); do
    dd if="$mnt/file" bs=1M status=none | dd of="$mnt/copy" bs=1M conv=notrunc oflag=append status=none
done
peak=$(awk '/^VmHWM/ {print $2}' "/proc/$(mount_pid)/status")
echo "fusefs used at most $((peak / 1024)) MiB"
[ "$peak" -le $(((cache_mib + 128) * 1024)) ] || fail "fusefs used $((peak / 1024)) MiB"
cmp <(head -c "${mib}M" "$mnt/copy") "$mnt/file"
