#!/bin/bash
# Work goes on while a link is cut or loses packets, status names the fault, and a faulty link
# gets no node declared dead. Node 1 is the preferred leader of the only shard.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=$(sized 3 5)
client=101 admin_host=102
hosts="$(node_ids) $client $admin_host"
DEAD_AFTER=8
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
# shellcheck source=tests/mount/link_faults.sh
. "$helpers/link_faults.sh"

# works NAME: a file with blocks and one without are stored, and read by a new mount
works() {
    local size
    for size in 8K 1M; do
        head -c $size /dev/urandom >"$work/$size"
        dd if="$work/$size" of="$mnt/$1-$size" bs=1M conv=fsync status=none || fail "$1: cannot write"
    done
    inside $client "$build/fusefs/gabion-fusefs" 10.77.0.3:7700,10.77.0.2:7700:/ "$work/reader" -o "identity=$work/reader.pem,nosharecache"
    for size in 8K 1M; do
        cmp "$work/$size" "$work/reader/$1-$size" || fail "$1: cannot read"
    done
    fusermount3 -u "$work/reader"
}

leader='s["shards"][0].get("leader")'

exports_loss() {
    inside 2 curl -s http://127.0.0.1:17700/metrics >"$work/metrics"
    grep -qxF 'gabion_link_fault{peer="1",fault="packet_loss"} 1' "$work/metrics"
}

recovers() {
    mend_all
    await_status "code == 0 and not s['link_faults'] and $leader == 1"
}

make_faulty_network
make_config "id = 1234567812345678" "policy = copies:3" "shards = 1"
start_nodes
recovers
add_client reader --mode ro >/dev/null
mkdir "$work/reader"
inside $client "${dev_cluster[@]}" mount "$mnt" >/dev/null

echo "a client does not reach the leader"
drop $client 1
works cut
await_status "'mount $mnt on' in warnings and 'cannot reach node 1, so calls go through' in warnings
    and code == 0 and $leader == 1"
admin_host=$client gabion config set dead_after ${DEAD_AFTER}s >/dev/null
must_log 'audit act=.*Administer who=admin/.* from=ipv4:10.77.0.101:[0-9]*,via='
! is_logged 'better links' || fail "a client has moved the leader"

echo "nor does its successor"
kill -9 "$(mount_pid)"
works respawned

echo "status runs on a machine that does not reach a follower"
mend_all
drop $client 2
admin_host=$client await_status "'this machine' in [f['from'] for f in s['link_faults']] and code == 0"

echo "the leader and a follower do not reach each other"
mend_all
drop 2 1
await_status "'cannot reach node' in warnings and code == 1 and
    {(f.get('from_node'), f['to_node'], f.get('relay', 0) > 2) for f in s['link_faults']} == {(1, 2, True), (2, 1, True)}"
begin=$SECONDS
works apart
until [ $SECONDS -gt $((begin + DEAD_AFTER)) ]; do sleep 1; done
! is_logged 'declared dead' || fail "one faulty link has got a node declared dead"
gabion config set dead_after 1h >/dev/null

echo "large packets from the leader to a client are lost"
recovers
drop 1 $client "$LARGE"
works replies

echo "so are its large replies to all possible relays"
for host in $(node_ids); do drop 1 "$host" "tcp sport 7700 $LARGE"; done
works relays
await_status "'large packets from node 1 are lost' in warnings and $leader not in (None, 1)"

echo "the leader's port loses packets"
recovers
afflict 1 "$FIVE_PERCENT"
await_status "'switch port of node 1' in warnings and code != 0 and $leader not in (None, 1)"
works loss
wait_until 60 exports_loss || fail "metrics: $(grep ^gabion_link "$work/metrics")"

echo "large packets to the leader are lost, which it does not notice by itself"
mend_all
node=$(leader_of 0)
for host in $hosts; do drop "$host" "$node" "$LARGE"; done
await_status "'large packets to node $node are lost: check the MTU' in warnings and $leader not in (None, $node)"
works large
mend_all
await_status "code == 0 and not s['link_faults']"
