#!/bin/bash
# `dev-cluster s3` and `gabion s3 user` on a cluster with TLS, where S3 users can also mount.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh"
short_form_cluster 1 2

# s3 SETTINGS METHOD PATH [OPTION...]: send a signed request without a body, and print the status.
s3() (
    eval "$1"
    curl -q -sS --noproxy '*' -m 120 -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:any:s3 \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -X "$2" -H 'Content-Length: 0' "$AWS_ENDPOINT_URL$3" "${@:4}"
)

# gives STATUS SETTINGS METHOD PATH [OPTION...]
gives() {
    [ "$(s3 "${@:2}")" = "$1" ]
}

expect_error "'up' first" cluster s3
up_and_mount

dev=$(cluster s3)
[ "$(cut -d= -f1 <<<"$dev" | paste -sd,)" = \
    "export AWS_ENDPOINT_URL,export AWS_ACCESS_KEY_ID,export AWS_SECRET_ACCESS_KEY" ] || fail "it printed: $dev"
running=$(cluster pids)
[ "$(cluster s3)" = "$dev" ] && [ "$(cluster pids)" = "$running" ] || fail "a second call changed something"
gives 200 "$dev" PUT /bucket || fail "cannot create a bucket"
[ "$(stat -c %u "$mnt/buckets/bucket")" = "$(id -u)" ] || fail "the bucket does not belong to the caller"
expect_error "invalid user name" cluster s3 'a b'

second=$(cluster s3 --gateway 2)
[ "$second" != "$dev" ] && gives 200 "$second" GET /bucket || fail "no second gateway"
cluster kill s3-2
grep -q '^s3-2 *pid down' <<<"$(cluster status)" || fail "status does not show the killed gateway"
cluster start s3-2
gives 200 "$(cluster s3 --gateway 2)" GET /bucket || fail "the second gateway did not restart"

# A client that mounts keeps its restrictions and its owner, and outlives its key.
add_client ann --path /buckets/ann --owner 1234:50
expect_error "exists with other restrictions" gabion s3 user add ann --mode ro
gabion s3 user add ann >/dev/null
ann=$(cluster s3 ann)
gives 200 "$ann" PUT /ann/key || fail "ann cannot write to her bucket"
gives 403 "$ann" PUT /bucket/key || fail "ann can write to another bucket"
[ "$(stat -c %u:%g "$mnt/buckets/ann/key")" = 1234:50 ] || fail "ann's object has another owner"
expect_error "administrator" gabion s3 user show ann --identity "$work/ann.pem"
gabion s3 user remove ann
wait_until 120 gives 403 "$ann" GET /ann/key || fail "the removed key still works"
grep -q '^ann ' <<<"$(gabion client list)" || fail "the client was removed with its key"

# Users without an owner share a uid. It gives nothing to an account, or to one of them.
gabion s3 user add web --path /buckets/www >/dev/null
gabion s3 user add app >/dev/null
web=$(cluster s3 web) app=$(cluster s3 app)
gives 200 "$web" PUT /www/key && gives 200 "$app" PUT /app && gives 200 "$app" PUT /app/key || fail "cannot store objects"
owners=$(stat -c %u:%g:%a "$mnt"/buckets/{www,app}{,/key} | xargs)
[ "$owners" = "65535:65535:700 65535:65535:600 65535:65535:700 65535:65535:600" ] || fail "owners and modes: $owners"
gives 403 "$app" GET /www/key && gives 403 "$app" PUT /www/other || fail "the shared uid owns a bucket"

# A squashed client cannot end grants, so it must copy their objects out of a bucket.
gives 200 "$dev" PUT /bucket/shared/key -H 'x-amz-grant-read: id=app' && gives 200 "$dev" PUT /bucket/private/key ||
    fail "cannot store objects"
mkdir "$mnt/out" "$work/squashed"
chmod 777 "$mnt"/{out,buckets/bucket{,/shared,/private}}
add_client squashed --squash root
mount_as squashed / "$work/squashed"
move_out() {
    perl -e 'rename $ARGV[0], $ARGV[1] or die "$!\n"' "$work"/squashed/{buckets/bucket,out}/"$1"
}
expect_error "cross-device" move_out shared
move_out private
umount "$work/squashed"
gives 200 "$app" GET /bucket/shared/key || fail "a refused move has ended a grant"

cluster down
[ -z "$(cluster pids)" ] || fail "down left processes running"
