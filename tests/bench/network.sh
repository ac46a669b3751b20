#!/bin/bash
# Streaming, and work on a tree from a cold mount, over a link with 0, 1 and 10 ms of
# round-trip delay. Six nodes run in one new network namespace and the mount in another, with
# delay_link.py between them. Prints each round, then the medians and their ratios to the link
# without delay. Needs root.
#
#   network.sh BUILD-FOLDER [ROUNDS]
#   ROWS='stream find tar git git-again rsync rm'   what to measure
#   TREE=REPOSITORY   its shallow clone is the tree; by default this one
#   MIB=512           size of the file
#   DELAYS='0 1 10'   round-trip times in milliseconds; the first is the base of the ratios
#   on_disk=1         the nodes keep their data on the disk, not in memory
if [ -z "${GABION_BENCH_NETNS:-}" ]; then
    GABION_BENCH_NETNS=1 exec unshare --net --mount "$0" "$@"
fi
ip link set lo up
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
mib=${MIB:-512}
rows=${ROWS:-stream find tar git git-again rsync rm}
metrics_port=9000

# shellcheck source=tests/bench/far_host.sh
. "$top/tests/bench/far_host.sh"

mount_remote() {
    remote "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" \
        mount "$mnt" "metrics=127.0.0.2:$metrics_port" >/dev/null
}

# rate DD-OPERAND...: in MB/s
rate() {
    local begin=$EPOCHREALTIME
    dd bs=1M count="$mib" status=none "$@"
    awk -v mib="$mib" -v begin="$begin" -v end="$EPOCHREALTIME" 'BEGIN { printf "%.0f", mib * 1.048576 / (end - begin) }'
}

metrics() {
    remote python3 -c 'import sys, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
print(opener.open(sys.argv[1]).read().decode())' "http://127.0.0.2:$metrics_port/metrics"
}

# window read|write: the stripes that the mount may have in flight
window() {
    metrics | awk -v name="gabion_mount_$1_window" '$1 == name { size = $2 } END { print size == "" ? "-" : size }'
}

# The RPCs that programs have caused, by method.
rpcs() {
    metrics | sed -n 's/^gabion_rpc_sent_seconds_count{method="\(.*\)"} /\1 /p' |
        grep -E '^(Submit|Lookup|Read|Get[ABLX]|PutBlock|SyncBlocks)' | sort
}

# measure_stream MILLISECONDS
measure_stream() {
    local figure
    mount_remote
    figure=$(rate if=/dev/zero of="$mnt/file" conv=fsync)
    note write "$1" "$figure" MB/s "window=$(window write)"
    cluster umount "$mnt"
    mount_remote
    figure=$(rate if="$mnt/file" of=/dev/null)
    note read "$1" "$figure" MB/s "window=$(window read)"
    rm "$mnt/file"
    cluster umount "$mnt"
}

# Copy the tree into the cluster, without the link. The first `git status` of a copy reads all files
# and rewrites the index. Later ones only compare attributes.
put_tree() {
    [ -d "$work/tree" ] || git clone -q --depth 1 "file://${TREE:-$top}" "$work/tree"
    cluster mount "$mnt" >/dev/null
    rm -rf "$mnt/tree"
    cp -a "$work/tree" "$mnt/tree"
    cluster umount "$mnt"
}

# measure_tree MILLISECONDS ROW
measure_tree() {
    local begin seconds
    [ -n "${has_tree:-}" ] && [ "$2" != git ] || put_tree
    has_tree=1
    mount_remote
    rpcs >"$work/before"
    begin=$EPOCHREALTIME
    case $2 in
    find) find "$mnt/tree" -ls ;;
    tar) tar -C "$mnt" -c tree | wc -c ;;
    git | git-again) git -C "$mnt/tree" status ;;
    rsync) has_tree= && rsync -aI "$work/tree/" "$mnt/tree/" ;;
    rm) has_tree= && rm -rf "$mnt/tree" ;;
    *) fail "unknown row: $2" ;;
    esac >/dev/null
    sync "$mnt"
    seconds=$(awk -v begin="$begin" -v end="$EPOCHREALTIME" 'BEGIN { printf "%.2f", end - begin }')
    note "$2" "$1" "$seconds" s "$(rpcs | join -a 2 -e 0 -o 0,1.2,2.2 "$work/before" - |
        awk '$3 > $2 { printf "%s=%d ", $1, $3 - $2 }')"
    cluster umount "$mnt"
}

# measure MILLISECONDS
measure() {
    local row
    link_up "$1"
    for row in $rows; do
        if [ "$row" = stream ]; then
            measure_stream "$1"
        else
            measure_tree "$1" "$row"
        fi
    done
    link_down
}

summarize() {
    python3 - "$work/figures" <<'END'
import statistics
import sys

rows = {}
for line in open(sys.argv[1]):
    row, delay, figure, unit = line.split()[:4]
    rows.setdefault((row, unit), {}).setdefault(delay, []).append(float(figure))
for (row, unit), rounds in rows.items():
    medians = {delay: statistics.median(figures) for delay, figures in rounds.items()}
    base = next(iter(medians.values()))
    print(f"{row:>9}:", ", ".join(f"{delay} ms {value:g} {unit} ({value / base:.2f})" for delay, value in medians.items()))
END
}

cluster up --set-node metrics=no >/dev/null
wait_healthy "at the start" # elections are not what is measured
echo "row, delay in ms, result, details"
for ((round = 0; round < ${2:-3}; round++)); do
    for delay in ${DELAYS:-0 1 10}; do
        measure "$delay"
    done
done
summarize
