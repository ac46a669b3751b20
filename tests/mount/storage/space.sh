#!/bin/bash
# What is deleted gives its space back: files of so many MiB, some
# large, many small, are written, seen on the nodes' disks with the parity that
# the policy asks for, and deleted. Within five minutes the disks are as before.
#
#   space.sh BUILD-FOLDER [MIB]
on_disk=1 # holes are punched there as they are for users
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1
mib=${2:-$(sized 32 1024)}
large_mib=$(sized 8 64)
measured=$(sized blocks/segments blocks) # the index has a fixed cost of some MiB

# MiB that the nodes' segments have on their disks.
stored() {
    du -cm "$work"/cluster/node*/data/"$measured" | tail -1 | cut -f1
}

is_back() {
    [ "$(stored)" -le $((before + 1 + mib * 3 / 2 / 50)) ]
}

up_and_mount
before=$(stored)
head -c "${large_mib}M" /dev/urandom >"$work/large"
head -c 100K /dev/urandom >"$work/small"

echo "writing $mib MiB"
mkdir "$mnt/files"
for ((i = 0; i < mib / large_mib - 1; i++)); do
    cp "$work/large" "$mnt/files/large$i"
done
for ((i = 0; i < large_mib * 1024 / 100; i++)); do
    cp "$work/small" "$mnt/files/small$i"
done
sync "$mnt"
wait_healthy "after the writes" # they may have skipped a slow node
grown=$(($(stored) - before))
echo "$grown MiB on the disks"
[ $grown -ge $((mib * 3 / 2 * 98 / 100)) ] || fail "less than 4+2 is stored"
[ $grown -le $((mib * 3 / 2 * 106 / 100)) ] || fail "more than 4+2 is stored"

echo "deleting"
rm -r "$mnt/files"
start=$SECONDS
wait_until 300 is_back || fail "$(($(stored) - before)) of $grown MiB are still there"
echo "space was back after $((SECONDS - start)) s"
check_metadata
