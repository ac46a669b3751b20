#!/bin/bash
# gabion du, and quotas for mounts, a confined client and the S3 gateway. Prints the overshoot of
# eight mounts that write at once.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread
race_limit=$(($(sized 32 256) << 20))

# shows CONDITION ARGUMENT...: in Python, of the JSON result `r` of gabion
shows() {
    gabion "${@:2}" --json | python3 -c 'import json, sys; r = json.load(sys.stdin); sys.exit(not eval(sys.argv[1]))' "$1"
}

# s3 METHOD PATH [FILE]: print the headers and the body of the response
s3() {
    curl -q -sSi --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -X "$1" -H "x-amz-content-sha256: $(sha256sum <"${3:-/dev/null}" | cut -c-64)" \
        --data-binary "@${3:-/dev/null}" "$AWS_ENDPOINT_URL$2"
}

# expect_s3 TEXT METHOD PATH [FILE]
expect_s3() {
    response=$(s3 "${@:2}")
    [[ $response == *"$1"* ]] || fail "$2 $3 lacks '$1': $response"
}

up_and_mount
wait_healthy "at the start"
eval "$(cluster s3)"
mkdir "$mnt"/{bytes,mapped,copies,files,race,tenants,gone,links,nameless,reserved,xattrs}
expect_s3 "200 OK" PUT /bucket
add_client ann --path /tenants/ann --squash root >/dev/null

gabion quota set "$mnt/bytes" --bytes 1M
must_log 'audit act=/gabion.Meta/SetQuota who=admin/'
gabion quota set /files --bytes 1G >/dev/null
shows 'r["quotas"][0]["bytes_limit"] == 1 << 30' quota set /files --files 10 || fail "the other limit has changed"
shows 'r["quotas"][0]["files_limit"] == 1500000' quota set /gone --files 1.5M || fail "M is not a million"
for quota in "--user 4001 --bytes 1M" "--group 4002 --files 2" "/race --bytes $race_limit" \
    "/mapped --bytes 1M" "/copies --bytes 1M --files 1" "/reserved --bytes 1M" \
    "/links --bytes 1M" "/nameless --bytes 1M" "/xattrs --bytes 100K" \
    "--user 65534 --files 1" "/tenants --bytes 1M" "/buckets/bucket --bytes 1M"; do
    # shellcheck disable=SC2086 # several arguments
    gabion quota set $quota >/dev/null
done
expect_error "missing limit" gabion quota set /files
expect_error "is invalid" gabion quota set /files --bytes 0
expect_error "is invalid" gabion quota set /files --files 1x
expect_error "either a directory" gabion quota set /files --user 1 --files 1
expect_error "has no user" gabion quota set --user no-such-user --files 1
expect_error "gabion: directory / has no quota" gabion quota remove /

echo "errors for programs"
# fails_with STATUS CODE ARGUMENT...: all that the command prints is valid JSON with a message
fails_with() {
    local status=0
    gabion "${@:3}" --json >"$work/out" 2>"$work/error" || status=$?
    [ "$status" = "$1" ] && [ ! -s "$work/out" ] && python3 -c 'import json, sys; r = json.load(sys.stdin)
sys.exit(r["error"] != sys.argv[1] or not r["message"].encode())' "$2" <"$work/error" ||
        fail "'${*:3}' has the status $status, and says: $(cat "$work/out" "$work/error")"
}
fails_with 1 not_found quota remove /
fails_with 1 not_found snapshot restore $'/"\xff@none' /copy
fails_with 1 too_few_nodes policy /files ec:16+8
fails_with 1 too_few_nodes policy "$mnt/files" ec:16+8
fails_with 3 usage quota set /files --bytes 0
fails_with 3 usage quota --no-such-option
fails_with 2 denied quota list --identity "$here/quotas.py"

echo "system calls"
python3 "$here/quotas.py" calls "$mnt"
gabion quota remove /reserved >/dev/null
rm -r "$mnt/reserved"

echo "df shows the caller's quota if it is the tightest"
# df_as USER GROUP DIRECTORY FIELD
df_as() {
    (cd "$3" && setpriv --reuid="$1" --regid="$2" --clear-groups df -B1 --output="$4" . | tail -1 | xargs)
}
[ "$(df_as 4001 1 "$mnt" size) $(df_as 4001 1 "$mnt/files" size)" = "1048576 1048576" ] || fail "df ignores a user's quota"
[ "$(df_as 1 4002 "$mnt" itotal)" = 2 ] || fail "df ignores a group's quota"
[ "$(df_as 1 1 "$mnt/files" size)" = $((1 << 30)) ] || fail "df shows the quota of another user"
gabion quota set --user 4003 --bytes 1000T >/dev/null
[ "$(df_as 4003 1 "$mnt/files" size)" = $((1 << 30)) ] && [ "$(df_as 4003 1 "$mnt" size)" -lt $((1000 << 40)) ] ||
    fail "df shows a user's quota that is not the tightest"
gabion quota remove --user 4003

echo "restored copies"
gabion snapshot create / copied >/dev/null
expect_error "the destination has no room for 3.00 MiB" gabion snapshot restore /outside@copied /copies/tree
expect_error "group 4002 has no room" gabion snapshot restore /team@copied /team2
gabion snapshot restore /bytes/again@copied /copies/exact
expect_error "quota exceeded" gabion snapshot restore /files/1/file@copied /copies/more
fails_with 1 over_limit snapshot restore /files/1/file@copied /copies/more
[ "$(ls -A "$mnt/copies")" = exact ] || fail "a refused restore has left files"
gabion quota remove /copies
wait_until 60 shows 'r["bytes"] == (1 << 20) + '$(($(getconf PAGESIZE) - 1)) du /mapped || fail "$(gabion du --json /mapped)"
rm "$mnt/mapped/file" # a walk would count its blocks
gabion quota remove /mapped

echo "quotas above a confined client, and on its squashed user"
mkdir "$work/ann"
mount_as ann /tenants/ann "$work/ann"
expect_error "quota exceeded" dd if=/dev/zero of="$work/ann/file" bs=64k count=17 status=none
[ "$(df -B1 --output=size,avail "$work/ann" | tail -1 | xargs)" = "1048576 0" ] || fail "$(df "$work/ann")"
expect_error "quota exceeded" touch "$work/ann/second"
umount "$work/ann"

echo "S3"
head -c 700000 /dev/zero >"$work/object"
expect_s3 "200 OK" PUT /bucket/a/one "$work/object"
expect_s3 QuotaExceeded PUT /bucket/b/two "$work/object"
upload=$(s3 POST "/bucket/parts?uploads=" | sed -n 's/.*<UploadId>\(.*\)<.UploadId>.*/\1/p')
expect_s3 QuotaExceeded PUT "/bucket/parts?partNumber=1&uploadId=$upload" "$work/object"
expect_s3 "204 No" DELETE /bucket/a/one
expect_s3 "200 OK" PUT "/bucket/parts?partNumber=1&uploadId=$upload" "$work/object"
echo "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>$(md5sum <"$work/object" | cut -c-32)</ETag>" \
    "</Part></CompleteMultipartUpload>" >"$work/parts"
expect_s3 CompleteMultipartUploadResult POST "/bucket/parts?uploadId=$upload" "$work/parts"

echo "eight mounts"
for i in {2..8}; do
    cluster mount "$work/m$i" >/dev/null
done
python3 "$here/quotas.py" nameless {"$mnt","$work/m2"}/nameless
python3 "$here/quotas.py" race "$race_limit" {"$mnt","$work"/m{2..8}}/race
for i in {2..8}; do
    cluster umount "$work/m$i" >/dev/null
done

echo "reports"
mv "$mnt/bytes" "$mnt/renamed"
rmdir "$mnt/gone"
shows '{("/renamed", False), ("/gone", True)} < {(q["name"], q["removed"]) for q in r["quotas"]}' quota list ||
    fail "$(gabion quota list)"
gabion quota remove /gone
await_du "$mnt" /
shows '(r["directories"][0]["path"], r["users"][1]["id"], r["users"][1]["bytes"]) == ("/race", 4003, 1 << 20)' \
    du --depth 1 --users / || fail "$(gabion du --depth 1 --users /)"
wait_until 60 shows '"/race" in [d["path"] for d in r["largest_directories"][:1]] and len(r["nearly_full_quotas"]) == 6' df ||
    fail "$(gabion df)"
gabion du --depth 1 --users --groups
gabion quota list
gabion df
check_metadata

echo "a new leader"
cluster stop "$(leader_of 0)" >/dev/null
expect_error "quota exceeded" dd if=/dev/zero of="$mnt/renamed/more" count=1 status=none
gabion quota remove /renamed
dd if=/dev/zero of="$mnt/renamed/more" count=1 conv=fsync status=none
