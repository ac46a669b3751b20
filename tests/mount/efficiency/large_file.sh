#!/bin/bash
# A sparse file of very many extents. A mount fetches only the extents near what it
# uses. Truncated bytes stay gone when all nodes are killed before their rows are
# deleted. Prints what each step costs.
#
#   large_file.sh BUILD-FOLDER [EXTENTS]    150000, in the long form, make 10 TB
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
short_form_cluster 3 1

n_extents=${2:-$(sized 20000 150000)}
metrics_port=$((port + 10007))
MOUNT_OPTIONS=metrics=127.0.0.1:$metrics_port
other=$work/other
export OTHER_PATH=$other/file
PAGE=256 # extents

n_fetched() {
    python3 "$helpers/metrics.py" "$metrics_port" | awk '/^gabion_mount_extents_fetched_total/ { print $2 + 0 }'
}

# Milliseconds of CPU time of the nodes and mounts.
cpu_ms() {
    local pid
    for pid in $(cluster pids); do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk -v hz="$(getconf CLK_TCK)" '{ sum += $12 + $13 } END { print int(sum * 1000 / hz) }'
}

mount_mib() {
    awk '/^RssAnon/ { print int($2 / 1024) }' "/proc/$(cat "$work"/cluster/mounts/*%2Fmnt)/status"
}

# step NAME [EXTENTS]: run it, and check that it fetches no more than that
step() {
    local before cpu n
    before=$(n_fetched) cpu=$(cpu_ms)
    python3 "$here/large_file.py" "$1" "$mnt/file" "$n_extents" || fail "$1"
    n=$(($(n_fetched) - before))
    echo "$1: $n extents fetched, $(($(cpu_ms) - cpu)) ms of CPU, the mount has $(mount_mib) MiB"
    [ "$n" -le "${2:-$n}" ] || fail "$1: more than $2 extents fetched"
}

# has_rows N: all files together have at most N extents, and no cuts
has_rows() {
    python3 -B -c 'import inventory, sys
shards = inventory.newest_shards(sys.argv[1])
extents, cuts = (sum(inventory.rows(path, f"SELECT count(*) FROM {table}")[0][0] for path in shards)
                 for table in ("extent", "cut"))
sys.exit(extents > int(sys.argv[2]) or cuts > 0)' "$work/cluster" "$1"
}

up_and_mount --set rewrite_after=0
step create
remount
step read $((2 * PAGE))
step seek $((2 * PAGE))
step write $((3 * PAGE))
mkdir "$other"
cluster mount "$other" >/dev/null
step reread $((10 * 3 * PAGE))
cluster umount "$other"
step walk $((n_extents + 2 * PAGE))
step clone $((20 * PAGE))
rm "$mnt/file.clone"
wait_until 300 has_rows "$n_extents" || fail "the rows of the unlinked clone stay"

step cut $((2 * PAGE))
# shellcheck disable=SC2046
signal_nodes KILL $(node_ids)
restart_all
step check_cut $((2 * PAGE))
check_metadata
wait_until 300 has_rows 3 || fail "the rows of the removed extents stay"
remount
step check_cut $((2 * PAGE))
check_metadata
