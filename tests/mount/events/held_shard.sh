#!/bin/bash
# A shard holds back its events until the lease of a paused mount has ended. The renames of other
# programs in that time stay whole and in order.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=3
mounts_need dir_placement=spread

sleeper=$work/sleeper changer=$work/changer
up_and_mount
mkdir "$sleeper" "$changer" "$mnt"/{w,w/{0..6},cached{1..3}}
touch "$mnt"/w/0/file{1..3} "$mnt"/cached{1..3}/file
remount # ends the exclusive leases
cluster mount "$sleeper" >/dev/null
cluster mount "$changer" >/dev/null
sleeper_pid=$(cat "$work"/cluster/mounts/*sleeper)
launcher='exec' gabion watch /w >"$work/events" 2>"$work/state" &
loads+=($!)
wait_until 60 grep -qs ready "$work/state" || fail "the watch does not start: $(cat "$work/state")"

for round in 1 2 3; do
    stat "$sleeper/cached$round/file" >/dev/null
    pause_processes "$sleeper_pid"
    chmod 600 "$changer/cached$round/file" &
    for i in {0..5}; do
        mv "$mnt/w/$i/file$round" "$mnt/w/$((i + 1))"
        echo "move $i/file$round -> $((i + 1))/file$round" >>"$work/expected"
    done
    wait $!
    kill -CONT "$sleeper_pid"
    wait_until 60 grep -q " 6/file$round\$" "$work/events" || fail "the last rename has no event"
    cut -d' ' -f3- "$work/events" | diff "$work/expected" - || fail "the events differ from the renames"
done
