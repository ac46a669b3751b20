#!/bin/bash
# `gabion server` gets a second disk and a renewed certificate while it runs. Then its disks move to a
# machine with another address, which has only the three key files.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"

# issue NAME: NAME.crt and NAME.key
issue() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj "/CN=$1" -keyout "$1.key" -out "$1.crt" 2>/dev/null
    chmod 644 "$1".{key,crt}
}

# presents PORT NAME
presents() {
    { timeout 30 openssl s_client -connect "127.0.0.1:$1" </dev/null 2>/dev/null || true; } | contains "^subject=CN *= *$2"
}

ip address add 198.51.100.1/32 dev lo
start a --dir keys --address 198.51.100.1 --dashboard no
head -c 1M /dev/urandom >"$work/cat"
s3 photos -X PUT
s3 photos/cat -T "$work/cat"
gabion disk add b
gabion config set policy copies:2 >/dev/null
gabion config set rewrite_after 1s >/dev/null
gabion policy / copies:2 -R >/dev/null
await_status 'code == 0 and all(n["blocks"] for n in s["nodes"]) and all(len(h["replicas"]) == 2 for h in s["shards"])'
stop

ip address del 198.51.100.1/32 dev lo
rm -r "$work/state/gabion-server"
refuses 'authority.pem is missing' a b
echo nonsense >keys/cluster.conf
refuses 'cluster.conf:1' a b --dir keys
find keys -type f ! -name authority.pem ! -name admin.pem ! -name data.key -delete
start a b --dir keys --address 192.0.2.1 --dashboard no
has_object
stop

issue old
issue new
start a b --dir keys --address 127.0.0.1 --tls-certificate old.crt --tls-key old.key
await_status 'all(n["up"] and n["address"].startswith("127.") for n in s["nodes"])'
kill -HUP "${loads[0]}"
cp new.key old.key
must_log 'the former ones stay in use'
presents 9000 old || fail "half a renewal interrupts S3"
cp new.crt old.crt
for service in 9000 7600; do
    wait_until 120 presents $service new || fail "port $service has the old certificate"
done
stop
loads=()
