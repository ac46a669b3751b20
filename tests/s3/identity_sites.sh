#!/bin/bash
# S3 users with policies and several keys, through a stored backup, a mirror, a failback and a restore of the metadata.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
N_NODES=1 N_SHARDS=1
PATH=$build/storaged:$PATH # for gabion restore

# gives STATUS URL KEYS METHOD PATH
gives() (
    eval "$3"
    [ "$(curl -q -sS --noproxy '*' -m 120 -o /dev/null -w '%{http_code}' --aws-sigv4 aws:amz:any:s3 \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -X "$4" -H 'Content-Length: 0' "$2$5")" = "$1" ]
)

expect() {
    wait_until 60 gives "$@" || fail "$4 $5 at $2 does not give $1 with ${3%%$'\n'*}"
}

# allow ACTION RESOURCE
allow() {
    echo '{"Statement": {"Effect": "Allow", "Action": "'"$1"'", "Resource": "arn:aws:s3:::'"$2"'"}}'
}

# has_identities URL: ann has her policy, and her second key is narrower
has_identities() {
    expect 200 "$1" "$ann" GET /docs/ann/a
    expect 403 "$1" "$ann" GET /docs/other
    expect 200 "$1" "$ann" GET '/docs/ann/a?acl='
    expect 200 "$1" "$reader" GET /docs/ann/a
    expect 403 "$1" "$reader" GET '/docs/ann/a?acl='
}

# has_user GABION NAME
has_user() {
    "$1" s3 user keys "$2" >/dev/null 2>&1
}

key_id() {
    sed -n 's/.*KEY_ID=//p' <<<"$1"
}

# renew_site_b [IDENTITY...]: replace the second cluster by an empty one, with these files of the first
renew_site_b() {
    cluster2 down
    rm -rf "$work/cluster2"
    cluster2 init --nodes 1 --shards 1 >/dev/null
    [ $# -eq 0 ] || cp "$@" "$identities2"
    up_and_mount2
}

transfer() {
    gabion snapshot create /buckets "$1" >/dev/null
    gabion2 mirror run --once
}

up_and_mount
up_and_mount2 --nodes 1 --shards 1
admit_mirrors
gabion volume create /buckets
dev=$(cluster s3)
a=$(sed -n 's/.*URL=//p' <<<"$dev")
for path in /docs /docs/ann/a /docs/other; do
    expect 200 "$a" "$dev" PUT $path
done
ann=$(gabion s3 user add ann)
gabion s3 user policy ann <(allow 's3:*' 'docs/ann/*')
reader=$(gabion s3 user add-key ann --policy <(allow s3:GetObject '*') --expires 30d)
bob=$(GABION_S3_ACCESS_KEY=bob GABION_S3_SECRET_KEY=bob-secret gabion s3 user add bob --import --path /buckets/docs/ann --mode ro)
gus=$(GABION_S3_ACCESS_KEY=gus GABION_S3_SECRET_KEY=gus-secret gabion s3 user add gus --import)
for name in carl dora eve fred; do
    gabion s3 user add $name >/dev/null
done
gabion s3 user trust ann --issuer https://issuer.invalid --audience gabion --subject job >/dev/null
has_identities "$a"
gabion send /buckets --to "$work/stored" >/dev/null

echo "without the secret, no user is copied, and the check names a missing policy"
add_mirror2 "127.0.0.1:$((port + 1)):/buckets" /buckets
transfer one
[ -z "$(gabion2 s3 user list)" ] || fail "users were copied without the secret"
gabion2 s3 user add ann >/dev/null
! said=$(gabion2 mirror check 2>&1) && [[ $said == *"ann has another policy"* ]] || fail "the check said: $said"

echo "a mirror copies the users, and follows their changes"
export GABION_S3_SECRETS=$work/secrets
echo nonsense >"$GABION_S3_SECRETS"
expect_error "secrets:1: expected a line" transfer bad
printf '# site A\r\n%s\r\n' "$(gabion s3 user secret)" >"$GABION_S3_SECRETS"
transfer two
b=$(cluster2 s3 | sed -n 's/.*URL=//p')
has_identities "$b"
expect 200 "$b" "$bob" GET /docs/ann/a
expect 403 "$b" "$bob" GET /docs/other
[ "$(gabion2 s3 user keys ann)" = "$(gabion s3 user keys ann)" ] || fail "the keys differ"
gabion2 mirror check
gabion send /buckets --to "$work/with-fred" >/dev/null
gabion s3 user remove fred
transfer only-a-removal
gabion2 receive /with-fred --from "$work/with-fred" >/dev/null
! has_user gabion2 fred || fail "an older backup has brought fred back"
gabion2 s3 user remove eve
gabion s3 user rotate eve >/dev/null
gabion2 s3 user remove-key gus "$(key_id "$gus")"
transfer again
! has_user gabion2 eve || fail "the mirror has brought eve back"
[ -z "$(gabion2 s3 user keys gus)" ] || fail "the mirror has brought a key back"
former=$reader
reader=$(gabion s3 user rotate ann --key "$(key_id "$reader")")
gabion s3 user remove bob
transfer three
has_identities "$b"
expect 403 "$b" "$former" GET /docs/ann/a
expect 403 "$b" "$bob" GET /docs/ann/a
gabion2 mirror promote /buckets
expect 200 "$b" "$ann" PUT /docs/ann/b
expect 403 "$b" "$reader" PUT /docs/ann/b

echo "an older backup brings back no key at either site"
for site in gabion gabion2; do
    $site receive /older --from "$work/stored" >/dev/null
    ! has_user $site bob || fail "$site has bob again"
done

echo "a failback removes the users that the second site has removed, and no others"
gabion s3 user add late >/dev/null
gabion2 s3 user remove carl
gabion2 s3 user remove dora
dora=$(gabion2 s3 user add dora)
gabion2 snapshot create /buckets after-failover >/dev/null
add_mirror "127.0.0.1:$((port + 17)):/buckets" /buckets
said=$(GABION_S3_SECRETS='' gabion mirror run --once 2>&1) || fail "$said"
! has_user gabion carl || fail "carl has survived the failback"
expect 403 "$a" "$gus" GET /
gabion2 s3 user secret >>"$GABION_S3_SECRETS"
gabion2 snapshot create /buckets with-secret >/dev/null
gabion mirror run --once
[[ $said == *"stay valid here"* ]] || fail "no warning without the secret: $said"
expect 200 "$a" "$dora" GET /
gabion mirror switch /buckets --source-admin "$identities2/admin.pem" --reverse-identity "$work/site-b.pem"
transfer after-failback
for site in gabion gabion2; do
    ! has_user $site carl && ! has_user $site eve || fail "$site has carl or eve again"
    for name in ann dora late; do
        has_user $site $name || fail "$site has lost $name"
    done
done

echo "a new cluster gets the users of a stored backup"
renew_site_b
gabion2 receive /buckets --from "$work/stored" >/dev/null
b=$(cluster2 s3 | sed -n 's/.*URL=//p')
reader=$former has_identities "$b"

echo "it continues those backups, and its own secret is enough to restore them"
gabion2 send /buckets --to "$work/stored" --adopt | contains incremental || fail "the backups are not continued"
gabion2 s3 user secret >"$work/latest"
renew_site_b
said=$(GABION_S3_SECRETS=$work/latest gabion2 receive /buckets --from "$work/stored" 2>&1) || fail "$said"
has_user gabion2 ann && [[ $said != *"not copied"* ]] || fail "the restore said: $said"
said=$(gabion2 receive /again --from "$work/stored" 2>&1) || fail "$said"
[ "$(grep -c "users are not copied" <<<"$said")" = 1 ] || fail "without that secret, the restore said: $said"

echo "the newest backup has the users, whichever has the files"
GABION_S3_ACCESS_KEY=ida GABION_S3_SECRET_KEY=ida-secret gabion s3 user add ida --import >/dev/null
gabion s3 user add jon >/dev/null
for day in monday tuesday; do
    gabion snapshot create /buckets $day >/dev/null
    gabion send /buckets@$day --to "$work/week" >/dev/null
    [ $day = tuesday ] || { gabion s3 user remove jon && ida=$(gabion s3 user rotate ida); }
done
renew_site_b "$identities"/{authority,admin,node-1}.pem
said=$(gabion2 receive /buckets --from "$work/week" --snapshot monday 2>&1) || fail "$said"
[[ $said == *"known up to the backup of 2"* ]] || fail "the restore does not date its users: $said"
! has_user gabion2 jon || fail "the older backup has brought jon back"
[ "$(gabion2 s3 user keys ida)" = "$(key_id "$ida")" ] || fail "ida has $(gabion2 s3 user keys ida)"
GABION_S3_ACCESS_KEY=ida GABION_S3_SECRET_KEY=ida-secret expect_error "has been revoked" gabion2 s3 user add-key ida --import

echo "a mirror with the same authority repeats the revocations of administrators and clients"
gabion identity admin/kim "$work/kim.pem" --authority "$identities/authority.pem" >/dev/null
add_client laptop >/dev/null
gabion identity revoke admin/kim >/dev/null
gabion client remove laptop
add_mirror2 "127.0.0.1:$((port + 1)):/buckets" /copy
transfer revoked
expect_error "has been revoked" gabion2 df --identity "$work/kim.pem"
expect_error "has been removed" gabion2 df --identity "$work/laptop.pem"

echo "a backup of the metadata has the users, and a later one beside it has their revocations"
gabion backup "$work/backup" >/dev/null
gabion s3 user remove ida
gabion backup "$work/later" >/dev/null
gabion backup "$work/damaged" >/dev/null
echo damage >>"$work/damaged/meta/shard-0.db"
cluster down
rm -rf "$work"/cluster/node*/data/{meta,map}
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" | contains "from the backup of .*/later" ||
    fail "the restore does not name the source of its users"
up_and_mount
! has_user gabion ida || fail "the restore has brought ida back"
has_identities "$(cluster s3 | sed -n 's/.*URL=//p')"
