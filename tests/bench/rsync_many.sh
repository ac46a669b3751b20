#!/bin/bash
# Copy many files into a mount with rsync, repeat that without a change, and remove them.
#
#   tests/bench/rsync_many.sh BUILD-FOLDER [FILES [NODES [SHARDS]]]
#
# The defaults are 1000000, 1 and 16; FILES is a multiple of 1000. The source is one tree of tiny
# files, which is bind-mounted as often as needed. One mount does all the work, a tenth at a time.
# For each tenth, this prints the rate, the CPU time for each file, and the peak memory so far of
# the mount and of the largest node. "idle" is the CPU time for each second without any call.
# If PERF names a folder, it gets a profile of each first and last tenth.
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

n=${2:-1000000} N_NODES=${3:-1} N_SHARDS=${4:-16}
[ $((n % 1000)) -eq 0 ] || fail "the number of files must be a multiple of 1000"
tenth=$((n / 10)) source=$work/source

# The largest tree of whole directories, and of at most 100,000 files, that divides a tenth.
for ((tree = 100000; tenth % tree != 0; tree -= 100)); do :; done
mkdir "$source" "$work/tree"
mount -t tmpfs -o mode=755 tmpfs "$work/tree"
python3 "$top/tests/bench/scale_files.py" create tree "$work/tree" $tree $tree 0 >/dev/null
for part in {1..10}; do
    for ((i = 0; i < tenth / tree; i++)); do
        mount --mkdir --bind "$work/tree/tree" "$source/$part/$i"
    done
done

up_and_mount
wait_healthy "a new cluster"
mapfile -t pids < <(cluster pids)

# usage PID...: their CPU time in microseconds, and the largest peak resident size in MiB
usage() {
    local pid
    for pid; do
        echo "$(sed 's/.*) //' "/proc/$pid/stat" | cut -d ' ' -f 12,13) $(grep VmHWM "/proc/$pid/status")"
    done | awk -v hz="$(getconf CLK_TCK)" '{ sum += $1 + $2; peak = $4 > peak ? $4 : peak }
        END { printf "%.0f %d ", sum * 1e6 / hz, peak / 1024 }'
}

snapshot() {
    echo "$EPOCHREALTIME $(usage "${pids[-1]}") $(usage "${pids[@]:0:N_NODES}")"
}

# measure NAME PART COUNT COMMAND...
measure() {
    local before profiler=
    if [[ -n ${PERF:-} && $2 == @(1|10) ]]; then
        perf record -F 199 -o "$PERF/$1.$2" -p "$(IFS=, && echo "${pids[*]}")" &>>"$PERF/log" &
        profiler=$!
    fi
    before=$(snapshot)
    "${@:4}"
    sync -f "$mnt"
    echo "$1 $2 $3 $before $(snapshot)" | awk '{ printf "%-7s %5s %9.0f %10.1f %10.1f %10d %9d\n",
        $1, $2, $3 / ($9 - $4), ($10 - $5) / $3, ($12 - $7) / $3, $11, $13 }'
    [ -z "$profiler" ] || { kill "$profiler" && wait "$profiler"; } || true
}

rest() {
    measure idle - 10 sleep 10
    echo "disk of all nodes: $(du -sm "$work/cluster" | cut -f 1) MiB"
}

echo "step    tenth   files/s  mount, us  nodes, us  mount MiB  node MiB"
log=()
for step in copy repeat; do
    for part in {1..10}; do
        measure $step "$part" $tenth rsync -a "${log[@]}" "$source/$part" "$mnt"
    done
    rest
    log=(--log-file="$work/rsync.log")
done
! grep -m 1 ' >f' "$work/rsync.log" || fail "the second rsync has copied files"
for part in {1..10}; do
    measure remove "$part" $tenth rm -r "${mnt:?}/$part"
done
rest
