#!/bin/bash
# Several mounts that change the same directories: leases make them quick when
# they are alone, and must not be seen otherwise.
# Every mount sees at once what another has done.
#
#   OPS=n ROUNDS=n SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread
ops=${OPS:-$(sized 400 1500)}
rounds=${ROUNDS:-$(sized 1 5)}

start_cluster
for i in 1 2; do
    cluster mount "$work/mnt$i" >/dev/null
done

mkdir "$work/mnt1/one"
python3 "$helpers/names.py" "$ops" "$seed" "$work/mnt1/one" || fail "one mount"
mkdir "$work/mnt1/two"
python3 "$helpers/names.py" "$ops" "$((seed + 1))" "$work/mnt1/two" "$work/mnt2/two" || fail "two mounts"

# A file with names in the directories of many shards, which the mount has leased
# since: each name that goes is one less.
alone=$work/mnt3
cluster mount "$alone" >/dev/null
mkdir "$alone"/links{1..8}
echo bytes >"$alone/links1/file"
for i in {2..8}; do
    ln "$alone/links1/file" "$alone/links$i/file"
done
cluster umount "$alone"
cluster mount "$alone" >/dev/null
for i in {2..8}; do
    touch "$alone/links$i/"{a,b}
done
for i in {2..8}; do
    stat "$alone/links1/file" >/dev/null
    rm "$alone/links$i/file"
    n=$(stat -c %h "$alone/links1/file")
    [ "$n" -eq $((9 - i)) ] || fail "$n names are left after $((i - 1)) of 8 have gone"
done
cluster umount "$alone"

# A mount that dies does not keep others out for longer than its session, and
# leaves what it had done up to some moment of the last second.
for round in $(seq "$rounds"); do
    mkdir "$work/mnt1/left$round"
    python3 "$helpers/prefix.py" write "$work/mnt1/left$round" 2>/dev/null &
    load=$!
    wait_until 60 test -e "$work/mnt1/left$round/20" || fail "round $round: nothing gets done"
    sync "$work/mnt1/left$round/20"
    pause "$(sized 500 3000)"
    crash_machine "$work/mnt1"
    wait $load || true # its calls fail with ENOTCONN
    fusermount3 -u "$work/mnt1"
    cluster umount "$work/mnt1" 2>/dev/null || true
    timeout 90 ls "$work/mnt2/left$round" >/dev/null || fail "a dead mount's lease was not ended"
    n=$(python3 "$helpers/prefix.py" check "$work/mnt2/left$round") || fail "round $round: a mount has left a hole"
    [ "$n" -gt 20 ] || fail "round $round: what was synced is gone"
    cluster mount "$work/mnt1" >/dev/null
done
cluster umount "$work/mnt1"
cluster umount "$work/mnt2"
check_metadata
echo "$ops operations twice, $rounds mounts died, seed $seed"
