#!/bin/bash
# A program that fills a mapping beyond the free space gets ENOSPC. Its pages do not each retry the
# data that is waiting for space.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1
metrics=127.0.0.1:$((port + 21))
MOUNT_OPTIONS=cache_size=32M,metrics=$metrics

# fill FILE MIB
fill() {
    python3 -c 'import mmap, sys
size = int(sys.argv[2]) << 20
with open(sys.argv[1], "w+b") as file:
    file.truncate(size)
    with mmap.mmap(file.fileno(), size) as memory:
        memory.write(b"x" * size)' "$@"
}

ends_with_few_puts() {
    local status=0 puts
    has_ended "${loads[0]}" || status=1
    puts=$(curl -fsS --noproxy '*' "http://$metrics/metrics" | awk '/^gabion_rpc_sent_seconds_count.*PutBlock/ {print $2}')
    [ "${puts:-0}" -le 2000 ] || fail "$puts attempts to store 256 blocks"
    [ $status = 0 ] && [ -n "$puts" ]
}

cluster init --set-node reserve=8M
mount -t tmpfs -o size=40m gabion-test "$work/cluster/node1/data"
up_and_mount
fill "$mnt/large" 64 2>"$work/said" &
loads=($!)
wait_until 240 ends_with_few_puts || fail "the program does not end"
loads=()
grep -q "No space left" "$work/said" || fail "the program got no ENOSPC: $(cat "$work/said")"

rm "$mnt/large"
wait_until 120 eval 'fill "$mnt/small" 1 2>/dev/null && sync "$mnt/small"' || fail "a mapping still fails after a removal"
