#!/bin/bash
# A bucket that release f6ad5198 has written, on a cluster without keys: see upgrade.py.
#
#   upgrade.sh BUILD-FOLDER
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh"
needs_old_gateway=1
# shellcheck source=tests/mount/previous.bash
. "$top/tests/mount/previous.bash" f6ad5198

N_NODES=3 N_SHARDS=2
GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES)))
export GABION_CLUSTER GABION_S3_ENDPOINTS='' GABION_S3_MOUNT=$mnt GABION_S3_STATE=$work/state

# That release does not log every migration, which up_and_mount would wait for.
build=$old cluster init
drop_keys
build=$old cluster up >/dev/null
wait_until 120 shards_have_level 2 || fail "the old feature level does not rise"
build=$old wait_healthy "the old release"
build=$old cluster mount "$mnt" >/dev/null
GABION_BUILD=$old python3 -B "$top/tests/s3/upgrade.py" Before || fail "the old release"
GABION_BUILD=$build python3 -B "$top/tests/s3/upgrade.py" During || fail "a new gateway on old nodes"
build=$old cluster down
up_and_mount
wait_until 120 shards_have_level "$newest_level" || fail "the shards are not migrated"
GABION_BUILD=$build python3 -B "$top/tests/s3/upgrade.py" After || fail "after the upgrade"
check_metadata
