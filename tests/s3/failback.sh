#!/bin/bash
# gabion mirror check; a failback to a site with locked versions that it never sent; a failover to a
# full site.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
N_NODES=1 N_SHARDS=2
disk=$work/disk

# s3 CLUSTER PYTHON
s3() (
    eval "$("$1" s3 ann)"
    python3 -c 'import boto3, datetime, os, sys
s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], region_name="us-east-1")
def put(key, body):
    s3.put_object(Bucket="docs", Key=key, Body=body, ObjectLockMode="COMPLIANCE",
                  ObjectLockRetainUntilDate=datetime.datetime.now() + datetime.timedelta(700))
def read(key):
    found = [s3.get_object(Bucket="docs", Key=key, VersionId=version["VersionId"])
             for version in s3.list_object_versions(Bucket="docs", Prefix=key)["Versions"]]
    return [version["Body"].read() for version in found if "ObjectLockMode" in version]
exec(sys.argv[1])' "$2"
)

# lacks TEXT: a finding of the second site's check
lacks() {
    local said
    ! said=$(gabion2 mirror check 2>&1) && [[ $said == *"$1"* ]]
}

mkdir "$disk"
mount -t tmpfs -o size=250m gabion-test "$disk"
up_and_mount
cluster2 init --nodes 1 --shards 2 --set-node reserve=32M >/dev/null
sed -i "s#^data = .*#data = $disk#" "$work/cluster2/node1/storaged.conf"
up_and_mount2
admit_mirrors
gabion volume create /buckets
s3 cluster 's3.create_bucket(Bucket="docs", ObjectLockEnabledForBucket=True); put("old", "common")'
gabion volume create /buckets/docs/dir # its keys have copies in the history, not links
gabion volume create /buckets/team/bob

echo "what a failover would lack"
add_mirror2 "127.0.0.1:$((port + 1)):/buckets" /buckets
lacks "no recovery point" || fail "the check misses the data"
gabion snapshot create /buckets one
gabion2 mirror run --once
lacks "user: ann" || fail "the check misses the user"
gabion2 s3 user add ann --path /buckets --owner 0:0 >/dev/null
gabion2 mirror check
for site in gabion gabion2; do
    $site s3 user add bob --path /buckets/team/bob >/dev/null
done

echo "a locked version is unreadable during the last transfer"
s3 cluster 'put("rotten", os.urandom(1 << 18) + b"rotten-sector" + os.urandom(1 << 18))'
replace rotten-sector ROTTEN-SECTOR "$work/cluster/node1/data"
gabion snapshot create /buckets incomplete
! gabion2 mirror run --once || fail "the version is readable"
replace ROTTEN-SECTOR rotten-sector "$work/cluster/node1/data"

echo "both sites lock versions of the same keys"
s3 cluster 'put("old", "a"); put("dir/late", "a"); put("only/here", "a")'
gabion2 mirror promote /buckets
s3 cluster2 'put("old", "b"); put("dir/late", "b"); put("rotten", "b")'
add_mirror "127.0.0.1:$((port + 17)):/buckets" /buckets
gabion mirror switch /buckets --source-admin "$identities2/admin.pem" --reverse-identity "$work/site-b.pem" 2>&1 |
    contains "keeps locked object versions"
versions='found = read("old"), read("dir/late"), read("only/here")
assert found == ([b"b", b"a", b"common"], [b"b", b"a"], [b"a"]), found
assert b"rotten-sector" in read("rotten")[1]'
s3 cluster "$versions"

echo "a promotion during a full transfer keeps all locks"
echo thesis >"$mnt/buckets/file"
head -c 12M /dev/urandom >"$mnt/buckets/slow"
sync "$mnt/buckets/slow" # a snapshot waits only 5 s for a flush
gabion snapshot schedule /buckets --off
for name in {1..8} two; do
    gabion snapshot create /buckets "$name" >/dev/null # the mirror skips to the last
done
gabion2 snapshot delete /buckets@one
gabion2 snapshot delete /buckets@incomplete
add_mirror2 "127.0.0.1:$((port + 1)):/buckets" /buckets --bandwidth 16K
start_mirror $((port + 17))
wait_until 90 test -e "$mnt2/buckets/slow" || fail "the transfer does not begin"
stop_mirror
gabion2 mirror promote /buckets
s3 cluster2 'assert read("old") == [b"b", b"common"]'

echo "the second site gets the versions that it never had"
add_mirror2 "127.0.0.1:$((port + 1)):/buckets" /buckets
gabion2 mirror run --once
diff -r "$mnt/buckets" "$mnt2/buckets"
s3 cluster2 "$versions"

echo "a user keeps its volume through full transfers, but not if the source replaces that"
gabion2 mirror check
gabion s3 user remove bob
rmdir "$mnt/buckets/team/bob"
gabion s3 user add bob --path /buckets/team/bob >/dev/null
gabion snapshot create /buckets replaced
gabion2 mirror run --once
lacks "bob is confined to an earlier" || fail "the check misses the removed volume"

echo "a full site is promoted"
fallocate -l $(($(df --output=avail -B1 "$disk" | tail -1) - (40 << 20))) "$disk/other"
rm "$mnt/buckets/file"
head -c 24M /dev/urandom >"$mnt/buckets/large"
sync "$mnt/buckets/large"
gabion snapshot create /buckets three
! said=$(gabion2 mirror run --once 2>&1) || fail "the site is not full"
[[ ${said##*$'\n'} == "gabion: mirror /buckets: "*"space"* ]] || fail "the mirror said: $said"
wait_until 120 lacks "space: " || fail "the check misses the space"
gabion2 mirror promote /buckets
diff -r "$mnt/buckets/.snapshots/replaced" "$mnt2/buckets"

echo "after a promotion, no stream lifts a compliance lock"
rm "$disk/other"
gabion snapshot create /buckets/team empty
gabion send /buckets/team@empty >"$work/empty"
replace_all() {
    gabion2 receive /buckets --force <"$work/empty"
}
wait_until 60 replace_all || fail "the stream is refused"
grep -rq common "$mnt2/buckets/docs" || fail "a locked version is gone"
