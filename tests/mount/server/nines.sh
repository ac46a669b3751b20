#!/bin/bash
# The estimate of durability and --nines: for planned clusters, at creation, and on a running server
# whose disks claim 20 TB each.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"

# says PATTERN COMMAND...
says() {
    "${@:2}" >"$work/said" && grep -qE -- "$1" "$work/said" || fail "${*:2} did not say '$1': $(cat "$work/said")"
}

for i in {1..7}; do
    mkdir "d$i"
    mount -t tmpfs -o size=20000000000000,uid=65534 tmpfs "d$i"
done

echo "planned clusters"
export GABION_BUILD=$build
says '^an object is lost within a year:  3.4e-08, 7.5 nines$' "$top/scripts/durability"
says ' 11.9 nines$' "$top/scripts/durability" --nodes 12 --policy ec:8+4 --loss 2 --data 20 --speed 50 \
    --dead-after 600 --replace 24 --rot 0.1 --scrub-period 1209600
says '^ec:4\+2 +12 +8.4 +4.7 +0.9$' "$top/scripts/durability" --table --loss 2
expect_error "invalid --loss 'nan'" gabion durability --nodes 12 --loss nan
expect_error "needs 12 nodes" gabion durability --nodes 6 --policy ec:8+4
expect_error "cannot be combined" gabion durability --nines 11 --policy ec:8+4

echo "cluster create"
create=(gabion cluster create "$PWD/conf" --data "$PWD/d7" --no-start --nines 11)
expect_error "add 2 hosts with 1 disk" "${create[@]}" 127.0.0.{2,3}
says '^durability: ec:8\+4 has about 11.9 nines' "${create[@]}" 127.0.0.{2..13}
grep -qx 'replicas = 5' conf/cluster.conf || fail "$(cat conf/cluster.conf)"
rm -rf conf d7/*
install -d -o 65534 ssd
says '^warning: .* its metadata is on too few disks' "${create[@]}" --metadata "$PWD/ssd" --disks 6 127.0.0.{2..4}

echo "a server"
refuses "add 2 disks" d1 d2 --nines 11
start d{1..4} --dashboard no --nines 7
must_log 'durability: ec:2.2 has about 7.9 nines'
await_status "s['durability']['min_nines'] == 7 and 'min_nines' not in warnings"
expect_error "add 1 disk" gabion durability --nines 13
s3 photos -X PUT
head -c 160M /dev/zero >"$work/cat"
s3 photos/cat -T "$work/cat"

echo "a rebuild is measured, and a restart keeps its rate"
gabion repair >/dev/null
gabion disk replace "$PWD/d4" "$PWD/d5" --rebuild
await_status "code == 0 and s['durability']['codings'][0]['rebuild_measured_bytes'] > 0"
stop
start d{1,2,3,5} --dashboard no --nines 30
must_log 'measured over'
must_log 'nines is ignored: with 4 disks'

echo "a higher goal"
gabion disk add "$PWD/d6"
says '^policy: ec:2\+3' gabion durability --nines 10 --speed 50 --dry-run
says '^ec:2\+2$' gabion config get policy
says 'is now ec:2\+3, with 5 metadata replicas' gabion durability --nines 10 --speed 50
await_status "s['policy']['m'] == 3 and 'data in ec:2+2 has fewer than the 10 nines' in warnings"
has_object
stop
umount d?
