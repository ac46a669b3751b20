#!/bin/bash
# Walks the table of properties. Its quotas, rules and mirror need clusters of their own.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
N_NODES=3 N_SHARDS=2 MOUNT_OPTIONS=btime

up_and_mount
gabion config set policy ec:2+1 --yes >/dev/null # so that a stronger one exists
up_and_mount2 --nodes 1 --shards 1
admit_mirrors
export GABION_CLUSTER=127.0.0.1:$((port + 1)) GABION_BUILD=$build GABION_S3_MOUNT=$mnt
"$build/gateway/gabion-s3" --cluster "$GABION_CLUSTER" --identity "$GABION_IDENTITY" --listen 127.0.0.1:0 \
    >"$work/gateway.log" 2>&1 &
loads+=($!)
wait_until 120 grep -qw ready "$work/gateway.log" || fail "the gateway is not ready: $(cat "$work/gateway.log")"
GABION_S3_ENDPOINTS=http://127.0.0.1:$(sed -n 's/.* listening .*port=\([0-9]*\).*/\1/p' "$work/gateway.log")
export GABION_S3_ENDPOINTS GABION_SECOND_CLUSTER=127.0.0.1:$((port + 17)) GABION_SECOND_MOUNT=$mnt2
export GABION_SECOND_IDENTITY=$identities2/admin.pem
export GABION_MIRROR_IDENTITY=$work/site-a.pem GABION_SECOND_MIRROR_IDENTITY=$work/site-b.pem
python3 -B "$top/tests/s3/carried.py"
python3 -B "$top/tests/s3/properties.py"
check_metadata
