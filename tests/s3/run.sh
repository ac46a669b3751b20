#!/bin/bash
# Run the S3 tests against one cluster with two gateways and a mount.
#
#   [GABION_TEST_LONG=1] run.sh BUILD-FOLDER [AREA...]
#
# AREA names a file test_AREA.py; by default, all of them. The test also fails if a
# gateway does not exit cleanly, which is how the sanitizers report errors and leaks.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh"

FILES_AT_ONCE=3

files=("$top"/tests/s3/test_*.py)
if [ $# -gt 1 ]; then
    files=()
    for area in "${@:2}"; do
        files+=("$top/tests/s3/test_$area.py")
        [ -e "${files[-1]}" ] || fail "there is no ${files[-1]}"
    done
fi

is_ready() {
    ! has_ended "$1" || fail "a gateway did not start: $(cat "$2")"
    grep -qw ready "$2"
}

gateways=() endpoints=()
start_gateway() {
    local log=$work/gateway${#gateways[@]}.log
    "$build/gateway/gabion-s3" --cluster "$GABION_CLUSTER" --identity "$GABION_IDENTITY" --listen 127.0.0.1:0 >"$log" 2>&1 &
    gateways+=($!)
    loads+=($!)
    wait_until 120 is_ready $! "$log" || fail "a gateway is not ready: $(cat "$log")"
    endpoints+=("http://127.0.0.1:$(sed -n 's/.* listening .*port=\([0-9]*\).*/\1/p' "$log")")
}

stop_gateways() {
    local i
    kill "${gateways[@]}" || true
    for i in "${!gateways[@]}"; do
        wait_until 120 has_ended "${gateways[i]}" || fail "gateway $i does not exit"
        wait "${gateways[i]}" || fail "gateway $i exited with $?: $(tail -n 80 "$work/gateway$i.log")"
    done
    loads=()
}

# Print a file's output in one piece, and only if it fails.
run_file() {
    local name=${1##*/} start=$SECONDS output
    if output=$(python3 -B "$1" 2>&1); then
        echo "ok: $name, $(grep -oE '^Ran [0-9]+ tests?' <<<"$output") in $((SECONDS - start)) s"
    else
        printf '%s\nFAIL: %s\n' "$output" "$name" >&2
        return 1
    fi
}
export -f run_file

short_form_cluster 3 4
mounts_need dir_placement=spread
up_and_mount
wait_healthy "at the start"

GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES)))
start_gateway
start_gateway
GABION_S3_ENDPOINTS=${endpoints[0]},${endpoints[1]}
export GABION_CLUSTER GABION_S3_ENDPOINTS GABION_BUILD=$build GABION_S3_MOUNT=$mnt
export GABION_S3_DISKS=$work/cluster

status=0
printf '%s\0' "${files[@]}" | xargs -0 -n 1 -P $FILES_AT_ONCE bash -c 'run_file "$1"' - || status=$?
stop_gateways
[ $status -eq 0 ] || fail "some S3 tests failed; the gateways logged: $(tail -n 15 "$work"/gateway*.log)"
check_metadata
