#!/bin/bash
# Power cuts with torn writes, during mv and rsync --remove-source-files, damage no file. A mount
# that survives the cut loses nothing. See docs/fault-testing.md.
#
#   power_cuts.sh BUILD-FOLDER [CUTS] [--only nodes|everything] [--filesystem ext4|xfs]
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
shift
[[ ${1:-} == [0-9]* ]] || set -- "$(sized 2 200)" "$@"

if ! losetup --find >/dev/null 2>"$work/why"; then
    echo "SKIP: needs loop devices: $(cat "$work/why")"
    exit 77
fi
[ -x "$build/tests/bench/hdd" ] || fail "tests/bench/hdd is not built"

N_SHARDS=2
cluster init
PYTHONPATH=$top/tests "$top/tests/faults/private_mounts.sh" \
    python3 -B -m faults.power_cuts --build "$build" --work "$work" --seed "$seed" \
    --logs "$build/fault-logs/power-$seed" "$@"
