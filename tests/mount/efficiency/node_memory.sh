#!/bin/bash
# Nodes stay within their memory setting while several mounts write and one node falls behind,
# and their databases shrink after the files are deleted. The long form has 32 shards and the
# default setting.
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

N_NODES=$(sized 4 7) N_SHARDS=$(sized 4 32)
mounts_need dir_placement=spread
memory_mib=$(sized 160 256)
n_mounts=$(sized 2 8)
n_files=$(sized 2000 4000) # of each mount, stored in the databases
stream_mib=$(sized 16 128)

# files OPERATION MOUNT-NUMBER
files() {
    python3 "$top/tests/bench/scale_files.py" "$1" tree "$mnt$2/$2" "$n_files" "$n_files" 0 16000 >/dev/null
}

# The copies for the returning node stay for a minute. Only the long form waits for that.
metadata_mib() {
    du -smL --exclude="$(sized copies none)" "$work"/cluster/node*/data/meta | sort -n | awk 'END { print $1 }'
}

# 16 MiB are the Raft log's preallocated write-ahead log.
has_shrunk() {
    [ "$(metadata_mib)" -le $((16 + 4 + N_SHARDS / 4)) ]
}

start_cluster --set-node "memory=${memory_mib}M"
printf '[node]\nmemory = 10M\n' >"$work/small.conf"
expect_error "'10M' is not a size from 128M to 1T" "$build/storaged/gabion-storaged" --config "$work/small.conf"

for i in $(seq "$n_mounts"); do
    mkdir "$mnt$i"
    cluster mount "$mnt$i" >/dev/null
    mkdir "$mnt$i/$i"
done
cluster stop "$N_NODES"
for i in $(seq "$n_mounts"); do
    files create "$i" &
    loads+=($!)
    dd if=/dev/zero of="$mnt$i/$i/stream" bs=1M count="$stream_mib" conv=fsync status=none &
    loads+=($!)
done
for pid in "${loads[@]}"; do
    wait "$pid"
done
loads=()
! has_shrunk || fail "the files take no space in the databases"
cluster start "$N_NODES"
wait_healthy "after the node has returned"
for i in $(seq "$n_mounts"); do
    rm -r "${mnt:?}$i/$i"
done
wait_until 120 has_shrunk || fail "a node still has $(metadata_mib) MiB of metadata"

for pid in $(cluster pids | head -n "$N_NODES"); do
    peak_mib=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$pid/status")
    echo "peak resident size: $peak_mib MiB"
    # A sanitizer needs memory of its own.
    grep -q __asan_init "/proc/$pid/exe" || [ "$peak_mib" -le "$memory_mib" ] || fail "more than $memory_mib MiB"
done
echo "metadata after deleting: $(metadata_mib) MiB"

# The shrunken files are intact, also after a crash.
for id in $(seq "$N_NODES"); do
    cluster kill "$id"
done
cluster up >/dev/null
wait_healthy "after a crash"
! grep -h "database is damaged" "$work"/cluster/node*/log || fail "a database counts as damaged"
