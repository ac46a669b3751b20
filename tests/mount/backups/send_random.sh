#!/bin/bash
# Incremental transfers of a random tree between two different clusters: see send_random.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
short_form_cluster 3 3
mounts_need dir_placement=spread

up_and_mount
up_and_mount2 --nodes 3 --shards 2
python3 "$here/send_random.py" "$build" "$seed" "$(sized 7 100)" "$mnt" "$work/cluster" "$mnt2" "$work/cluster2"
gabion2 fsck --metadata >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
