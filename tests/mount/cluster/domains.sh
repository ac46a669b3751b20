#!/bin/bash
# Three hosts with three nodes each survive the loss of a host. After nodes have
# moved to other hosts, status warns, and `gabion cluster spread` corrects the
# placement online. The hosts are the addresses 127.0.0.1 to 127.0.0.3.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

N_NODES=9
conf=$work/cluster/cluster.conf

# Any node that runs will do, on whichever host.
gabion() {
    "$build/ctl/gabion" "$@" --cluster "$(sed -n 's/^address = //p' "$conf" | paste -sd,)"
}

# status_is PYTHON-EXPRESSION: of the status `s`
status_is() {
    { gabion status --json || true; } |
        python3 -c 'import json, sys; s = json.load(sys.stdin); sys.exit(not eval(sys.argv[1]))' "$1"
}

# wait_status WHAT PYTHON-EXPRESSION
wait_status() {
    wait_until 120 status_is "$2" || fail "$1: $(gabion status)"
}

# set_host ID HOST
set_host() {
    sed -i "s/^address = .*:$((port + $1))\$/address = 127.0.0.$2:$((port + $1))/" "$conf"
}

# move_node ID HOST
move_node() {
    cluster stop "$1"
    set_host "$@"
    cluster start "$1"
    wait_status "node $1 has not moved" "s['healthy'] and s['nodes'][$1 - 1]['address'].startswith('127.0.0.$2:')"
}

check_files() {
    diff -r "$work/files" "$mnt/files" || fail "$1: files differ"
}

# survives_without ID...: the nodes of one host
survives_without() {
    cluster umount "$mnt"
    signal_nodes KILL "$@"
    cluster mount "$mnt" >/dev/null
    check_files "without the nodes $*"
    status_is "s['losable_hosts'] == 0" || fail "another host may fail: $(gabion status)"
    start_nodes "$@"
    wait_healthy "with the nodes $* back"
}

mkdir "$work/files"
cluster init --shards "$(sized 2 4)" --set-node metrics=no
for id in $(node_ids); do
    set_host "$id" $(((id + 2) / 3))
done
up_and_mount

# One object for each file, so that many partitions are used.
mkdir "$mnt/files"
for i in $(seq "$(sized 15 40)"); do
    head -c 200k /dev/urandom >"$work/files/$i"
    dd if="$work/files/$i" of="$mnt/files/$i" bs=1M conv=fsync status=none
done
spread="s['healthy'] and (s['hosts'], s['losable_hosts']) == (3, 1) and not s['warnings']"
wait_status "a new cluster is not spread" "$spread"
wait_healthy "a new cluster"
grep -q '1 host may fail' "$work/status" || fail "no line about hosts: $(cat "$work/status")"
survives_without 1 2 3

move_node 3 2
move_node 4 1
wait_status "no warning" "s['losable_hosts'] == 0 and 'gabion cluster spread' in str(s['warnings'])"
gabion cluster spread >/dev/null
remount
check_files "while blocks move"
wait_status "the cluster has not been spread" "$spread"
survives_without 3 5 6
