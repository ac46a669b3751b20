#!/bin/bash
# Writes go on with a narrower code while two of six nodes are down, and the data gets the code of
# its policy when they have returned. Where writing is impossible, only the first call waits.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2
# With SIGNAL=STOP, the two nodes hang instead.
TIMEOUT_S=$(sized 3 30)
LONG_TIMEOUT_S=300 # which no write may wait for
log=$work/cluster/mount.log

# expect_stored PATH CODING: all its data, except what is still in the metadata
expect_stored() {
    gabion tier "$1" --json | python3 -c 'import json, sys
found = {place["stored"] for place in json.load(sys.stdin)["places"]} - {"metadata"}
sys.exit(found != {sys.argv[1]})' "$2" || fail "$1 is not stored as $2: $(gabion tier "$1")"
}

write() {
    dd if="$work/data" of="$mnt/$1" bs=1M conv=fsync status=none
}

create() {
    dd if=/dev/null of="$mnt/new$1" conv=fsync status=none
}

# s3 PATH CURL-OPTION...
s3() {
    curl -q -fsS --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT_URL/$1" "${@:2}"
}

check_files() {
    local file
    diff -r "$work/tree" "$mnt/tree" || fail "$1: the tree differs"
    for file in stream clone buckets/bucket/{long,locked} sealed/{file,clone} .snapshots/outage/removed; do
        cmp "$work/data" "$mnt/$file" || fail "$1: $file differs"
    done
    cmp "$work/short" "$mnt/buckets/bucket/short" || fail "$1: the short object differs"
    cmp -n 1280K "$work/data" "$mnt/appended" || fail "$1: the appended file differs"
}

# fails_thrice_at_once COMMAND: a call that waits takes at least 7/8 of the timeout
n_failures=0
fails_thrice_at_once() {
    local start_us
    for _ in 1 2 3; do
        start_us=${EPOCHREALTIME/[.,]/}
        ! "$1" $((++n_failures)) 2>/dev/null || fail "$1 has succeeded"
        [ $((${EPOCHREALTIME/[.,]/} - start_us)) -lt $((TIMEOUT_S * 1000000 * 3 / 4)) ] || return 1
    done
}

# fail_at_once COMMAND: a busy machine may delay some of the failures
fail_at_once() {
    wait_until 90 fails_thrice_at_once "$1" || fail "each $1 waits for the timeout"
}

mkdir "$work/tree"
cp -a "$top/common" "$top/docs" "$build/ctl/gabion" "$work/tree"
head -c "$(sized 5000K 150M)" /dev/urandom >"$work/data"
head -c 900K "$work/data" >"$work/short"
MOUNT_OPTIONS=hard,timeout=${LONG_TIMEOUT_S}s${MOUNT_OPTIONS:+,$MOUNT_OPTIONS} up_and_mount
eval "$(cluster s3)"
s3 bucket -X PUT -H 'Content-Length: 0' -H 'x-amz-bucket-object-lock-enabled: true'
mkdir "$mnt"/{sealed,wide,copies,bin}
gabion policy "$mnt/sealed" ec:4+2,zstd,encrypted
gabion policy "$mnt/wide" ec:5+1
gabion policy "$mnt/copies" copies:3
gabion trash set "$mnt/bin" --keep 1d >/dev/null

echo "two nodes die during a write, and rsync begins at once"
exec 3>"$mnt/stream"
head -c 3M "$work/data" >&3
signal_nodes "${SIGNAL:-KILL}" 5 6
start=$SECONDS
rsync -a "$work/tree" "$mnt/"
tail -c +$((3 * 1024 * 1024 + 1)) "$work/data" >&3
exec 3>&-
sync "$mnt/stream" "$mnt"
[ $((SECONDS - start)) -lt $LONG_TIMEOUT_S ] || fail "the writes took $((SECONDS - start)) s"
expect_stored /tree ec:2+2
grep -q "new data has a narrower code.* code=ec:2+2 .*unreachable_nodes=[56],[56] " "$log" || fail "the log is silent"

echo "other policies, S3, small synced writes, and data that is kept in other ways"
for name in {sealed,wide,copies}/file removed bin/file; do
    write "$name"
done
expect_stored /sealed ec:2+2,zstd,encrypted
expect_stored /wide ec:3+1
expect_stored /copies copies:3
s3 bucket/short -T "$work/short"
s3 bucket/long -T "$work/data"
s3 bucket/locked -T "$work/data" -H 'x-amz-object-lock-legal-hold: ON' \
    -H "Content-MD5: $(openssl md5 -binary "$work/data" | base64)"
expect_stored /buckets ec:2+2
dd if="$work/data" of="$mnt/appended" bs=32K count=40 oflag=dsync status=none
expect_stored /appended ec:2+2
cp "$mnt/stream" "$mnt/clone"
cp "$mnt/sealed/file" "$mnt/sealed/clone"
gabion snapshot create / outage >/dev/null
rm "$mnt/removed" "$mnt/bin/file"
await_status "s['narrow']['bytes'] > 5 * $(stat -c %s "$work/data") and s['narrow']['writes']
    and s['writes']['data'] == 'ok' and s['repair']['losable_nodes'] <= 0 == s['repair']['lost']"
[[ $(gabion status) == *"narrow: "*" to convert"* ]] || fail "status is silent: $(gabion status)"

echo "under strict_policy, only the first write waits"
gabion config set strict_policy yes >/dev/null
await_status "s['writes']['data'] == 'fail' and not s['narrow']['writes']"
remount
check_files "during the outage"
cluster umount "$mnt"
mount_impatient "$mnt" "timeout=${TIMEOUT_S}s"
! write refused 2>/dev/null || fail "a write was acknowledged with 4 of 6 blocks"
fail_at_once write
grep -q "too few nodes are reachable to store file data policy=ec:4+2 needed=5 reachable=4" "$log" ||
    fail "the log has no reason"
wait_until 30 grep -q "waiting for enough nodes to write data; unreachable are .*:$((port + 5))" "$log" ||
    fail "the log does not show what the mount waits for"

echo "and so does only the first call to a shard without a quorum"
signal_nodes KILL 3 4 ${SIGNAL:+5 6}
! create first 2>/dev/null || fail "a file was created without a quorum"
fail_at_once create
grep -q "too few replicas of a metadata shard are reachable" "$log" || fail "the log has no reason"

echo "the nodes return, and everything is converted"
start_nodes 3 4 5 6
wait_until 60 write resumed 2>/dev/null || fail "writes do not resume"
expect_stored /resumed ec:4+2
await_status "s['narrow']['objects'] == 0 and s['healthy'] and s['repair']['objects'] == 0"
remount
gabion trash restore "$mnt/bin/file" >/dev/null
for path in tree stream clone appended buckets bin; do
    expect_stored "/$path" ec:4+2
done
expect_stored /sealed ec:4+2,zstd,encrypted
expect_stored /wide ec:5+1
cmp "$work/data" "$mnt/wide/file"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "two other nodes die"
cluster umount "$mnt"
signal_nodes KILL 1 2
cluster mount "$mnt" >/dev/null
check_files "after the conversion"
cmp "$work/data" "$mnt/bin/file"
