#!/bin/bash
# All nodes are replaced by a newer build, one after the other, while programs
# work: no call fails, and every byte is right. One of them goes back to the old
# build in between.
#
#   upgrade.sh BUILD-FOLDER             restarts, of one and the same build
#   upgrade.sh BUILD-FOLDER previous    from the previous release, built from git
#                                       into BUILD-FOLDER/previous
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

# The release, a tag or commit, from which nodes can be upgraded to this one.
previous=ed46b31

# build_previous: only the programs
build_previous() {
    local source=$build/previous/$previous
    if [ ! -e "$source/meson.build" ]; then
        mkdir -p "$source"
        git -C "$top" archive "$previous" | tar -x -C "$source"
    fi
    [ -e "$source/build/build.ninja" ] || meson setup "$source/build" "$source" --buildtype=release >/dev/null
    ninja -C "$source/build" --quiet storaged/gabion-storaged fusefs/gabion-fusefs ctl/gabion
    old=$source/build
}

old=$build
if [ "${2:-}" = previous ]; then
    build_previous || fail "$previous cannot be built"
fi

# with BUILD COMMAND...: dev-cluster, with the programs of that build
with() {
    local programs=$1
    shift
    "$top/scripts/dev-cluster" --build "$programs" --dir "$work/cluster" --port "$port" "$@" >/dev/null
}

# replace NODE BUILD: as installing a package does
replace() {
    echo "node $1: $([ "$2" = "$build" ] && echo new || echo old)"
    cluster stop "$1"
    with "$2" start "$1"
    python3 "$here/replicas.py" caught-up "$work/cluster" 120 || fail "node $1 does not catch up"
    check_loads "node $1"
}

with "$old" up
with "$old" mount "$mnt"
mkdir "$work/journal" "$mnt/shared"
for kind in small bulk; do # bulk: files that lie in blocks
    python3 "$here/failover_load.py" "$mnt" "$kind" "$work/journal/$kind" "$seed" "$kind" 2>"$work/load.$kind" &
    loads+=($!)
done
sleep 2 # some work of old nodes alone
for node in 1 2 3; do
    replace "$node" "$build"
done
replace 2 "$old"
for node in 2 4 5 6; do
    replace "$node" "$build"
done
touch "$work/journal/small.stop" "$work/journal/bulk.stop"
end_loads
python3 "$here/failover_check.py" "$mnt" "$work/journal" || fail "something was lost"
wait_whole "after the upgrade"
with "$old" umount "$mnt"
cluster mount "$mnt" >/dev/null # the new one, too
python3 "$here/failover_check.py" "$mnt" "$work/journal" || fail "the new mount finds other files"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
