#!/bin/bash
# What idle sessions cost the nodes: CPU time, memory and RPCs.
#
#   ninja -C BUILD-FOLDER tests/bench/bench_sessions
#   tests/bench/sessions.sh BUILD-FOLDER [SESSIONS [--tls]]
#
# The sessions are real clients (bench_sessions.c), each with about 15 threads.
# GENERATOR names another build of it; SETTLE_S and MEASURE_S set the durations.
#
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

n_sessions=${2:-1000}
generator=${GENERATOR:-$build/tests/bench/bench_sessions}
PER_PROCESS=50
AT_ONCE=4
starting=()
SETTLE_S=${SETTLE_S:-40}
MEASURE_S=${MEASURE_S:-15}

# One line per node: its ticks, its resident KiB, and the RPCs that it has served.
sample() {
    local node pid
    for node in $(node_ids); do
        pid=$(cat "$work/cluster/node$node/pid")
        curl -sf "http://127.0.0.1:$((port + node + 10000))/metrics" >"$work/metrics.$1.$node"
        echo "$(sed 's/.*) //' "/proc/$pid/stat" | awk '{ print $12 + $13 }')" \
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
    ! has_ended "$2" || fail "$(cat "$work/log.$1")"
    test -s "$work/ready.$1"
}

# slow_local_timers PID: the timers of 1,000 clients would need three processors. Let those
# expire late that only look for local work. What the clients send stays the same.
slow_local_timers() {
    local task name
    for task in "/proc/$1/task/"*; do
        read -r name 2>/dev/null <"$task/comm" || continue
        case $name in
        rpc-idle | lease-recall | lease-trim | map-watch | meta-* | data-writeback)
            echo 3000000000 >"/proc/${task##*/}/timerslack_ns"
            ;;
        esac
    done
}

ulimit -n "$(ulimit -Hn)"
cluster up "${@:3}" >/dev/null
[ -z "${3:-}" ] || export GABION_IDENTITY=$work/cluster/identities/admin.pem
wait_healthy "a new cluster"
sleep 3
measure "no session" 3

mkfifo "$work/input"
exec 3<>"$work/input"
for ((i = 0; i < n_sessions; i += PER_PROCESS)); do
    "$generator" "127.0.0.1:$((port + 1))" $((n_sessions - i < PER_PROCESS ? n_sessions - i : PER_PROCESS)) \
        "user$i" ${GABION_IDENTITY:+"$GABION_IDENTITY"} <"$work/input" >"$work/ready.$i" 2>"$work/log.$i" 3>&- &
    loads+=($!)
    starting[i]=$!
    if [ ${#starting[@]} -eq $AT_ONCE ] || [ $((i + PER_PROCESS)) -ge "$n_sessions" ]; then
        for first in "${!starting[@]}"; do
            wait_until 600 is_ready "$first" "${starting[first]}" || fail "the clients do not get ready"
            slow_local_timers "${starting[first]}"
        done
        starting=()
        echo "${#loads[@]} processes are ready after $SECONDS s"
    fi
done
sleep "$SETTLE_S"
measure "$n_sessions idle sessions" "$MEASURE_S"
list_methods
exec 3>&-
for pid in "${loads[@]}"; do
    wait "$pid" || fail "$(grep -h ^bench_sessions "$work"/log.*)"
done
loads=()
