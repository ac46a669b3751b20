# Sourced after lib.sh, in a network namespace of the benchmark's own: a second one, the remote
# host, which reaches the nodes over delay_link.py.
#
# shellcheck shell=bash disable=SC2034,SC2154
remote() {
    nsenter --net="/proc/$holder/ns/net" "$@"
}

has_own_network() {
    [ "$(readlink "/proc/$holder/ns/net")" != "$(readlink /proc/self/ns/net)" ]
}

has_link() {
    ip link show far >/dev/null 2>&1
}

# link_up MILLISECONDS. The nodes of dev-cluster listen on 127.0.0.1, so the mount's
# namespace routes that address over the link and has 127.0.0.2 for itself.
link_up() {
    python3 "$top/tests/bench/delay_link.py" near far "$1" &
    relay=$!
    loads=("$holder" "$relay")
    wait_until 10 has_link || fail "cannot create the link; is /dev/net/tun there?"
    ip link set far netns "$holder"
    sysctl -qw net.ipv4.conf.near.route_localnet=1
    remote sysctl -qw net.ipv4.conf.far.route_localnet=1
    ip address add 192.0.2.1 peer 192.0.2.2 dev near
    remote ip address add 192.0.2.2 peer 192.0.2.1 dev far
    ip link set near txqueuelen 10000 up
    remote ip link set far txqueuelen 10000 up
    remote ip route add 127.0.0.1 dev far src 192.0.2.2
}

link_down() {
    kill "$relay"
    wait "$relay" || true
}

unshare --net sleep infinity &
holder=$!
disown
loads=("$holder")
wait_until 10 has_own_network || fail "cannot create a network namespace"
remote ip link set lo up
remote ip address del 127.0.0.1/8 dev lo
remote ip address add 127.0.0.2/32 dev lo
