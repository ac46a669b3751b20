#!/bin/bash
# Overlapping faults of every kind, under load from three mounts, lose and alter
# nothing that is guaranteed. See docs/fault-testing.md.
#
#   combined_faults.sh BUILD-FOLDER [FAULTS] [--without KIND]... [--only KIND]...
#                      [--filesystem ext4|xfs] [--interval SECONDS] [--dense] [--debug]
#                      [--policy ec:K+M] [--replicas N]
#
# Without arguments: one lasting fault, then one of each kind in quick succession.
# The cluster has K+M+1 nodes, and by default ec:4+2 and 2M+1 metadata replicas.
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
shift
[ $# -gt 0 ] || set -- --interval 0.7
policy=ec:4+2 replicas='' others=()
while [ $# -gt 0 ]; do
    case $1 in
    --policy) policy=${2:?needs ec:K+M} && shift ;;
    --replicas) replicas=${2:?needs a number} && shift ;;
    *) others+=("$1") ;;
    esac
    shift
done
[[ $policy =~ ^ec:([2-9]|1[0-6])\+([2-7])$ ]] || fail "--policy takes ec:K+M, with K from 2 to 16 and M from 2 to 7"
k=${BASH_REMATCH[1]} m=${BASH_REMATCH[2]}
replicas=${replicas:-$((2 * m + 1))}
set -- "${others[@]}" --layout "$k" "$m" "$replicas"
N_NODES=$((k + m + 1))
# The test itself runs on host 100, which is never cut off. The mounts run on 101 to 103.
hosts="$(node_ids) 100 101 102 103"

# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
# shellcheck source=tests/mount/link_faults.sh
. "$helpers/link_faults.sh"

if ! losetup --find >/dev/null 2>"$work/why"; then
    echo "SKIP: needs loop devices: $(cat "$work/why")"
    exit 77
fi
[ -f "$build/tests/mount/libskew_clock.so" ] || fail "tests/mount/libskew_clock.so is not built"
[ -x "$build/tests/bench/hdd" ] || fail "tests/bench/hdd is not built"

make_faulty_network
make_config "id = 1234567812345678" "policy = $policy" "replicas = $replicas" "shards = 4" "dead_after = 10" \
    "scrub_period = 30" "rewrite_after = 3" "orphan_after = 5"
for id in $(node_ids); do
    echo "reserve = 16M" >>"$work/cluster/node$id/storaged.conf"
done

PYTHONPATH=$top/tests inside 100 "$top/tests/faults/private_mounts.sh" \
    python3 -B -m faults.combined --build "$build" --work "$work" --seed "$seed" \
    --logs "$build/fault-logs/combined-$seed" --namespaces "$(network_of '')" "$@"
