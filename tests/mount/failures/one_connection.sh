#!/bin/bash
# One connection at a time stalls, is cut or has a bit flipped, under load and with one of three nodes down.
# No call fails, and status names the link that damages messages. In the long form, which needs a quiet
# machine, no call waits for more than five seconds.
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

# The nodes listen ten ports higher, behind a proxy at their addresses.
cluster init --nodes 3 --shards 2 >/dev/null
for id in 1 2 3; do
    echo "listen = 127.0.0.1:$((port + 10 + id))" >>"$work/cluster/node$id/storaged.conf"
done
mkdir "$work/other"
mkfifo "$work/orders" "$work/results"
python3 "$here/one_connection.py" "$port" "$mnt" "$work/other" "$(sized 30 5)" <"$work/orders" >"$work/results" &
loads+=($!)
exec 7>"$work/orders" 8<"$work/results"
read -r -t 30 -u 8 _ || fail "the proxy has not started"
start_cluster 7>&- 8<&-

# Callers avoid express connections for a growing time after failures, so each round has new processes.
for round in $(seq "$(sized 1 10)"); do
    wait_healthy "before round $round"
    cluster mount "$mnt" >/dev/null 7>&- 8<&-
    cluster mount "$work/other" >/dev/null 7>&- 8<&-
    cluster kill 3 >/dev/null
    echo "$round $(sized 12 20)" >&7
    read -r -t 500 -u 8 verdict result || fail "round $round has not ended"
    echo "round $round: $result"
    [ "$verdict" = ok ] || fail "$result"
    [ "$round" -gt 1 ] || await_status '"were damaged" in warnings'
    cluster down >/dev/null
    start_cluster 7>&- 8<&-
done
check_metadata
