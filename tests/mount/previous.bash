# Sourced after lib.sh by the tests of upgrades. Sets $old to the build folder of
# the previous release, which is built from git unless GABION_PREVIOUS_BUILD names one.
#
# shellcheck shell=bash disable=SC2154

# The release, a tag or commit, from which nodes can be upgraded to this one.
previous=92a8e1c

build_previous() {
    local source=$build/previous/$previous
    mkdir -p "$build/previous"
    exec 201>"$build/previous/lock" # tests run side by side
    flock 201
    if [ ! -e "$source/meson.build" ]; then
        mkdir -p "$source"
        git -C "$top" archive "$previous" | tar -x -C "$source"
    fi
    [ -e "$source/build/build.ninja" ] ||
        meson setup "$source/build" "$source" --buildtype=plain -Dtests=false >/dev/null
    ninja -C "$source/build" --quiet storaged/gabion-storaged fusefs/gabion-fusefs ctl/gabion
    local rc=$?
    exec 201>&-
    old=$source/build
    return $rc
}

old=$build
if [ -n "${GABION_PREVIOUS_BUILD:-}" ]; then
    old=$GABION_PREVIOUS_BUILD
elif git -C "$top" cat-file -e "$previous^{commit}" 2>/dev/null; then
    build_previous || fail "$previous cannot be built"
else
    echo "commit $previous is not in this checkout's history: testing restarts only"
fi

# with BUILD COMMAND...: dev-cluster, with the programs of that build
with() {
    local programs=$1
    shift
    "$top/scripts/dev-cluster" --build "$programs" --dir "$work/cluster" --port "$port" "$@" >/dev/null
}
