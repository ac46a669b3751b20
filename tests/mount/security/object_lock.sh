#!/bin/bash
# Locked versions on a cluster with TLS. A client program cannot lift their locks, whatever its
# clock, and they stay locked through packing, repair, a move of their slots, backup and restore.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for gabion restore
MOUNT_OPTIONS=legacy_inode_numbers
bucket=$mnt/buckets/locked

# put PATH FILE [CURL-OPTION...]
put() {
    curl -q -sSf --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -X PUT -H "x-amz-content-sha256: $(sha256sum <"$2" | cut -c-64)" --data-binary "@$2" "${@:3}" "$AWS_ENDPOINT_URL$1"
}

# put_locked KEY SIZE MODE
put_locked() {
    head -c "$2" /dev/urandom >"$work/expected/$1"
    put "/locked/$1" "$work/expected/$1" -H "x-amz-object-lock-mode: $3" \
        -H "x-amz-object-lock-retain-until-date: $(date -u -d tomorrow +%FT%TZ)"
}

# expect_lift RESULT IDENTITY KEY: by a client whose clock is 2^20 s, or 12 days, ahead
expect_lift() {
    local result
    printf '\0\0\20\0\0\0\0\0' >"$work/skew"
    result=$(LD_PRELOAD=$build/tests/mount/libskew_clock.so GABION_TEST_CLOCK_SKEW=$work/skew \
        "$build/tests/mount/lift_retention" "127.0.0.1:$((port + 1))" "$2" "$(stat -c %i "$bucket/$3")")
    [ "$result" = "$1" ] || fail "lifting the lock of $3 as $2 gives $result instead of $1"
}

expect_locked() {
    ! rm -rf "$bucket" 2>/dev/null || fail "the bucket can be removed $1"
    expect_error "Operation not permitted" mv "$bucket" "$mnt/moved"
    diff -r -x .gabion-s3 "$work/expected" "$bucket" || fail "the versions have changed $1"
}

is_packed() {
    python3 "$helpers/inventory.py" coding "$work/cluster" "$(stat -c %i "$1")" | contains +
}

up_and_mount --set rewrite_after=2
wait_healthy "at the start"
eval "$(cluster s3)"
mkdir "$work/expected"
put /locked /dev/null -H 'x-amz-bucket-object-lock-enabled: true'
put_locked large 1500000 COMPLIANCE
put_locked governed 10 GOVERNANCE
for i in $(seq 40); do
    put_locked "small$i" 16000 COMPLIANCE
done
cluster stop s3

add_client mallory
expect_lift EACCES "$work/mallory.pem" governed
expect_lift EPERM "$GABION_IDENTITY" large
expect_locked "at the start"
expect_lift lifted "$GABION_IDENTITY" governed
rm "$bucket/governed" "$work/expected/governed"

wait_until 180 is_packed "$bucket/small1" || fail "the locked files are not packed"
wipe_node 3
must_log "block repair finished"
wait_healthy "after a node has lost its disk"
for shard in 1 0; do
    gabion shards move 1-1023 $shard >/dev/null
    expect_locked "after the move to shard $shard"
done

gabion backup "$work/backup" >"$work/said" || fail "no backup: $(cat "$work/said")"
cluster down
rm -rf "$work"/cluster/node*/data/meta
"$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backup" >/dev/null
up_and_mount
expect_locked "after the restore"
check_metadata
