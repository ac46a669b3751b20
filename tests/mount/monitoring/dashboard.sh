#!/bin/bash
# The dashboard in headless Chromium: a cluster that is healthy, degraded, rebuilding, without a
# quorum and unreachable. See dashboard.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=2

mnt="$work/<img>&amp;"
mkdir "$mnt"
up_and_mount
cluster s3 >/dev/null
wait_healthy "at the start"
GABION_CLUSTER=127.0.0.1:$((port + 1)) python3 -B "$here/dashboard.py" "$build" "$work/cluster" "$mnt"
