#!/bin/bash
# A bucket that release 0.2 has written, on a cluster without keys: see upgrade.py.
#
# former_bucket.tar.xz has that cluster. To record it again, run this test with the build folder
# of that release and RECORD=1.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh"
stored=$top/tests/releases/former_bucket.tar.xz
N_NODES=1 N_SHARDS=2
without_tls

# The stored cluster map has this port. Runs that share a network namespace take turns.
port=12704
exec 200</proc/self/ns/net
flock 200
export GABION_BUILD=$build GABION_CLUSTER=127.0.0.1:$((port + 1))
export GABION_S3_ENDPOINTS='' GABION_S3_MOUNT=$mnt GABION_S3_STATE=$work/state

if [ -n "${RECORD:-}" ]; then
    cluster up >/dev/null
    wait_until 120 shards_have_level 2 || fail "the old feature level does not rise"
    cluster mount "$mnt" >/dev/null
    python3 -B "$top/tests/s3/upgrade.py" Before || fail "the old release"
    cluster down
    sed -i "s,$work,WORK," "$work/cluster/node1/storaged.conf"
    (cd "$work" && tar -cSJf "$stored" state cluster/{cluster.conf,node1/{storaged.conf,data}})
    exit
fi

tar -xf "$stored" -C "$work"
sed -i "s,WORK,$work," "$work/cluster/node1/storaged.conf"
cluster up >/dev/null
cluster mount "$mnt" >/dev/null
python3 -B "$top/tests/s3/upgrade.py" After || fail "after the upgrade"
check_metadata
