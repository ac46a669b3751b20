#!/bin/bash
# Locks of files keep programs of two mounts apart, whatever they are taken by and
# whichever nodes die; what was written under a lock is seen under the next one.
# They end with the process, and with the mount, and who has lost one learns it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1

other=$work/other
mkdir "$other"

locks() {
    python3 "$helpers/locks.py" "$@"
}

# start WHAT...: locks.py in the background
start() {
    locks "$@" 2>>"$work/load.locks" &
    loads+=($!)
}

up_and_mount
cluster mount "$other" "${MOUNT_OPTIONS:-}" >/dev/null
touch "$mnt/file"
locks rules "$mnt/file" "$other/file"
locks hand_over "$mnt/file" "$other/file"
locks mapped "$mnt" "$other"
touch "$mnt"/circle{1,2,3}
locks circle "$mnt"/circle{1,2,3}
# The other mount has a lock too, so that the shard decides.
flock "$other/circle1" python3 "$helpers/locks.py" circle "$mnt"/circle{1,2}

n=$(sized 15 50)
mapfile -t victims < <(node_ids)
at_once=$((N_NODES / 3))
for kind in fcntl flock ofd; do
    echo 0 >"$mnt/$kind"
    for dir in "$mnt" "$mnt" "$other" "$other"; do
        start count $kind "$dir/$kind" "$n"
    done
    # Whoever leads the file's shard may be one of them.
    signal_nodes KILL "${victims[@]:0:at_once}"
    start_nodes "${victims[@]:0:at_once}"
    victims=("${victims[@]:at_once}")
    end_loads
    [ "$(cat "$mnt/$kind")" = $((4 * n)) ] || fail "$kind: $(cat "$mnt/$kind") of $((4 * n)) were counted"
done

for dir in "$mnt" "$other" "$other"; do
    start upgrade "$dir/file" "$(sized 5 20)"
done
end_loads

echo "a log of two mounts"
for dir in "$mnt" "$other"; do
    cluster umount "$dir"
    cluster mount "$dir" >/dev/null
done
for dir in "$mnt" "$other" "$other"; do
    start append "$dir/log" $((3 * n))
done
end_loads
[ "$(sort -u "$mnt/log" | wc -l) $(wc -l <"$other/log")" = "$((9 * n)) $((9 * n))" ] ||
    fail "of $((9 * n)) lines there are $(sort -u "$mnt/log" | wc -l)"

echo "a database of two mounts"
sqlite3 "$mnt/db" "CREATE TABLE t(a, b)"
n=$(sized 5 30)
for dir in "$mnt" "$other"; do
    start insert "$dir/db" "$n"
done
end_loads
[ "$(sqlite3 "$other/db" "PRAGMA integrity_check; SELECT count(*) FROM t" | xargs)" = "ok $((2 * n))" ] ||
    fail "the database is damaged"

echo "one program after the other"
for _ in $(seq "$(sized 20 100)"); do
    flock -n "$mnt/file" true || fail "a lock outlived its process"
done

# hold DIR: a program locks the file there and has the lock until let_go, when it
# writes.
hold() {
    rm -f "$work/ready" "$work/input"
    mkfifo "$work/input"
    locks hold flock "$1/file" "$work/ready" <"$work/input" 2>"$work/held" &
    holder=$!
    exec 9>"$work/input"
    wait_until 60 test -e "$work/ready" || fail "no lock"
}

let_go() {
    exec 9>&-
    wait "$holder"
}

echo "a mount dies"
hold "$mnt"
! flock -n "$other/file" true || fail "two have the lock"
crash_machine "$mnt"
wait_until 60 flock -n "$other/file" true || fail "a dead mount keeps its locks"
! let_go || fail "a dead mount was written to"
fusermount3 -u "$mnt"
cluster umount "$mnt" 2>/dev/null || true
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null

echo "a mount dies, and the next one takes its place"
hold "$mnt"
crash_machine "$mnt"
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null 2>&1
flock -n "$mnt/file" true || fail "a dead mount's lock is in the way of the next"
! let_go || fail "a dead mount was written to"

echo "a mount is thought dead"
hold "$other"
pause_processes "$(cat "$work"/cluster/mounts/*other)"
wait_until 60 flock -n "$mnt/file" true || fail "a mount that does not answer keeps its locks"
kill -CONT "$(cat "$work"/cluster/mounts/*other)"
! let_go || fail "written under a lock that was lost"
grep -q "Errno 5" "$work/held" || fail "not told that the lock was lost: $(cat "$work/held")"
flock -n "$other/file" true || fail "the mount does not go on"
check_metadata
