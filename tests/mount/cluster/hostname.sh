#!/bin/bash
# Each machine's /etc/hosts maps its own name to 127.0.1.1, as on Debian. The nodes
# reach each other nevertheless, also on the port for joining. A node without an
# identity stays on loopback. A mount names a host that it cannot resolve.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

hosts="1 2"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
make_network

# on HOST COMMAND...: with the network and the /etc/hosts of that machine
on() {
    local host=$1 other=$((3 - $1))
    shift
    printf '127.0.0.1 localhost\n127.0.1.1 host%d\n10.77.0.%d host%d\n' "$host" $other $other >"$work/hosts$host"
    # shellcheck disable=SC2016
    inside "$host" unshare --mount sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$work/hosts$host" "$@"
}

# start_node ID: from the files that gabion has written
start_node() {
    mkdir -p "$work/cluster/node$1/data"
    sed "s,^data = .*,data = $work/cluster/node$1/data," "$work/etc$1/storaged-$1.conf" \
        >"$work/cluster/node$1/storaged.conf"
    on "$1" "${dev_cluster[@]}" start "$1"
}

is_healthy_from() {
    on "$1" "$build/ctl/gabion" status --cluster "host$((3 - $1))" --identity "$work/etc1/admin.pem" >"$work/status" 2>&1
}

token=$("$build/ctl/gabion" cluster create "$work/etc1" host1 host2 | awk '/gabion node join/ {print $4}')
start_node 1
mkdir "$work/etc2"
on 2 "$build/ctl/gabion" node join "$token" host1 --dir "$work/etc2" >/dev/null || fail "host2 cannot join"
start_node 2
for host in $hosts; do
    wait_until 60 is_healthy_from "$host" || fail "seen from host$host: $(cat "$work/status")"
done

# A machine that knows only the numeric address learns which name it lacks, also with `hard`.
echo '127.0.0.1 localhost' >"$work/no_names"
echo 'hosts: files' >"$work/nsswitch.conf"
# shellcheck disable=SC2016
mount_without_names=(unshare --mount sh -c 'mount --bind "$0/no_names" /etc/hosts &&
    mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"' "$work"
    "$build/fusefs/gabion-fusefs" 10.77.0.1:/ "$mnt" -o "identity=$work/etc1/admin.pem,timeout=1s")
# On a busy machine, the timeout can end before the mount has the map.
names_the_cause() {
    ! inside 2 "${mount_without_names[@]}" 2>"$work/said" || fail "a mount without the names of the nodes"
    grep -q "^gabion-fusefs: .*host[12]:7700.*cannot be resolved" "$work/said"
}
wait_until 120 names_the_cause || fail "wrong cause: $(cat "$work/said")"
nsenter --net="$(network_of 2)" "${mount_without_names[@]}" -f -o hard 2>"$work/said" &
loads=($!)
wait_until 120 grep -q "retrying.*host[12]:7700.*cannot be resolved" "$work/said" || fail "a hard mount gives no reason"
kill "${loads[0]}"

# start_plain HOST-NAME: node 2 alone, without an identity
start_plain() {
    printf '[cluster]\nid = 0123456789abcdef\npolicy = copies:1\n[node 2]\naddress = %s:7700\n' "$1" >"$work/plain.conf"
    printf '[node]\nid = 2\ndata = %s\ncluster = %s\nidentity = none\n' \
        "$(mktemp -d -p "$work")" "$work/plain.conf" >"$work/cluster/node2/storaged.conf"
    on 2 "${dev_cluster[@]}" start 2
}

cluster stop 2
! start_plain host2 2>/dev/null || fail "a node without an identity listens at its host name"
start_plain localhost
inside 2 ss -Hltn 'sport = :7700' | awk '{print $4}' >"$work/listeners"
if ! [ -s "$work/listeners" ] || grep -qvE '127\.0\.0\.1|\[::1\]' "$work/listeners"; then
    fail "a node without an identity listens at: $(cat "$work/listeners")"
fi
