# Sourced by the tests of gabion-csi: a cluster with TLS, and a mount by a client that is confined to /kubernetes.
#
# shellcheck shell=bash disable=SC2034
# shellcheck source=tests/mount/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../mount/lib.sh"

short_form_cluster 3 2
cluster init
for id in $(node_ids); do # disks that a test can fill
    mount --mkdir -t tmpfs -o size=256m gabion-test "$work/disk$id"
    mv "$work/cluster/node$id/data" "$work/disk$id"
    ln -s "$work/disk$id/data" "$work/cluster/node$id/data"
    echo "reserve = 64M" >>"$work/cluster/node$id/storaged.conf"
done
start_cluster
add_client machine --path /kubernetes >/dev/null

# run_client SCRIPT [ARGUMENT...]: see client.py
run_client() {
    protoc-c --proto_path="$top" --descriptor_set_out="$work/csi.pb" "$top/csi/call/csi.proto"
    python3 "$top/tests/csi/$1" "$build" "$work" "$port" "${@:2}"
}
