#!/bin/bash
# An append that a full cluster has refused stays readable on its mount until another mount
# writes in its place. From then on it hides nothing of the other record.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
[ "$(id -u)" -eq 0 ] || exit 77 # needs a small filesystem
N_NODES=1 N_SHARDS=1
other=$work/other
disk=$work/cluster/node1/data

cluster init --set-node reserve=256M
mount -t tmpfs -o size=250m,mode=700 gabion-test "$disk" # room for metadata, but not for blocks
up_and_mount
cluster mount "$other" >/dev/null
python3 "$here/failed_append.py" "$mnt" "$other" || fail "a failed append hides data"
