#!/bin/bash
# First starts of `gabion server` on an emulated hard disk: 50 in a row in the long form.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"
[ -e /dev/loop-control ] || {
    echo "SKIP: needs loop devices"
    exit 77
}
export HDD_PROGRAM=$build/tests/bench/hdd
"$top/tests/bench/hdd.sh" up hdd 4G
# The device then goes with its mount.
losetup -d "$(readlink hdd.hdd/loop)"
chown 65534 hdd

for round in $(seq "$(sized 1 50)"); do
    dirs=(hdd/a)
    [ $((round % 10)) != 0 ] || dirs+=(hdd/b)
    late=$((SECONDS + 59)) # from then on, the server shows its log
    start "${dirs[@]}" --dashboard no
    must_log 'Created a NEW, EMPTY cluster'
    [ $SECONDS -ge $late ] || ! sed '/^Gabion is ready/q' "$log" | contains -E 'Z (warn|info) ' || fail "the first screen has log lines"
    s3 photos -X PUT
    stop
    rm -r "${dirs[@]}"
    echo "start $round, after $SECONDS s"
done
