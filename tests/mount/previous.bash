# Sourced after lib.sh by the tests of upgrades, with the number of a release from 0.6.0
# on as its argument. Sets $old to the build folder of that release, which is
# built from git unless GABION_PREVIOUS_BUILD names a build to use instead.
# Its gateway is built only if $needs_old_gateway is set, and gabion-transfer with $needs_old_transfer.
#
# shellcheck shell=bash disable=SC2034,SC2154

# shellcheck source=tests/releases/releases.bash
. "$top/tests/releases/releases.bash"
previous=$(commit_of "$1")

build_previous() {
    local source=$build/previous/$previous
    mkdir -p "$build/previous"
    exec 201>"$build/previous/$previous.lock" # tests run side by side
    flock 201
    if [ ! -e "$source/meson.build" ]; then
        mkdir -p "$source"
        git -C "$top" archive "$previous" | tar -x -C "$source"
    fi
    # The build outlasts this test, so it must not use the python3 in $work.
    [ -e "$source/build/build.ninja" ] ||
        PATH=${PATH//"$work/bin:"/} CC=$("$top/scripts/compiler") meson setup "$source/build" "$source" --buildtype=plain -Dtests=false >/dev/null
    local targets=(storaged/gabion-storaged fusefs/gabion-fusefs ctl/gabion)
    [ -z "${needs_old_gateway:-}" ] || targets+=(gateway/gabion-s3)
    [ -z "${needs_old_transfer:-}" ] || targets+=(transfer/gabion-transfer)
    ninja -C "$source/build" --quiet "${targets[@]}"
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
    echo "SKIP: commit $previous is not in this checkout's history: testing restarts only"
fi

# with BUILD COMMAND...: dev-cluster, with the programs of that build
with() {
    build=$1 cluster "${@:2}" >/dev/null
}
