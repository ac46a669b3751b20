#!/bin/bash
# One disk of `gabion server` becomes two, three, and two again. No command costs more than it has said,
# and status gives the real reason why a disk is out.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"
need_loop_devices

# says TEXT COMMAND...
says() {
    gabion "${@:2}" >"$work/said" 2>&1 && grep -qF -- "$1" "$work/said" || fail "${*:2} did not say '$1': $(cat "$work/said")"
}

await_health() {
    await_status 'code == 0'
}

pull() {
    kill_disk "$1"
    unplug "$1"
}

new_disk a 400M
start a --dashboard no
{ head -c 500K /dev/urandom && printf THE-MIDDLE && head -c 500K /dev/urandom; } >"$work/cat"
s3 photos -X PUT
s3 photos/cat -T "$work/cat"
s3 packed -X PUT
gabion policy /buckets/packed default,zstd >/dev/null
for bucket in photos packed; do
    { head -c 100K /dev/urandom && printf 'GONE-%s' $bucket && head -c 100K /dev/urandom; } >"$work/gone"
    s3 $bucket/gone -T "$work/gone"
done
gabion snapshot create / before >/dev/null
s3 photos/gone -X DELETE
s3 packed/gone -X DELETE
has_only_snapshot() {
    [ "$(gabion snapshot list / --json | jq '.freed_bytes // 0')" -ge $((400 << 10)) ]
}
wait_until 120 has_only_snapshot || fail "the files stay: $(gabion snapshot list / --json)"

echo "a second disk is a mirror, also of the old files and of snapshots"
new_disk b 400M
says 'and after it 1 disk' disk add b
says 'blocks' repair
wait_until 120 status_has 'either node may fail' || fail "no mirror: $(gabion status)"
for bucket in photos packed; do
    grep -rqa GONE-$bucket a/node-1/blocks && grep -rqa GONE-$bucket b/node-2/blocks || fail "a disk lacks $bucket/gone"
done
gabion snapshot delete /@before >/dev/null
stop

echo "gabion recover does not bypass the histories of the disks"
gabion recover --config a/config/storaged-1.conf | contains 'shard 0'
expect_error 'gabion disk detach' gabion recover --config a/config/storaged-1.conf --shards all
expect_error 'gabion disk detach' gabion recover --config b/config/storaged-2.conf --shards 1

echo "a working disk is copied, although the other has a damaged block"
file=$(grep -rla THE-MIDDLE b/node-2/blocks)
printf x | dd of="$file" bs=1 seek="$(grep -abo THE-MIDDLE "$file" | cut -d: -f1)" conv=notrunc,fsync status=none
start a b --dashboard no
await_health
new_disk c 800M
mkdir c/small
fallocate -l $(($(df --output=avail -B1 c | tail -n 1) - (1 << 20))) c/other
! gabion disk replace a c/small >"$work/said" 2>&1 && grep -q 'too small' "$work/said" ||
    fail "a full disk is accepted: $(cat "$work/said")"
rm -r c/other c/small
weight=$(gabion node list --json | jq '.nodes[0].weight')
says 'During the change 1 disk may fail' disk replace a c
unplug a
has_object || fail "the only good copy was given up"
has_grown() {
    [ "$(gabion node list --json | jq '.nodes[0].weight')" -gt "$weight" ]
}
wait_until 120 has_grown || fail "the larger disk has its predecessor's weight"
await_health

echo "three disks become two"
new_disk d 400M
gabion disk add d >/dev/null
await_status 'code == 0 and all(len(shard["replicas"]) == 3 for shard in s["shards"])'
says 'and after it 1 disk' node drain 2
wait_until 120 gabion node remove 2 >/dev/null 2>&1 || fail "the node does not become empty: $(gabion status)"
wait_until 120 status_has 'either node may fail' || fail "no mirror: $(gabion status)"

echo "the disk with the only copies fails while the other catches up"
pull d
wait_until 60 is_logged 'b is no longer part' || fail "the removed node still runs"
head -c 40M /dev/urandom >"$work/film"
s3 photos/film -T "$work/film" --retry 5
gabion config set repair_limit 1M >/dev/null
plug d
wait_until 120 status_has '16 of 16 shards healthy' || fail "the returned disk gets no metadata"
pull c
says 'Some files are missing on the remaining disk' disk detach c
new_disk e 400M
expect_error 'add --yes' gabion disk replace c e
status_has "gabion disk replace $PWD/c --yes" || fail "the advice cannot succeed: $(gabion status)"
gabion config set repair_limit 0 >/dev/null
plug c
await_health
s3 photos/film | cmp - "$work/film"

echo "a disk that has failed three times is reported"
! status_has 'keeps failing' || fail "one failure is reported"
for _ in 2 3; do
    pull d
    plug d
    wait_until 120 status_shows 's["nodes"][1]["up"] and code == 0' 2>/dev/null || fail "the disk does not return"
done
status_has "at $PWD/d/node-3, keeps failing" || fail "no warning: $(gabion status)"
stop

echo "another program fills one disk"
start c d --dashboard no
await_health
can_write_again() {
    cat /dev/zero >>d/backup 2>/dev/null || true
    s3 photos/note -X PUT -H 'Content-Type: text/plain' -d text -m 5 2>/dev/null && is_logged 'continues without node 3'
}
wait_until 120 can_write_again || fail "the server waits for the full disk: $(gabion status)"
has_object || fail "the files cannot be read"
wait_until 120 status_has 'No space left on device' || fail "status hides the reason: $(gabion status)"
rm d/backup
await_health

echo "the last working disk is replaced while the other is missing"
pull d
has_dead_node() {
    gabion node list | contains -w dead
}
wait_until 120 has_dead_node 2>/dev/null || fail "the server does not continue alone"
says 'It has all data of the old disk' disk replace c e
plug d
await_health
has_object || fail "the files are lost"
stop
loads=()
