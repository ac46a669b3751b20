#!/bin/bash
# Unlinked files stay usable while the kernel refers to them, whichever mount
# unlinked them, and over a pause of the mount. The others are freed.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1

other=$work/other
export MOUNT_OPTIONS=timeout=15s${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
up_and_mount --shards 1
cluster mount "$other" >/dev/null

# is_freed INODE
is_freed() {
    python3 "$here/orphans.py" freed "$work/cluster" "$1"
}

# Return once a file that the first mount has merely cached is freed, and with it
# every earlier orphan that no mount holds.
await_reaping() {
    local ino
    head -c 1M /dev/urandom >"$other/plain"
    cmp "$other/plain" "$mnt/plain"
    ino=$(python3 "$here/orphans.py" inode "$work/cluster" plain)
    rm "$other/plain"
    wait_until 60 is_freed "$ino" || fail "$1: a deleted file is not freed"
}

echo "in use without being open"
mkdir "$mnt"/{here,there}
for dir in here there; do
    echo old >"$mnt/$dir/bound"
    touch "$work/$dir"
    mount --bind "$mnt/$dir/bound" "$work/$dir"
done
mkfifo "$work/go"
python3 "$here/orphans.py" hold "$mnt/here" "$mnt/here" <>"$work/go" >"$work/here.out" 2>"$work/load.here" &
loads=($!)
python3 "$here/orphans.py" hold "$mnt/there" "$other/there" <>"$work/go" >"$work/there.out" 2>"$work/load.there" &
loads+=($!)
for dir in here there; do
    wait_until 60 grep -qs removed "$work/$dir.out" || fail "$dir: $(cat "$work/load.$dir")"
done
for dir in "$mnt/here" "$other/there"; do
    echo new >"$dir/next"
    mv "$dir/next" "$dir/bound"
done
sync "$mnt" "$other"
await_reaping "while others are in use"
printf '\n\n' >"$work/go"
end_loads
for dir in here there; do
    [ "$(cat "$work/$dir")" = old ] || fail "the bind mount of a file replaced $dir is lost"
    umount -i "$work/$dir"
done

echo "a paused mount, and a new leader meanwhile"
head -c 1M /dev/urandom >"$work/data"
cp "$work/data" "$mnt/before"
cp "$work/data" "$mnt/during"
remount
pid=$(cat "$work"/cluster/mounts/*mnt)
# Not in this shell, whose children would wait for the paused mount when they exit.
(
    exec 3<"$mnt/before" 4<"$mnt/during"
    echo open >"$work/reader.out"
    read -r <>"$work/go"
    cmp "$work/data" - <&3 || fail "a file unlinked before the pause is lost"
    cmp "$work/data" - <&4 || fail "a file unlinked during the pause is lost"
) 2>"$work/load.reader" &
loads=($!)
wait_until 60 test -s "$work/reader.out" || fail "the files cannot be opened"
rm "$mnt/before"
sync "$mnt"
# A call is in flight when the pause begins, and the pause is longer than its timeout.
mapfile -t nodes < <(cat "$work"/cluster/node*/pid)
pause_processes "${nodes[@]}"
cat "$mnt/there/bound" >"$work/called" 2>"$work/load.caller" &
loads+=($! "$pid") # after a failure the mount cannot end otherwise
sleep 0.5
pause_processes "$pid"
kill -CONT "${nodes[@]}"
wait_until 60 is_logged "session is dormant" || fail "the session does not time out"
rm "$other/during"
cluster stop "$(leader_of 0)"
touch "$other/elected"
sync "$other"
sleep 5 # two heartbeats of the other mount, after which the orphans would be freed
kill -CONT "$pid"
loads=("${loads[@]:0:2}")
echo >"$work/go"
end_loads
[ "$(cat "$work/called")" = new ] || fail "the call in flight returned other data"
await_reaping "after the mount has returned"
