# Sourced after lib.sh: wall clocks that a test can set, by skew_clock.c.
#
# shellcheck shell=bash disable=SC2034,SC2154
day=86400
year=$((365 * day))

# set_clocks SECONDS NAME...: their offset from the true time
set_clocks() {
    (cd "$work" && python3 -c 'import os, struct, sys
for name in sys.argv[2:]:
    os.write(os.open("clock." + name, os.O_WRONLY | os.O_CREAT), struct.pack("q", int(sys.argv[1])))' "$@")
}

# with_clock NAME COMMAND...
with_clock() {
    [ -e "$work/clock.$1" ] || set_clocks 0 "$1"
    LD_PRELOAD=$build/tests/mount/libskew_clock.so GABION_TEST_CLOCK_SKEW=$work/clock.$1 "${@:2}"
}

# Each node has the clock of its number, and node 1 has the authority.
up_with_clocks() {
    local id
    cluster init >/dev/null
    echo "authority = $identities/authority.pem" >>"$work/cluster/node1/storaged.conf"
    for id in $(node_ids); do
        with_clock "$id" cluster start "$id"
    done
    await_new_cluster
    wait_healthy "at the start"
    await_agreement 1
}

# await_log FILE PATTERN: in the cluster's folder
await_log() {
    wait_until 60 grep -qsE -- "$2" "$work/cluster/$1" || fail "$1 does not show: $2"
}

# has_metric OFFSET PATTERN: of the program whose metrics port is that far above the cluster's
has_metric() {
    python3 "$helpers/metrics.py" $((port + 10000 + $1)) >"$work/series" && grep -qE "$2" "$work/series"
}

# await_agreement 0|1: on each node
await_agreement() {
    local id
    for id in $(node_ids); do
        wait_until 60 has_metric "$id" "clock_agreed $1" || fail "node $id: agreement is not $1"
    done
}

# is_now SECONDS: since the epoch
is_now() {
    local offset=$(($1 - $(date +%s)))
    [ "${offset#-}" -lt 900 ]
}
