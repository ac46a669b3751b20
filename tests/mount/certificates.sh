#!/bin/bash
# A cluster whose certificates have all expired starts again.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
N_NODES=3 N_SHARDS=1

authority=$identities/authority.pem

# expire FILE SECONDS: replace an identity by one that ends then
expire() {
    "$build/tests/cluster/expire_identity" "$authority" "$1" "$2" "$work/next.pem"
    mv "$work/next.pem" "$1"
}
join() {
    "$build/ctl/gabion" node join "$1" "127.0.0.1:$((port + 1))" --dir "$identities"
}

cluster up --tls >/dev/null
cp "$work/cluster/cluster.conf" "$identities" # a join checks it
be_admin
wait_healthy "at the start"

echo "all nodes have expired, including the one with the authority"
cluster down
for id in 1 2 3; do
    expire "$identities/node-$id.pem" -60
done
echo "authority = $authority" >>"$work/cluster/node1/storaged.conf"
expect_error "gabion node token 2" "$build/storaged/gabion-storaged" --config "$work/cluster/node2/storaged.conf"
cluster start 1
token=$("$build/ctl/gabion" node token 2-3 --authority "$authority")
join "$token" >/dev/null
cluster kill 1
start_nodes 1 2 3
wait_healthy "after the joins"
expect_error "the join token has been used" join "$token"
await_status "'certificate' not in warnings"
