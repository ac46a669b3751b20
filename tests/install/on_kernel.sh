#!/bin/bash
# Run a command, such as a mount test, in a guest with one of the kernels of kernels.bash. The guest has this
# machine's files and working directory, and no network. Its changes are discarded.
#
#   on_kernel.sh [--root DIR] LINUX COMMAND...    --root: the guest has only the files of DIR
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
system='' directory=$PWD
[ "${1:-}" != --root ] || { system=$2 directory=/ && shift 2; }
: "${2:?usage: on_kernel.sh [--root DIR] LINUX COMMAND...}"
GABION_TEST_LINUX=$1
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
root=${system:-$work/root}
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"
mapfile -t settings < <(env | grep -E '^(GABION_TEST_LONG|MOUNT_OPTIONS|SEED)=')

mkdir -p "$root"
power_on
tail -s 0.1 -n +1 --pid="$container" -f "$work/console" | sed -u 's/\r$//' &
patience=3600 status=0
# shellcheck disable=SC2016 # it is the inner shell that expands this
inside env "${settings[@]}" GABION_TEST_DIR=/run/disk sh -c 'exec >/dev/console 2>&1
    cd "$0" && uname -srm && "$@"
    status=$?
    stty onlcr <&1 # this waits for the output
    exit $status' "$directory" "${@:2}" || status=$?
end_container
wait
exit $status
