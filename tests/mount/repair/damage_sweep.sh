#!/bin/bash
# Damage to any one file of a node serves no wrong byte, loses nothing, shows in
# the status and is repaired without a command. See docs/fault-testing.md.
#
#   damage_sweep.sh BUILD-FOLDER                 a few cases, chosen by $SEED
#   damage_sweep.sh BUILD-FOLDER all [--jobs N]  all cases
#   damage_sweep.sh BUILD-FOLDER KIND[:DAMAGE[:ROLE[:STATE]]]... [--jobs N] [--sample N]
#
# With --filesystem ext4 or xfs, the nodes run on a new filesystem of that type.
# With --sectors N, the damage is an unreadable sector: the first and last of each kind of file,
# and N random ones.
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
shift

if ! unshare --net true 2>"$work/why"; then
    echo "SKIP: needs a network namespace: $(cat "$work/why")"
    exit 77
fi
if [[ " $* " == *" --sectors "* ]] && ! losetup --find >/dev/null 2>"$work/why"; then
    echo "SKIP: needs loop devices: $(cat "$work/why")"
    exit 77
fi
[ $# -gt 0 ] || set -- --sample 4 --jobs 2
[ "$1" != all ] || shift

cluster init # only for the identities, which all clusters share

# The clusters use fixed ports on a loopback interface of their own.
PYTHONPATH=$top/tests unshare --net \
    sh -c 'ip link set lo up && exec "$@"' sh "$top/tests/faults/private_mounts.sh" \
    python3 -B -m faults.sweep --build "$build" --work "$work" --seed "$seed" \
    --logs "$build/fault-logs/sweep-$seed" "$@"
