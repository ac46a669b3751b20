#!/bin/bash
# gabion snapshot and gabion volume: names, holds, locks, space, schedules and bad input.
# A snapshot is complete or absent when leaders fail.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread

# listed DIR EXPRESSION: its value, in Python, for each snapshot `s`
listed() {
    gabion snapshot list "$1" --json | python3 -c 'import json, sys
print(*[eval(sys.argv[1]) for s in json.load(sys.stdin)["snapshots"]])' "$2"
}

has_listed() {
    [ "$(listed "$1" "$2")" = "$3" ]
}

expect_listed() {
    wait_until 60 has_listed "$@" || fail "$2 of $1 is '$(listed "$1" "$2")', not '$3'"
}

# Every replica has the snapshots of the catalog, and no others.
shards_agree() {
    local db numbers
    numbers=$(listed / 's["number"]' | xargs -n1 | sort -n)
    for db in "$work"/cluster/node*/data/meta/shard-*.db; do
        [ "$(sqlite3 -readonly "$db" 'SELECT number FROM epoch ORDER BY 1')" = "$numbers" ] || return 1
    done
}

write() {
    head -c "$2" /dev/urandom | dd of="$mnt/$1" bs=1M conv=fsync status=none
}

up_and_mount
mkdir "$mnt/a" "$mnt/b"
touch "$mnt/file"

echo "bad input"
for name in '' . .. x/y x@y $'x\ny' "$(printf %0256d 0)"; do
    expect_error "invalid snapshot name" gabion snapshot create /a "$name"
done
expect_error "/none does not exist" gabion snapshot create "$mnt/none" x
expect_error "/file is not a directory" gabion snapshot create /file x
expect_error "not on a Gabion mount" gabion snapshot create relative x
expect_error "expected DIR@NAME" gabion snapshot delete /a
expect_error "does not exist" gabion snapshot delete /a@x
expect_error "needs --every with --last" gabion snapshot schedule /a --every 1m
expect_error "already exists" gabion volume create /a
expect_listed / 's["name"]' ''

echo "a snapshot keeps the data of the volumes below its directory, and of no others"
gabion volume create "$mnt/a/inner"
gabion volume create /b/deep/other
[ "$(gabion volume list | xargs)" = "/a/inner /b/deep/other" ] || fail "volumes: $(gabion volume list)"
write a/f 1M
write a/inner/f 2M
write b/deep/other/f 4M
(cd "$mnt/a" && GABION_CONFIG_DIR=$work "$build/ctl/gabion" snapshot create . one) # the mount's cluster
expect_error "already exists" gabion snapshot create /a one
for file in b/deep/other/f a/inner/f a/f; do
    write $file 1
done
expect_listed /a 's["freed_bytes"]' $((3 << 20))
gabion snapshot delete /a@one --dry-run | grep "would free 3.00 MiB"

echo "a volume that moves meanwhile, alone or with its parent, is complete or absent"
mkdir "$mnt/visited"
gabion volume create /b/alone
write b/alone/f 1
while [ ! -e "$work/taken" ]; do
    mv "$mnt"/b/{alone,deep} "$mnt/visited"
    mv "$mnt"/visited/{alone,deep} "$mnt/b"
done &
mover=$!
for n in $(seq 8); do
    gabion snapshot create /visited "v$n"
done >/dev/null
touch "$work/taken"
wait $mover
for n in $(seq 8); do
    for volume in "$mnt/visited/.snapshots/v$n"/{alone,deep/other}; do
        [ ! -e "$volume" ] || [ -s "$volume/f" ] || fail "$volume is empty"
    done
    gabion snapshot delete "/visited@v$n" >/dev/null
done

echo "holds and locks"
gabion snapshot hold /a@one audit
expect_error "is held" gabion snapshot delete /a@one
expect_error "has no hold" gabion snapshot release /a@one other
gabion snapshot release /a@one audit
wait_until 60 gabion snapshot create / locked --lock 1h
expect_error "is locked until" gabion snapshot delete "$mnt@locked"
expect_error "can only be extended" gabion snapshot lock /@locked --for 1s
expect_error "invalid --until" gabion snapshot lock /@locked --until 2031-02-30
gabion snapshot lock /@locked --until "$(date -ud '+3 days' +%F)"
gabion snapshot lock /a@one --for 1s
mv "$mnt/a" "$mnt/renamed"
expect_listed /renamed 's["name"]' one
expect_error "does not exist" gabion snapshot delete /a@one
wait_until 60 gabion snapshot delete /renamed@one || fail "the lock does not end"

echo "clients"
add_client ann --path /ann --owner 0
gabion snapshot create /ann own
gabion snapshot create /b foreign
GABION_IDENTITY=$work/ann.pem expect_listed / 's["name"]' "locked own"
GABION_IDENTITY=$work/ann.pem expect_error "only administrators" gabion snapshot create /ann x

echo "a schedule deletes only its own snapshots, and is missed while its directory is gone"
mkdir "$mnt/c"
gabion snapshot create /c manual
first=$(listed /c 's["number"]')
gabion snapshot schedule /c --every 1s --last 2
expect_listed /c "s['number'] > $first + 1" "False True True"
rmdir "$mnt/c"
await_status "'schedule of /c has been missed' in warnings and 'has been removed' in warnings"
python3 "$helpers/metrics.py" $((port + 10000 + $(leader_of 0))) | grep 'gabion_snapshot_schedules_missed 1'
expect_listed /c 's["directory_removed"]' "True True True"
gabion snapshot list
gabion snapshot schedule
[[ $(gabion snapshot schedule /c --off) == "ended the schedule"* ]] || fail "--off does not confirm"
status_shows "'schedule' not in warnings" || fail "the warning stays"

echo "shorter rules delete no snapshot at once, and a lock on a plain directory is warned of"
mkdir "$mnt/short"
has_taken() {
    [ "$(listed /short 's["number"]' | wc -w)" -ge "$1" ]
}
gabion snapshot schedule /short --every 1s --last 1000
wait_until 60 has_taken 3 || fail "the schedule takes no snapshots"
taken=$(listed /short 's["number"]')
gabion snapshot schedule /short --monthly 12 2>&1 | contains "delete .* early" || fail "no warning of the loss"
gabion snapshot schedule /short --off --yes
gabion snapshot schedule /short --daily 1 2>&1 | contains "delete .* early" || fail "no warning after --off"
gabion snapshot schedule /short --off
[[ $(listed /short 's["number"]') == "$taken"* ]] || fail "snapshots are deleted at once"
gabion snapshot create /short --lock 1s 2>&1 | contains "warning.*volume convert" || fail "no warning of the lock"

echo "among many snapshots, a directory shows those of the ancestors that it had"
mkdir -p "$mnt"/{here/moved,there}
for n in 1 2 3 4 5 6 7; do
    [ $n != 3 ] || mv "$mnt/here/moved" "$mnt/there"
    [ $n != 4 ] || mv "$mnt/there/moved" "$mnt/here"
    gabion snapshot create /here h$n
    gabion snapshot create /there t$n
done >/dev/null
[ "$(cd "$mnt/here/moved/.snapshots" && echo *)" = "h1 h2 h4 h5 h6 h7 t3" ] || fail "other snapshots are listed"

echo "a new directory with the path of a removed one"
mkdir "$mnt/c" "$mnt/other"
expect_error "from before the directory was removed" gabion snapshot create /c manual
gabion snapshot create /other manual
mv -T "$mnt/other" "$mnt/c"
expect_error "add --number $first for" gabion snapshot delete /c@manual
gabion snapshot delete /c@manual --number "$first"
[ -d "$mnt/c/.snapshots/manual" ] || fail "the wrong snapshot was deleted"

echo "the leader of shard 0 fails while snapshots are taken"
mkdir "$mnt/d"
n_snapshots=$(sized 8 100)
for i in $(seq "$n_snapshots"); do
    # In one session, they would together get the processor time of one node (see isolate.sh).
    launcher=setsid gabion snapshot create /d "$i" >"$work/load.$i" 2>&1 &
    loads+=($!)
done
leader=$(leader_of 0)
wait_until 120 grep -qs . "$work"/load.* || fail "no command ends"
cluster kill "$leader"
cluster start "$leader"
end_loads
[ "$(listed /d 's["name"]' | xargs -n1 | sort -n)" = "$(seq "$n_snapshots")" ] || fail "$(gabion snapshot list)"

echo "no quorum"
mapfile -t others < <(seq 2 "$N_NODES")
for node in "${others[@]}"; do
    cluster kill "$node"
done
expect_error "has no leader" gabion snapshot create / never
start_nodes "${others[@]}"
wait_healthy "after the outage"
expect_error "does not exist" gabion snapshot delete /@never
wait_until 180 shards_agree || fail "shards keep snapshots that the catalog lacks"
check_metadata
