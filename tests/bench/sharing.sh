#!/bin/bash
# Several mounts and an S3 gateway at work in the same directories and files.
#
#   tests/bench/sharing.sh BUILD-FOLDER [ROW...]
#
# The rows are listed in sharing.py. Each runs for SHARING_SECONDS, by default 4.
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
shift

up_and_mount
wait_healthy "at the start"
eval "$(cluster s3)"
for i in {1..8}; do
    cluster mount "$work/mnt$i" "${MOUNT_OPTIONS:-}" >/dev/null
done
python3 "$top/tests/bench/sharing.py" "$work/mnt" "$@"
