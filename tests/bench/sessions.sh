#!/bin/bash
# What idle sessions cost the nodes: CPU time, memory and RPCs.
#
#   ninja -C BUILD-FOLDER tests/bench/bench_sessions
#   tests/bench/sessions.sh BUILD-FOLDER [SESSIONS]
#
# The sessions are real clients (bench_sessions.c), each with about 15 threads.
# GENERATOR names another build of it; SETTLE_S and MEASURE_S set the durations.
#
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

n_sessions=${2:-1000}
generator=${GENERATOR:-$build/tests/bench/bench_sessions}
PER_PROCESS=50
SETTLE_S=${SETTLE_S:-20}
MEASURE_S=${MEASURE_S:-30}

# ticks_of PID...
ticks_of() {
    local pid
    for pid in "$@"; do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk '{ sum += $12 + $13 } END { print sum + 0 }'
}

# One line per node: its ticks, its resident KiB, and the RPCs that it has served.
sample() {
    local node pid
    for node in $(node_ids); do
        pid=$(cat "$work/cluster/node$node/pid")
        curl -sf "http://127.0.0.1:$((port + node + 10000))/metrics" >"$work/metrics.$1.$node"
        echo "$(ticks_of "$pid")" \
            "$(awk '/^VmRSS/ { print $2 }' "/proc/$pid/status")" \
            "$(awk '/^gabion_rpc_served_seconds_count/ { n += $2 } END { print n }' "$work/metrics.$1.$node")"
    done >"$work/sample.$1"
}

# measure LABEL SECONDS: the mean and the maximum over the nodes
measure() {
    local start=$EPOCHREALTIME
    sample before
    sleep "$2"
    paste "$work/sample.before" <(sample after && cat "$work/sample.after") |
        awk -v label="$1" -v start="$start" -v end="$EPOCHREALTIME" -v hz="$(getconf CLK_TCK)" '
            function max(a, b) { return a > b ? a : b }
            {
                cpu = 100 * ($4 - $1) / hz / (end - start)
                cpu_sum += cpu; cpu_max = max(cpu_max, cpu)
                kib_sum += $5; kib_max = max(kib_max, $5)
                rpcs += ($6 - $3) / (end - start)
            }
            END {
                printf "%s: %.1f %% of a core (at most %.1f), %d MiB (at most %d), %d RPC/s per node\n",
                    label, cpu_sum / NR, cpu_max, kib_sum / NR / 1024, kib_max / 1024, rpcs / NR
            }'
}

# The RPCs of the last measurement, by method, over all nodes.
list_methods() {
    awk '/^gabion_rpc_served_seconds_count/ { n[$1] += FILENAME ~ /before/ ? -$2 : $2 }
         END { for (key in n) if (n[key] > 0) { split(key, part, "\""); print "   ", part[2], n[key] } }' \
        "$work"/metrics.before.* "$work"/metrics.after.* | sort -k2nr
}

# is_ready INDEX PID
is_ready() {
    ! has_ended "$2" || fail "$(tail "$work/log.$1")"
    test -s "$work/ready.$1"
}

ulimit -n "$(ulimit -Hn)"
cluster up >/dev/null
wait_healthy "a new cluster"
sleep 3
measure "no session" 3

mkfifo "$work/input"
exec 3<>"$work/input"
for ((i = 0; i < n_sessions; i += PER_PROCESS)); do
    # Each process stands for other machines, and so has session markers of its own.
    XDG_STATE_HOME=$work/state.$i "$generator" "127.0.0.1:$((port + 1))" $((n_sessions - i < PER_PROCESS ? n_sessions - i : PER_PROCESS)) \
        "user$i" ${GABION_IDENTITY:+"$GABION_IDENTITY"} <"$work/input" >"$work/ready.$i" 2>"$work/log.$i" 3>&- &
    loads+=($!)
    wait_until 600 is_ready "$i" $! || fail "the clients do not get ready"
    echo "${#loads[@]} processes are ready after $SECONDS s;" \
        "CPU ticks: clients $(ticks_of "${loads[@]}"), nodes $(ticks)"
done
sleep "$SETTLE_S"
client_ticks=$(ticks_of "${loads[@]}")
measure "$n_sessions idle sessions" "$MEASURE_S"
list_methods
echo "all clients: $((($(ticks_of "${loads[@]}") - client_ticks) * 100 / $(getconf CLK_TCK) / MEASURE_S)) % of a core"
! grep -h -m 3 "session expired" "$work"/cluster/node*/log || fail "sessions have expired"
echo "no session has expired"
exec 3>&-
for pid in "${loads[@]}"; do
    wait "$pid" || fail "$(grep -h ^bench_sessions "$work"/log.*)"
done
loads=()
echo "all clients have read their files again"
