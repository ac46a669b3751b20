#!/bin/bash
# What `gabion server` has stored in the clear does not stay where it could leak, and nothing is encrypted meanwhile.
# shellcheck source=tests/mount/server/keys_lib.sh
. "$(dirname "$0")/keys_lib.sh" "$@"

# run_node CONFIG: without the server, a node stores the secret of S3 as release 0.6.0 does
run_node() {
    "${as_owner[@]:0:${#as_owner[@]}-1}" "$work/bin/gabion-storaged" --config "$1" 2>>"$work/nodes.log" &
    loads+=($!)
}

stop_nodes() {
    kill "$1" "${loads[@]:1}"
    wait "${loads[@]:1}" 2>/dev/null || true
    loads=("${loads[0]}")
}

echo "the clear secret of S3 leaves the disks, also a snapshot and a disk that returns later"
serve a b c --policy ec:2+1 --s3 no
stop
for conf in {a,b,c}/config/storaged-*.conf; do run_node "$conf"; done
direct=(--cluster '127.0.0.1:7700,127.0.0.1:7701,127.0.0.1:7702' --identity a/config/admin.pem)
wait_until 120 gabion status "${direct[@]}" &>/dev/null || fail "the nodes do not serve: $(tail "$work/nodes.log")"
gabion s3 user add admin --import --owner 65534:65534 "${direct[@]}" >/dev/null
gabion snapshot create / old "${direct[@]}"
stop_nodes -KILL
serve a b
! has_no_secret c 2>/dev/null || fail "the secret was never in the clear"
wait_until 120 has_no_secret a b 2>/dev/null || fail "the secret stays in $(has_no_secret a b 2>&1)"
stop
serve a b c
store_encrypted
wait_until 120 has_no_secret a b c 2>/dev/null || fail "the secret stays in $(has_no_secret a b c 2>&1)"
has_object
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
stop

echo "the secret of S3 names the key that it needs"
sed -i "s/^1 .*/# &\n1 $(openssl rand -hex 32)/" "$state/data.key"
serve a b c
must_log 'warning: .*restore the former data.key'
expect_error 'restore the former data.key' gabion s3 user show admin
s3 photos/cat --no-fail | contains 'restore the former data.key' || fail "the gateway does not say why it fails"
stop

echo "a replacement erases the keys on the old disk, or says that it has them"
serve d e --s3 no
cp d/config/data.key "$work/data.key"
gabion disk replace d f | contains 'keys on the old disk have been erased' && has_no_key d || fail "a copied disk has keys"
stop
mount --bind -o ro e e
serve e f --s3 no
gabion disk replace 2 g --yes | contains 'old disk may still have authority.pem' || fail "no warning of a read-only disk"
umount e
gabion repair >/dev/null
stop
mv g/node-2 g/lost
serve f g --s3 no
gabion disk replace 2 h --yes | contains 'have been erased' && has_no_key g || fail "a disk that has failed has keys"
cmp f/config/data.key "$work/data.key" && cmp h/config/data.key "$work/data.key" || fail "the key is lost"
stop

echo "a leader on another host waits for the recovery key too"
serve one --address 192.0.2.1 --s3 no
token=$(gabion node add 192.0.2.2:7800 | grep -oP 'node join \K\S+')
install -d -o 65534 host2 host2/{etc,data}
gabion node join "$token" 192.0.2.1 --dir host2/etc --data host2/data >/dev/null
run_node host2/etc/storaged-2.conf
gabion rebalance >/dev/null
gabion node drain 1 --yes >/dev/null
await_status 'all(h.get("leader") == 2 and len(h["replicas"]) == 1 for h in s["shards"])'
expect_error "$reminder" gabion policy / default,encrypted
gabion keys confirm < <(gabion keys show) >/dev/null
gabion policy / default,encrypted
stop_nodes -TERM
stop
loads=()
