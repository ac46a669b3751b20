#!/bin/bash
# Objects of which little is live, and files in many pieces, are rewritten by
# themselves, while leaders die: space comes back, nobody sees a difference, not
# even a mount that has the file open and knows only where its bytes were.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1

mib=$(sized 16 96)
second=$work/second
mkdir "$second"

# KiB that the blocks of all nodes take.
used() {
    du -sck "$work"/cluster/node*/data/blocks/segments | tail -1 | cut -f1
}

uses_at_most() {
    [ "$(used)" -le "$1" ]
}

is_rewritten() {
    [ "$("$build/ctl/gabion" status --json --cluster "127.0.0.1:$((port + 1))" |
        python3 -c 'import json, sys; print(json.load(sys.stdin)["rewrite"]["waiting"])')" = 0 ]
}

start_cluster --set "$(sized rewrite_after=3,orphan_after=8 rewrite_after=8,orphan_after=20)"
cluster mount "$mnt" >/dev/null
cluster mount "$second" >/dev/null
python3 "$helpers/rewrite.py" make "$mnt/file" "$work/copy" $mib "$seed"
whole=$(used)

echo "random overwrites, seed $seed"
for round in $(seq "$(sized 1 3)"); do
    python3 "$helpers/rewrite.py" overwrite "$mnt/file" "$work/copy" 70 $((seed + round))
    python3 "$helpers/rewrite.py" hold "$second/file" "$work/copy" "$work/go" "$work/done" &
    reader=$!
    wait_until 60 test -e "$work/go" || fail "the file cannot be opened"
    for _ in 1 2; do
        victim=$(leader_of 0)
        cluster kill "$victim"
        sleep "0.$((RANDOM % 10))"
        cluster start "$victim"
        sleep "$((RANDOM % 4)).$((RANDOM % 10))"
    done
    wait_until 240 is_rewritten || fail "not rewritten: $("$build/ctl/gabion" status --cluster "127.0.0.1:$((port + 1))")"
    wait_until 240 uses_at_most $((whole * 5 / 4)) || fail "space does not come back: $(used) KiB, $whole at first"
    rm "$work/go"
    wait $reader || fail "round $round: what was open"
    cmp "$mnt/file" "$work/copy" || fail "round $round"
done
remount
cmp "$mnt/file" "$work/copy" || fail "after a new mount"
check_metadata
cluster umount "$second"
echo "$whole KiB at first, $(used) now"
