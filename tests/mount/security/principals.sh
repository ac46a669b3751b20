#!/bin/bash
# Who can read what on a server with default settings. principals.py has the table.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/../server/server_lib.sh" "$@"
cp "$build/transfer/gabion-transfer" "$work/bin/"

# A server whose directory is in memory leaves its keys on the disks.
install -d -o 65534 "$work.state/server"
mount --bind "$work.state/server" "$work/state"
start disk{1..4}
gabion client add laptop "$work/state/laptop.pem" >/dev/null 2>&1
gabion client add confined "$work/state/confined.pem" --path /home --owner 1003 >/dev/null 2>&1
gabion client add machine "$work/state/machine.pem" --path /kubernetes >/dev/null 2>&1
cp "$work"/state/*.pem "$work"
GABION_S3_ACCESS_KEY=ann gabion s3 user add ann --owner 1001 --import >/dev/null

protoc-c --proto_path="$top" --descriptor_set_out="$work/csi.pb" "$top/csi/call/csi.proto"
# The fork handlers of gRPC can wait forever.
GRPC_ENABLE_FORK_SUPPORT=0 PYTHONPATH=$top/tests/csi python3 "$here/principals.py" "$build" "$work" 7699
stop
