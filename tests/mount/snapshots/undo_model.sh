#!/bin/bash
# The model test of trash, restore, rollback, backups and failover: see tests/undo/model.py.
#
#   [SEED=N] undo_model.sh BUILD-FOLDER [COMMAND[:TROUBLE]...]
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems
mounts_need dir_placement=spread

# start_site CLUSTER MOUNTPOINT: with a filesystem for each node
start_site() {
    local id
    "$1" init --nodes 3 --shards 2 --set-node reserve=64M
    for id in 1 2 3; do
        mount --mkdir -t tmpfs -o size=400m gabion-test "$work/$1/disk$id"
        mv "$work/$1/node$id/data" "$work/$1/disk$id"
        ln -s "$work/$1/disk$id/data" "$work/$1/node$id/data"
    done
    "$1" up >/dev/null
    await_new_cluster "$work/$1"
    mkdir -p "$2" "$2.reader"
    "$1" mount "$2" >/dev/null
    "$1" mount "$2.reader" btime >/dev/null
}

start_site cluster "$mnt"
start_site cluster2 "$mnt2"
admit_mirrors
PYTHONPATH=$top/tests python3 -m undo.model "$build" "$work" "$port" "$seed" "${@:2}"
check_metadata
gabion2 fsck --metadata >"$work/fsck" || fail "fsck of the second site: $(cat "$work/fsck")"
