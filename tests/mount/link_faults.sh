# Sourced after hosts.sh: faults of the network between hosts, made with nftables.
#
# shellcheck shell=bash disable=SC2154

# Like make_network, with jumbo frames, and with packets of the size that a cable would carry.
make_faulty_network() {
    local host
    make_network
    for host in $hosts; do
        inside hub ip link set "port$host" mtu 9000
        inside "$host" ip link set eth0 mtu 9000 gso_max_segs 1
        inside "$host" nft 'add table ip faults; add chain ip faults in { type filter hook input priority 0; }'
    done
}

# drop FROM TO [MATCH]: the packets from one host to another are lost
drop() {
    inside "$2" nft "add rule ip faults in ip saddr 10.77.0.$1 ${3:-} drop"
}

# afflict HOST MATCH: such packets are lost at its switch port, in both directions
afflict() {
    local host
    for host in $hosts; do
        [ "$host" -ne "$1" ] || continue
        drop "$host" "$1" "$2"
        drop "$1" "$host" "$2"
    done
}

mend_all() {
    local host
    for host in $hosts; do
        inside "$host" nft flush chain ip faults in
    done
}

# shellcheck disable=SC2034
LARGE='meta length > 1500' FIVE_PERCENT='numgen random mod 100 < 5'

# As in lib.sh, on the host $admin_host.
gabion() {
    inside "$admin_host" "$build/ctl/gabion" "$@" --cluster 10.77.0.3:7700,10.77.0.2:7700,10.77.0.1:7700
}
