#!/bin/bash
# The kernel freezes all processes, as for a suspend, while a program copies into a mount. This runs
# only in a guest: tests/install/on_kernel.sh 6.1 tests/mount/mounting/suspend.sh build
[ "${GABION_TEST_DIR:-}" = /run/disk ] && grep -q '^control /dev/control 9p ' /proc/mounts || {
    echo "SKIP: needs a guest"
    exit 77
}
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

has_copied() {
    [ "$(wc -l <"$work/copies")" -gt "$1" ]
}

MOUNT_OPTIONS=timeout=30s up_and_mount
head -c 3M /dev/urandom >"$work/photo"
: >"$work/copies"
(while cp "$work/photo" "$mnt/copy" && cmp "$work/photo" "$mnt/copy"; do echo >>"$work/copies"; done) &
loads=($!)
echo freezer >/sys/power/pm_test # it thaws them at once, without a sleep
echo 0 >/sys/module/suspend/parameters/pm_test_delay
for round in 1 2 3 4 5; do
    wait_until 120 has_copied "$(wc -l <"$work/copies")" || fail "the copies have ended before suspend $round"
    echo freeze >/sys/power/state || fail "suspend $round: $(dmesg | grep -A 3 'Freezing.*failed')"
done
wait_until 120 has_copied "$(wc -l <"$work/copies")" || fail "the copies have ended"

echo "a call that waits for an unreachable cluster times out first"
kill "${loads[0]}"
wait "${loads[0]}" || true
signal_nodes STOP 1
dd if="$work/photo" of="$mnt/last" count=1 conv=fsync 2>/dev/null &
loads=($!)
wait_until 20 grep -qs request_wait_answer "/proc/${loads[0]}/wchan" || fail "the call does not wait"
echo freeze >/sys/power/state || fail "suspend during an outage: $(dmesg | grep -A 3 'Freezing.*failed')"
