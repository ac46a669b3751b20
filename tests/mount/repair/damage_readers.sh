#!/bin/bash
# The S3 gateway, `send` and the rewriter report the damage that they meet, here in compressed
# and encrypted data.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

# s3 PATH [CURL-OPTION...]
s3() {
    curl -q -fsS --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "${@:2}" "$AWS_ENDPOINT_URL$1"
}

read_objects() {
    local i
    for i in {1..12}; do
        s3 "/bucket/$i" | cmp - "$work/file" || fail "object $i is wrong"
    done
}

# reports NODE COMMAND...: damage the first stripes on the node, and let the command read them.
reports() {
    local errors="any(disk['node'] == $1 for disk in s['disk_errors'])"
    await_status "not $errors"
    python3 "$helpers/inventory.py" rot "$work/cluster/node$1/data" 1
    "${@:2}" >/dev/null
    await_status "$errors"
    wait_healthy "after ${*:2}"
    # No reader has needed the parity blocks.
    gabion scrub --now >/dev/null || true
    wait_healthy "after the scrub"
}

up_and_mount --nodes 3 --shards 1 --set scrub_period=0
eval "$(cluster s3)"
s3 /bucket -X PUT -H 'Content-Length: 0'
gabion policy /buckets/bucket ec:2+1,zstd,encrypted >/dev/null
head -c 600K /dev/urandom | base32 >"$work/file"
for i in {1..12}; do
    dd if="$work/file" of="$mnt/buckets/bucket/$i" bs=1M conv=fsync status=none
done
wait_healthy "at the start"

reports 1 read_objects
reports 2 gabion send /buckets/bucket --to "$work/backup" --plaintext
reports 3 gabion policy /buckets/bucket copies:2,encrypted -R
read_objects
gabion fsck >"$work/fsck" || fail "damage remains: $(cat "$work/fsck")"
