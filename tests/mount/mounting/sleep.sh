#!/bin/bash
# While a program has /sys/power/state open for writing, no other waits for the mount, so the kernel
# could freeze them all. Other files stand in for that one, and nothing is written to them.
if [ -z "${GABION_TEST_NAMESPACE:-}" ]; then
    unshare --mount --net true 2>/dev/null || {
        echo "SKIP: needs namespaces of its own"
        exit 77
    }
    GABION_TEST_NAMESPACE=1 exec unshare --mount --net "$0" "$@"
fi
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -rd '\n' umount -il
ip link set lo up
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
state=/sys/power/state

is_held() {
    grep -q '^State:.t' "/proc/$1/status"
}

writer_goes_on() {
    local before
    before=$(stat -c %s "$work/turns")
    sleep 0.1
    [ "$(stat -c %s "$work/turns")" -gt "$before" ]
}

waits_for_lock() {
    grep -qs request_wait_answer "/proc/$1/wchan"
}

# check_sleeps WHAT: a client holds programs for 30 s at most, so the waits for their release are shorter
check_sleeps() {
    local writer holder waiter round
    cluster mount "$mnt" >/dev/null
    : >"$work/turns"
    (while echo line >>"$mnt/log"; do echo >>"$work/turns"; done) &
    writer=$!
    flock --no-fork "$mnt/lock" sleep 600 &
    holder=$!
    loads=("$writer" "$holder")
    wait_until 30 grep -qx sleep "/proc/$holder/comm" || fail "$1: no program has the lock"
    flock "$mnt/lock" true &
    waiter=$!
    loads+=("$waiter")
    wait_until 30 waits_for_lock $waiter || fail "$1: no program waits for the lock"

    exec 5<$state
    wait_until 20 writer_goes_on || fail "$1: a reader of the file stops programs"
    exec 5<&-
    for round in 1 2; do
        exec 5>>$state
        is_held $writer || fail "$1: a writer may be in a request at sleep $round"
        is_held $waiter || fail "$1: a wait for a lock goes on at sleep $round"
        exec 5>&-
        wait_until 20 writer_goes_on || fail "$1: the writer stays stopped after sleep $round"
        wait_until 20 waits_for_lock $waiter || fail "$1: the wait for the lock has ended"
    done
    kill $holder
    wait $waiter || fail "$1: the wait for the lock has failed"

    exec 5>>$state
    is_held $writer || fail "$1: the last sleep holds nothing"
    crash_machine "$mnt"
    wait_until 60 has_ended $writer || fail "$1: a program stays stopped after the client's death"
    exec 5>&-
    loads=()
    fusermount3 -uz "$mnt"
}

start_cluster
mkdir "$work/sysfs"
mount -t sysfs sysfs "$work/sysfs"
mount -t tmpfs tmpfs /sys
mkdir /sys/power
echo mem >$state
check_sleeps "with a lease"

cluster mount "$mnt" delay_suspend=no >/dev/null
(while echo line >>"$mnt/log"; do echo >>"$work/turns"; done) &
loads=($!)
wait_until 20 writer_goes_on || fail "no program writes"
exec 5>>$state
grep -q '^TracerPid:.0$' "/proc/${loads[0]}/status" || fail "delay_suspend=no traces a program"
wait_until 20 writer_goes_on || fail "delay_suspend=no stops a program"
exec 5>&-
kill "${loads[0]}"
wait "${loads[0]}" || true
loads=()
cluster umount "$mnt"

# Newer kernels have no leases on sysfs, and the client then uses fanotify.
mount --bind "$work/sysfs/class/net/lo/mtu" $state
check_sleeps "on sysfs"
