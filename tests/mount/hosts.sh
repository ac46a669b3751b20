# Sourced after lib.sh by tests in which each node and each client is a host of its
# own: a network namespace. A bridge in another one, the host "hub", joins them.
#
# Host H, of those in $hosts, is 10.77.0.H; nodes have the ids of their hosts.
#
# shellcheck shell=bash disable=SC2154
prefix=gabion-test-$$

network_of() {
    echo "/run/netns/$prefix-$1"
}

# inside HOST COMMAND...
inside() {
    local host=$1
    shift
    nsenter --net="$(network_of "$host")" "$@"
}

# As cleanup(), for the trap.
leave_hosts() {
    local rc=$? host
    set +e
    for host in $hosts hub; do
        ip netns del "$prefix-$host" 2>/dev/null
    done
    (exit $rc)
    cleanup
}

if ! [ "$(id -u)" -eq 0 ] || ! ip netns add "$prefix-hub" 2>"$work/why"; then
    echo "SKIP: needs network namespaces: $(cat "$work/why" 2>/dev/null || echo not root)"
    exit 77
fi
trap leave_hosts EXIT

mac_of() {
    printf '02:00:00:00:00:%02x' "$1"
}

make_network() {
    local host
    inside hub ip link set lo up
    inside hub ip link add bridge type bridge
    inside hub ip link set bridge up
    for host in $hosts; do
        ip netns add "$prefix-$host"
        inside "$host" ip link add eth0 address "$(mac_of "$host")" type veth \
            peer name "port$host" netns "$prefix-hub"
        inside hub ip link set "port$host" master bridge up
        inside "$host" ip address add "10.77.0.$host/24" dev eth0
        inside "$host" ip link set lo up
        inside "$host" ip link set eth0 up
    done
}

# make_config LINE...: of [cluster] in cluster.conf
make_config() {
    local id
    mkdir "$work/cluster"
    node_ids | sed 's/.*/10.77.0.&:7700/' |
        xargs "$build/ctl/gabion" cluster create "$identities" >/dev/null
    for id in $(node_ids | tail -n +2); do
        "$build/ctl/gabion" identity "node/$id" "$identities/node-$id.pem" \
            --authority "$identities/authority.pem"
    done
    be_admin
    {
        echo "[cluster]"
        printf '%s\n' "$@"
        for id in $(node_ids); do
            printf '\n[node %d]\naddress = 10.77.0.%d:7700\n' "$id" "$id"
        done
    } >"$work/cluster/cluster.conf"
    for id in $(node_ids); do
        mkdir -p "$work/cluster/node$id/data"
        printf '[node]\nid = %d\ndata = %s\ncluster = %s\nidentity = %s\n' "$id" \
            "$work/cluster/node$id/data" "$work/cluster/cluster.conf" \
            "$identities/node-$id.pem" >"$work/cluster/node$id/storaged.conf"
    done
}

dev_cluster=("$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster")

# Start the new cluster, and wait as await_new_cluster does.
start_nodes() {
    local id pid starting=()
    for id in $(node_ids); do
        inside "$id" "${dev_cluster[@]}" start "$id" &
        starting+=($!)
    done
    for pid in "${starting[@]}"; do
        wait "$pid" || fail "a node does not start"
    done
    inside 1 python3 "$helpers/new_cluster.py" "$build/ctl/gabion" "$work/cluster"
}
