#!/bin/bash
# Mounts keep S3 versions without a gateway: also one of a directory inside the bucket, and a confined
# client's. One that is confined below the bucket cannot replace an upload. The default retention
# of what they have written begins once a gateway runs again.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
vault=$mnt/buckets/vault other=$work/other

# s3 PATH [CURL-OPTION...]
s3() {
    curl -q -sSf --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "$AWS_ENDPOINT_URL$1"
}

# ids BUCKET KEY: newest first
ids() {
    s3 "/$1?prefix=${2//\//%2F}&versions=" | grep -oP '<VersionId>\K[^<]+'
}

# expect_versions BUCKET KEY TEXT
expect_versions() {
    local id found=
    for id in $(ids "$1" "$2"); do
        found+=$(s3 "/$1/$2?versionId=$id")
    done
    [ "$found" = "$3" ] || fail "the versions of $1/$2 are '$found' instead of '$3'"
}

# is_locked KEY VERSION
is_locked() {
    s3 "/vault/$1?versionId=$2" -I | contains -i 'x-amz-object-lock-mode: GOVERNANCE'
}

# write_twice CLIENT DIRECTORY
write_twice() {
    mount_as "$1" "$2" "$other"
    echo 2 >"$other/k"
    echo 3 >"$other/k"
    umount "$other"
}

up_and_mount
eval "$(cluster s3)"
mkdir "$other"
add_client plain
add_client confined --path /buckets/home
add_client squashed --path /buckets/home --squash root
for bucket in docs vault; do
    s3 /$bucket -X PUT -H 'x-amz-bucket-object-lock-enabled: true'
done
s3 '/home?versioning=' -X PUT -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
s3 '/vault?object-lock=' -X PUT -d '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>
    <Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>'
add_client below --path /buckets/home/below
s3 /home/below/a/k -X PUT -d 1
s3 /home/k -X PUT -d 1
s3 /home/squashed/k -X PUT -d 1
mkdir -p "$mnt/buckets/docs/a/b"
echo 1 >"$mnt/buckets/docs/a/b/k"
cluster stop s3

write_twice plain /buckets/docs/a/b
write_twice confined /buckets/home
write_twice squashed /buckets/home/squashed
mount_as below /buckets/home/below "$other"
echo 0 >"$other/a/own"
expect_error "Operation not permitted" truncate -s 0 "$other/a/k"
expect_error "Operation not permitted" rm "$other/a/k"
expect_error "Operation not permitted" mv "$other/a/own" "$other/a/k"
expect_error "Operation not permitted" mv "$other/a" "$other/b"
cp -a "$other/a/k" "$other/a/own"
rm "$other/a/own"
umount "$other"
write_twice plain /buckets/home/below/a
echo 1 >"$vault/k"
echo 2 >"$vault/k"
sync "$vault/k"

eval "$(cluster s3)"
expect_versions docs a/b/k 321
expect_versions home k 321
expect_versions home below/a/k 321
expect_versions home squashed/k 321
expect_versions vault k 21
for id in $(ids vault k); do
    wait_until 60 is_locked k "$id" || fail "the version '$(s3 "/vault/k?versionId=$id")' has no default retention"
done
expect_error "Operation not permitted" truncate -s 0 "$vault/k"
expect_error "Operation not permitted" rm "$vault/k"
check_metadata
