#!/bin/bash
# Run one test in a network and a mount namespace of its own, so that tests that run side by side
# cannot take each other's ports or keep each other's mounts alive. Its /tmp is in memory, so that
# they do not wait for each other's disk syncs.
#
#   isolate.sh COMMAND...
set -eu

if [ "${1:-}" != --inside ]; then
    unshare --net --mount true 2>/dev/null || exec "$@" # not root
    exec unshare --net --mount "$0" --inside "$@"
fi
shift
ip link set lo up
# The kernel may divide the processors among sessions (autogroup in sched(7)), and each daemon has
# its own. A test with several servers in its session would starve beside the others.
if [ -n "${GABION_SESSION_NICE:-}" ] && [ "$(ps -o sid= $$)" -eq $$ ]; then
    echo "$GABION_SESSION_NICE" 2>/dev/null >/proc/self/autogroup || true
fi
# The sources and the build may be in /tmp too. They stay visible there.
top=$(realpath "$(dirname "$0")/..")
cwd=$(pwd -P)
repository=$(git -C "$top" rev-parse --path-format=absolute --git-common-dir 2>/dev/null || true)
mapfile -t kept < <(printf '%s\n' "$top" "$cwd" "$repository" | LC_ALL=C sort) # parents first
exec {old_tmp}</tmp
mount -t tmpfs tmpfs /tmp
for dir in "${kept[@]}"; do
    if [[ $dir == /tmp/* && ! -e $dir ]]; then
        mount --mkdir --no-canonicalize --bind "/proc/self/fd/$old_tmp/${dir#/tmp/}" "$dir"
    fi
done
exec {old_tmp}<&-
cd "$cwd"
export XDG_STATE_HOME=/tmp/state # where clients record their sessions
exec "$@"
