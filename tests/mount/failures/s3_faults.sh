#!/bin/bash
# Two S3 gateways and a mount are linearizable per key and never show a partial object,
# while nodes and gateways are killed and clocks jump. See docs/fault-testing.md.
#
#   [GABION_TEST_LONG=1] s3_faults.sh BUILD-FOLDER [ROUNDS]
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh"

short_form_cluster 3 4
mounts_need dir_placement=spread
up_and_mount
wait_healthy "at the start"

GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES)))
export GABION_CLUSTER GABION_BUILD=$build GABION_S3_MOUNT=$mnt GABION_S3_ENDPOINTS=''

PYTHONPATH=$top/tests python3 -B -m faults.s3_rounds \
    "$seed" "${2:-$(sized 5 60)}" "$N_NODES" "$build/fault-logs/s3-$seed" \
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster"
check_metadata
