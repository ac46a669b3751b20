#!/bin/bash
# A wrong clock on a node, a mount or a gateway is reported. It affects neither file times,
# nor connections, nor expiry. If all clocks are wrong, expiry waits for a confirmation.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/clock_lib.sh
. "$helpers/clock_lib.sh"
N_NODES=3 N_SHARDS=1

# s3 STATEMENT: in Python, with the client `s3` and the arguments `at` of an object
s3() {
    AWS_EC2_METADATA_DISABLED=true no_proxy='*' python3 -c 'import boto3, os
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], region_name="us-east-1")
at = dict(Bucket="docs", Key="key")
'"$1"
}
has_upload() {
    s3 'exit(not s3.list_multipart_uploads(Bucket="docs").get("Uploads"))'
}
has_object() {
    s3 "exit(not s3.list_objects_v2(Bucket='docs', Prefix='$1')['KeyCount'])"
}
lacks_object() {
    s3 "exit(s3.list_objects_v2(Bucket='docs', Prefix='$1')['KeyCount'])"
}
delete_retained() {
    s3 'version = s3.list_object_versions(Bucket="vault")["Versions"][0]["VersionId"]
s3.delete_object(Bucket="vault", Key="key", VersionId=version)' 2>"$work/refusal"
}
in_trash() {
    gabion trash list "/$1" >"$work/trash" || fail "the trash cannot be listed"
    contains "$1/file" <"$work/trash"
}
has_expired() {
    ! in_trash "$1"
}
# discard DIRECTORY PERIOD
discard() {
    mkdir "$mnt/$1"
    echo kept | dd of="$mnt/$1/file" conv=fsync status=none
    gabion trash set "/$1" --keep "$2" >/dev/null
    rm "$mnt/$1/file"
    sync "$mnt/$1"
    in_trash "$1" || fail "$1/file is not in the trash"
}
has_snapshots() {
    [ "$(gabion snapshot list /plan | grep -c auto)" = "$1" ]
}
expiry_lags() {
    { gabion status || true; } | contains -E '^warning: expiry is (29|30)d behind'
}
stamps_now() {
    touch "$mnt/probe" && is_now "$(stat -c %Y "$mnt/probe")"
}
stamps_ahead() {
    touch "$mnt/probe" && is_now $(($(stat -c %Y "$mnt/probe") - 30 * day))
}

up_with_clocks
set_clocks -1800 mount
with_clock mount cluster mount "$mnt" "metrics=127.0.0.1:$((port + 10007))" >/dev/null
eval "$(with_clock gateway cluster s3 ann)"

echo "a mount that starts with a slow clock"
wait_until 60 stamps_now || fail "files get the mount's time"
await_status "'mount $mnt on' in warnings and 's behind the nodes' in warnings and warnings.count('clock') == 1"
has_metric 7 'clock_offset_seconds -1(799|80)' || fail "no metric: $(grep clock "$work/series")"
await_log mount.log "clock is wrong"

echo "steps back, to before the certificates were issued"
set_clocks $((-30 * day)) mount gateway 1
await_status "warnings.count('clock skew: 259') == 3 and 'gateway ' in warnings and 'node 1: ' in warnings"
for id in 2 3; do
    cluster kill $id
    with_clock $id cluster start $id
    wait_healthy "after a restart of node $id"
done
cluster kill 2 # a write now needs new connections to node 3
dd if=/dev/urandom of="$mnt/data" bs=1M count=1 conv=fsync status=none
s3 's3.create_bucket(Bucket="docs"); s3.put_object(**at, Body=bytes(1 << 20))'
with_clock 2 cluster start 2
set_clocks 0 mount 1
await_agreement 1

echo "a slow gateway begins an upload, and a fast one checks its age"
s3 's3.create_multipart_upload(**at)'
set_clocks $((30 * day)) fast
with_clock fast cluster --gateway 2 s3 ann >/dev/null
await_status "'s ahead of the nodes' in warnings"
has_upload || fail "a wrong clock has expired an upload"
cluster stop s3-2

echo "without agreement, expiry waits"
s3 's3.put_object(Bucket="docs", Key="a-week")
s3.put_object(Bucket="docs", Key="overdue")
s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
s3.put_object_lock_configuration(Bucket="vault", ObjectLockConfiguration=dict(
    ObjectLockEnabled="Enabled", Rule=dict(DefaultRetention=dict(Mode="COMPLIANCE", Days=7))))
s3.put_object(Bucket="vault", Key="key")'
discard week 7d
mkdir "$mnt/plan"
gabion snapshot create /week locked >/dev/null
gabion snapshot lock /week@locked --for 7d --yes >/dev/null
gabion snapshot schedule /plan --every 1d --last 1 >/dev/null
wait_until 60 has_snapshots 1 || fail "the schedule takes no snapshot"
set_clocks $((30 * day)) 2
set_clocks $((60 * day)) 3
await_agreement 0
with_clock fast cluster start s3-2
await_log s3-2/log "no majority of the hosts' clocks"
await_status "'no agreed time: only 1 of 3 clocks agree' in warnings"
has_upload || fail "an upload has expired without an agreed time"

echo "all clocks are a month ahead, also after a crash of all nodes"
set_clocks $((30 * day)) 1 3 mount
wait_until 60 expiry_lags || fail "status does not show that expiry waits"
for id in 1 2 3; do cluster kill $id; done
for id in 1 2 3; do with_clock $id cluster start $id; done
await_agreement 1
wait_until 60 expiry_lags || fail "a crash has ended the wait"

echo "and at the first start after an upgrade, without stored clocks"
for id in 1 2 3; do cluster stop $id; done
rm "$work"/cluster/node[123]/data/clock
for id in 1 2 3; do with_clock $id cluster start $id; done
await_agreement 1
wait_until 60 expiry_lags || fail "the first start trusts the date"

echo "and if a node with an empty disk starts first"
for id in 1 2 3; do cluster stop $id; done
rm -r "$work"/cluster/node3/data/*
for id in 3 1 2; do with_clock $id cluster start $id; done
await_agreement 1
wait_healthy "after the replacement of a disk"
expiry_lags || fail "an empty disk trusts the date"
set_clocks $((30 * day)) admin
with_clock admin gabion trash empty /week --before 14d | contains "deleted 0 " || fail "--before trusts the date"
discard brief 3s
wait_until 60 has_expired brief || fail "a period that began after the jump does not end"
wait_until 60 has_snapshots 2 || fail "a snapshot with a wrong date has displaced another"
in_trash week || fail "a wrong date has emptied the trash"
wait_until 60 with_clock fast has_upload 2>/dev/null || fail "a wrong date has expired an upload"
! gabion snapshot delete /week@locked 2>/dev/null || fail "a wrong date has ended a lock"
! with_clock fast delete_retained || fail "a wrong date has ended a retention period"
contains AccessDenied <"$work/refusal" || fail "the deletion fails otherwise: $(cat "$work/refusal")"
with_clock fast s3 's3.put_bucket_lifecycle_configuration(Bucket="docs", LifecycleConfiguration=dict(Rules=[
    dict(Status="Enabled", Filter=dict(Prefix="a-week"), Expiration=dict(Days=7)),
    dict(Status="Enabled", Filter=dict(Prefix="overdue"), Expiration=dict(Date="2020-01-01"))]))'
cluster stop s3-2 # its next pass is far off
with_clock fast cluster start s3-2
wait_until 60 with_clock fast lacks_object overdue || fail "no lifecycle rule is applied"
with_clock fast has_object a-week || fail "a wrong date has applied a lifecycle rule"

echo "the administrator confirms the date"
gabion cluster confirm-time --yes >/dev/null 2>&1 || fail "the time cannot be confirmed"
wait_until 60 has_expired week || fail "the trash does not expire"
wait_until 60 has_snapshots 1 || fail "the old snapshot stays"
gabion snapshot delete /week@locked >/dev/null
cluster stop s3-2 # its next pass is far off
with_clock fast cluster start s3-2
await_log s3-2/log "removed an abandoned upload"
wait_until 60 with_clock fast lacks_object a-week || fail "the lifecycle rule is not applied"
wait_until 60 with_clock fast delete_retained || fail "the retention period does not end: $(cat "$work/refusal")"

echo "each write changes a ctime that is in the future"
wait_until 120 stamps_ahead || fail "the mount does not follow the nodes"
echo 0 | dd of="$mnt/account" conv=fsync status=none
set_clocks 0 1 2 3 mount gateway fast
wait_until 120 stamps_now || fail "the mount does not follow the nodes back"
python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
seen = [os.fstat(fd).st_ctime_ns]
for text in b"1", b"2":
    os.pwrite(fd, text, 0)
    seen.append(os.fstat(fd).st_ctime_ns)
os.fsync(fd)
assert seen[0] < seen[1] < seen[2] == os.fstat(fd).st_ctime_ns, seen' "$mnt/account"
await_status "'clock' not in warnings"
