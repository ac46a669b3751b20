#!/bin/bash
# A cluster grows from six nodes to eight and shrinks back to other six, while
# two mounts write and read all the time. No call fails, no byte is lost, df
# follows, and in the end each node that was drained is really not needed.
#
#   grow.sh BUILD-FOLDER [FILES]    so many small ones: the more, the less
#                                   has chance to do with how they spread
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2

other=$work/other

blocks() {
    gabion node list --json |
        python3 -c 'import json, sys; print(*[n["blocks"] for n in json.load(sys.stdin)["nodes"] if n["id"] == int(sys.argv[1])])' "$1"
}

has_blocks() {
    [ "$(blocks "$1")" -gt 0 ]
}

# Where the blocks of small files are, before a change.
note_blocks() {
    gabion node list --json | python3 "$helpers/moves.py" note "$work/cluster" "$work/blocks"
}

have_moved() {
    gabion node list --json | python3 "$helpers/moves.py" check "$work/cluster" "$work/blocks" >"$work/moves" 2>&1
}

# No more has moved since than had to, and each node has its share.
check_moves() {
    wait_until 240 have_moved || fail "$1: $(cat "$work/moves")"
    sed 's/^/  /' "$work/moves"
    wait_until 60 note_blocks || fail "$1: blocks move again"
}

# Data that was there before, as the other mount sees it.
check_old() {
    check_loads "$1"
    python3 "$helpers/content.py" verify "$other/old" || fail "$1: something is lost"
}

shrink() {
    gabion node drain "$1" >/dev/null
    remove_drained "$1"
    check_old "without node $1"
    check_moves "without node $1"
}

up_and_mount --set orphan_after=5
mkdir "$other" "$work/journal" "$mnt/old" "$mnt/shared"
cluster mount "$other" "${MOUNT_OPTIONS:-}" >/dev/null
# shellcheck disable=SC2046
python3 "$helpers/content.py" write "$mnt/old" 100 16385 1048577 $(sized "" "5000000 30000000") $(seq 20001 $((20000 + ${2:-$(sized 80 500)})))
note_blocks
python3 "$helpers/failover_load.py" "$mnt" bulk1 "$work/journal/bulk1" "$seed" bulk 2>"$work/load.1" &
loads+=($!)
python3 "$helpers/failover_load.py" "$other" bulk2 "$work/journal/bulk2" "$seed" bulk 2>"$work/load.2" &
loads+=($!)

echo "six nodes become eight"
expect_error "4+2 blocks need 6 nodes" gabion node drain 1
for id in 7 8; do
    [ "$(cluster add)" = $id ] || fail "node $id has another id"
done
# A node gets its share only once it has registered, and until then nothing is misplaced.
for id in 7 8; do
    wait_until 240 has_blocks $id || fail "node $id has got nothing"
done
wait_whole "with eight nodes"
check_old "with eight nodes"
[ "$(df --output=size -B1 "$mnt" | tail -1)" -gt 0 ] || fail "df shows nothing"
check_moves "with eight nodes"

echo "node 8 gets half as much"
gabion node weight 8 50 >/dev/null
wait_whole "with another weight"
check_moves "with another weight"

echo "eight become seven"
expect_error "drain it" gabion node remove 1
shrink 1
echo "seven become six"
shrink 2

touch "$work/journal/bulk1.stop" "$work/journal/bulk2.stop"
end_loads
cluster umount "$other"
remount
python3 "$helpers/content.py" verify "$mnt/old" || fail "something is lost"
rm -r "$mnt/old"
python3 "$helpers/failover_check.py" "$mnt" "$work/journal" || fail "something was lost"
