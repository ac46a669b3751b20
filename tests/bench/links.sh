#!/bin/bash
# The rate of work while one node of six has a faulty network, relative to the rate with that
# node killed. Each case has a new cluster and takes about 35 s. Exits with 1 if one misses the
# floor: a ratio of 0.7 after 15 s, no failed call, and status names the node within 30 s.
#
#   [ROLES='leader follower'] [FAULTS='loss mtu cut'] [SHARDS=1] links.sh BUILD-FOLDER
#
# loss   5 % of the packets to and from the node are lost
# mtu    so are all packets above 1500 bytes, at an MTU of 9000
# cut    the node receives nothing from the clients, and from one other node
# deaf   the node receives nothing at all
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
client=101 admin_host=102
hosts="$(node_ids) $client $admin_host"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
# shellcheck source=tests/mount/link_faults.sh
. "$helpers/link_faults.sh"

start_hosts() {
    make_config "id = 1234567812345678" "policy = ec:4+2" "shards = ${SHARDS:-1}"
    start_nodes
    await_status 'code == 0'
    inside $client "${dev_cluster[@]}" mount "$mnt" >/dev/null
    inside $client "${dev_cluster[@]}" mount "$work/reader" >/dev/null
}

end_cluster() {
    local pid
    for pid in $(cluster pids); do
        kill -9 "$pid"
        wait_until 10 has_ended "$pid"
    done
    fusermount3 -uz "$mnt"
    fusermount3 -uz "$work/reader"
    rm -rf "$work/cluster" "$work"/load.*
    mend_all
}

# replica INDEX: its node, in shard 0
replica() {
    python3 -c 'import json, sys; print(json.load(sys.stdin)["shards"][0]["replicas"][int(sys.argv[1])]["node"])' \
        "$1" <"$work/status"
}

# inject FAULT NODE OTHER-NODE
inject() {
    local host
    case $1 in
    killed) signal_nodes KILL "$2" ;;
    loss) afflict "$2" "$FIVE_PERCENT" ;;
    mtu) afflict "$2" "$LARGE" ;;
    cut) for host in $client "$3"; do drop "$host" "$2"; done ;;
    deaf) for host in $hosts; do drop "$host" "$2"; done ;;
    *) fail "unknown fault: $1" ;;
    esac
}

# measure ROLE FAULT: sets early, late, errors and named_s
measure() {
    local node other begin
    start_hosts
    case $1 in
    leader) node=$(replica 0) other=$(replica 1) ;;
    follower) node=$(replica 1) other=$(replica 0) ;;
    *) fail "unknown role: $1" ;;
    esac
    python3 "$top/tests/bench/links_load.py" "$mnt" "$work/reader" "$work/load.started" >"$work/load.rates" &
    loads=($!)
    wait_until 60 test -e "$work/load.started" || fail "the load does not start"
    inject "$2" "$node" "$other"
    begin=$SECONDS
    wait_until 31 status_shows "'node $node' in warnings and s['link_faults'] or not s['nodes'][$node - 1]['up']" || true
    named_s=$((SECONDS - begin))
    end_loads
    read -r early late errors <"$work/load.rates"
    end_cluster
}

ratio() {
    awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", a / b }'
}

make_faulty_network
missed=0
echo "| node | fault | rounds/s after 15 s | ratio, 5 to 15 s | ratio, 15 to 25 s | failed calls | named after |"
echo "|---|---|--:|--:|--:|--:|--:|"
for role in ${ROLES:-leader follower}; do
    for fault in killed ${FAULTS:-loss mtu cut}; do
        measure "$role" "$fault"
        [ "$fault" != killed ] || killed_early=$early killed_late=$late
        share=$(ratio "$late" "$killed_late")
        echo "| $role | $fault | $late | $(ratio "$early" "$killed_early") | $share | $errors | $named_s s |"
        [ "${share/./}" -ge 70 ] && [ "$errors" -eq 0 ] && [ $named_s -le 30 ] || missed=$((missed + 1))
    done
done
[ $missed -eq 0 ] || fail "$missed cases miss the floor"
