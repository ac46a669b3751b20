#!/bin/bash
# A cluster whose certificates have all expired starts again. Status and metrics warn of every kind of
# certificate that is about to expire.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1

authority=$identities/authority.pem
day=86400

# expire FILE SECONDS: replace an identity by one that ends then
expire() {
    "$build/tests/cluster/expire_identity" "$authority" "$1" "$2" "$work/next.pem"
    mv "$work/next.pem" "$1"
}
join() {
    "$build/ctl/gabion" node join "$1" "127.0.0.1:$((port + 1))" --dir "$identities"
}
# has_metric OFFSET PATTERN: of the program whose metrics port is that far above the cluster's
has_metric() {
    python3 "$helpers/metrics.py" $((port + 10000 + $1)) >"$work/series" && grep -q "$2" "$work/series"
}
# sign_authority DAYS: as in docs/security.md
sign_authority() {
    (umask 077 && openssl x509 -in "$authority" -key "$authority" -days "$1" -out "$work/new.pem")
    openssl pkey -in "$authority" >>"$work/new.pem"
    mv "$work/new.pem" "$authority"
}

start_cluster
cp "$work/cluster/cluster.conf" "$identities" # a join checks it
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

echo "administrators and clients that are not connected"
"$build/ctl/gabion" identity admin/ann "$work/ann.pem" --authority "$authority"
add_client laptop
for name in ann laptop; do
    expire "$work/$name.pem" $((10 * day))
    GABION_IDENTITY=$work/$name.pem await_status "'/$name: its certificate expires' in warnings"
done
! grep admin/ann "$work/status" || fail "a client learns of other identities"
await_status "code == 0 and warnings.count('admin/ann') == 1 and 'client/laptop' in warnings"
has_metric 2 'caller_certificate_expiry.*admin/ann' || fail "no metric for an administrator"
gabion client remove laptop
expire "$work/ann.pem" $((100 * day))
GABION_IDENTITY=$work/ann.pem await_status "'certificate' not in warnings"

echo "renewals fail while the authority is down"
add_client pc
cluster stop 1 3
# A certificate is backdated by an hour, so these are due.
expire "$work/pc.pem" 1800
expire "$identities/node-3.pem" 1800
cluster start 3
cluster mount "$mnt" "identity=$work/pc.pem,metrics=127.0.0.1:$((port + 10007))" >/dev/null
await_status "warnings.count('renewal fails') == 2 and 'node 3: ' in warnings and 'as client/pc' in warnings"
for offset in 3 7; do
    has_metric $offset 'renewal_failing 1' || fail "no metric for a failed renewal: $(cat "$work/series")"
done
cluster start 1
await_status "'certificate' not in warnings"

echo "a node that has renewed its certificate needs the configured one no longer"
cluster stop 3
expire "$identities/node-3.pem" -60
cluster start 3
wait_healthy "after the configured certificate has expired"
! is_logged 'cannot reload the identity' || fail "a node with a valid certificate advises a new join"

echo "a node stops when its certificate expires while it runs"
cluster stop 1
cp "$identities/node-2.pem" "$work/valid.pem"
pid=$(cat "$work/cluster/node2/pid")
expire "$identities/node-2.pem" 20 # it is newer, so the node switches to it
wait_until 120 has_ended "$pid" || fail "the node goes on with an expired certificate"
grep "has expired.*gabion node token 2" "$work/cluster/node2/log" || fail "the node does not log why it stops"
mv "$work/valid.pem" "$identities/node-2.pem"
start_nodes 1 2
wait_healthy "after the certificate was replaced"

echo "a gateway, and the authority in its identity"
sign_authority 100
expire "$work/ann.pem" $((10 * day))
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 5 \
    -keyout "$work/https.key" -out "$work/https.crt" 2>/dev/null
"$build/gateway/gabion-s3" --cluster "127.0.0.1:$((port + 1))" --identity "$work/ann.pem" \
    --listen "127.0.0.1:$((port + 8))" --metrics "127.0.0.1:$((port + 10008))" \
    --tls-certificate "$work/https.crt" --tls-key "$work/https.key" &
loads+=($!)
await_status "'as admin/ann: its certificate expires' in warnings and 'HTTPS certificate expires' in warnings
    and 'the certificate authority: ' in warnings"
for kind in identity authority https; do
    wait_until 60 has_metric 8 "expiry.*certificate=\"$kind\"" || fail "the gateway has no metric for: $kind"
done
sign_authority 10950
expire "$work/ann.pem" $((100 * day))
await_status "'authority' not in warnings and 'as admin/ann: its certificate' not in warnings"
