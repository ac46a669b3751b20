#!/bin/bash
# The disk space of a tree of ordinary files once they are packed, and the cost of
# reading it on a new mount before and after that.
#
#   tests/bench/small_files.sh BUILD-FOLDER [FILES [SETTLE-SECONDS]]
#
# The sizes are log-normal with a median of 4 KiB, and at most 512 KiB.
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
n_files=${2:-100000}
settle_s=${3:-120}
own=$((port + 10007))
MOUNT_OPTIONS=metrics=127.0.0.1:$own

# Prints the bytes written.
write_tree() {
    python3 - "$mnt/tree" "$n_files" <<'PY'
import os, random, sys
dice, total = random.Random(1), 0
for i in range(int(sys.argv[2])):
    directory = f"{sys.argv[1]}/a{i // 10000}/b{i // 100 % 100}"
    if i % 100 == 0:
        os.makedirs(directory)
    with open(f"{directory}/f{i}", "wb") as file:
        total += file.write(os.urandom(min(int(dice.lognormvariate(8.3, 1.4)) + 1, 1 << 19)))
print(total)
PY
}

# used PATTERN: bytes on disk of the nodes' files whose paths match
used() {
    find "$work"/cluster/node*/data/ -type f -path "$1" -printf '%b\n' | awk '{ n += $1 } END { printf "%.0f", n * 512 }'
}

# Each pattern's growth since the start, as a multiple of the files' size.
patterns=('*' '*/blocks/*' '*/meta/shard-*' '*/meta/raft*')
report_space() {
    local i
    sync -f "$mnt"
    printf '%s:' "$1"
    for i in "${!patterns[@]}"; do
        awk -v name="${patterns[i]}" -v n=$(($(used "${patterns[i]}") - empty[i])) -v size="$size" \
            'BEGIN { printf "  %s %.3f", name, n / size }'
    done
    echo
}

report_read() {
    local before start
    remount
    before=$(ticks)
    start=$(date +%s%N)
    tar cf - -C "$mnt" tree | cat >/dev/null
    echo "$1: cold tar $((n_files * 1000000000 / ($(date +%s%N) - start))) files/s," \
        "$((($(ticks) - before) * 1000000 / $(getconf CLK_TCK) / n_files)) CPU-us per file, RPCs:" \
        "$(python3 "$helpers/metrics.py" "$own" |
            sed -n 's/^gabion_rpc_sent_seconds_count{method="\(Get.*\|Lookup\|ReadDir\)"} /\1 /p' | paste -sd,)"
}

is_packed() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" inline_data)" -le $((n_files / 100)) ]
}

up_and_mount --set rewrite_after=never
wait_healthy "at the start"
empty=()
for pattern in "${patterns[@]}"; do
    empty+=("$(used "$pattern")")
done
size=$(write_tree)
report_read inline
report_space inline
gabion config set rewrite_after 5s >/dev/null
wait_until 3600 is_packed || fail "the files are not packed"
report_read packed
sleep "$settle_s"
report_space packed
