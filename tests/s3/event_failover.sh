#!/bin/bash
# Runs event_failover.py, which kills nodes and fills their disk, and so needs a cluster of its own.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
N_NODES=3 N_SHARDS=3
mounts_need dir_placement=spread
[ "$(id -u)" -eq 0 ] || exit 77 # needs a small filesystem

export GABION_METADATA_DISK=$work/ssd
cluster init --set-node reserve=96M
mkdir "$work/ssd"
mount -t tmpfs -o size=600m,mode=755 gabion-test "$work/ssd"
for id in $(node_ids); do
    echo "metadata = $work/ssd" >>"$work/cluster/node$id/storaged.conf"
done
up_and_mount
GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES)))
export GABION_CLUSTER GABION_BUILD=$build GABION_S3_MOUNT=$mnt GABION_S3_DISKS=$work/cluster
eval "$(cluster s3)"
GABION_S3_ENDPOINTS=${AWS_ENDPOINT_URL:?} python3 -B "$top/tests/s3/event_failover.py"
check_metadata
