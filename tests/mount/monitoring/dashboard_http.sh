#!/bin/bash
# The dashboard's server: who is let in, what is refused at the start, and what survives a restart.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1

web=$((port + 20))
password='correct horse:battery'
dashboard=("$build/ctl/gabion" dashboard --cluster "127.0.0.1:$((port + 1))")

start() {
    : >"$work/out"
    "${dashboard[@]}" "$@" >"$work/out" 2>&1 &
    loads=($!)
    wait_until 60 grep -q '^dashboard at ' "$work/out" || fail "no start: $(cat "$work/out")"
}

stop() {
    kill "${loads[0]}"
    wait "${loads[0]}" || fail "the dashboard ended with an error: $(cat "$work/out")"
    loads=()
}

# request CURL-ARGUMENT...: prints the status; the response is in $work/head and $work/body.
request() {
    curl -s --noproxy '*' -m 60 -D "$work/head" -o "$work/body" -w '%{http_code}' "$@" || true
}

# expect_status STATUS CURL-ARGUMENT...
expect_status() {
    local status
    status=$(request "${@:2}")
    [ "$status" = "$1" ] || fail "status $status, not $1, for: ${*:2}"
}

# state_has TEXT
state_has() {
    [ "$(request "$url/api/state")" = 200 ] && grep -qF "$1" "$work/body"
}

printed_token() {
    sed -En "s,^dashboard at http://.*:$web/\?token=([0-9a-f]{32})$,\1,p" "$work/out"
}

# user_gets STATUS UID PATH
user_gets() {
    local status
    status=$(setpriv --reuid="$2" --regid="$2" --clear-groups curl -qgs --noproxy '*' -m 60 -o /dev/null -w '%{http_code}' "$url$3")
    [ "$status" = "$1" ] || fail "user $2 gets status $status, not $1, for $url$3"
}

# refuses EXIT-STATUS TEXT OPTION...
refuses() {
    local rc=0
    timeout 60 "${dashboard[@]}" "${@:3}" >"$work/said" 2>&1 || rc=$?
    [ $rc -eq "$1" ] && grep -qF -- "$2" "$work/said" || fail "${*:3}: exit $rc: $(cat "$work/said")"
}

echo "it starts before the cluster, and finds it later"
cluster init
url=http://127.0.0.1:$web
start --listen "$web" --history "$work/history"
token=$(printed_token)
[ -n "$token" ] || fail "$(cat "$work/out")"
state_has '"health":"unreachable"' || fail "$(cat "$work/body")"
cluster up >/dev/null
wait_until 120 state_has '"health":"healthy"' || fail "$(cat "$work/body")"

echo "on loopback"
expect_status 200 "$url/"
grep -qi "^Content-Security-Policy: default-src 'none'" "$work/head" || fail "$(cat "$work/head")"
for host in localhost "LOCALHOST:1" "[::1]" "[::1]:$web" 127.0.0.1; do
    expect_status 200 -H "Host: $host" "$url/api/state"
done
for host in "rebound.example:$web" 127.0.0.1.example localhost.example "localhost:1@x.example" unix:1 ''; do
    expect_status 403 -H "Host: $host" "$url/api/state"
done
for method in POST PUT DELETE; do
    expect_status 405 -X $method "$url/api/state"
done
expect_status 404 --path-as-is "$url/../history"
refuses 1 "$web" --listen "$web"

echo "other users need the token"
user_gets 200 1001 /
user_gets 200 1001 "/api/state?token=$token"
for query in '' '?token' '?token=' "?token=${token%?}" "?token=${token%?}x" "?token=${token}0"; do
    user_gets 403 1001 "/api/state$query"
done

echo "the history survives a restart"
cluster stop 1
wait_until 60 state_has 'node 1 went down' || fail "$(cat "$work/body")"
stop
cluster start 1
start --listen "$web" --history "$work/history"
state_has 'node 1 went down' || fail "$(cat "$work/body")"
user_gets 403 1001 "/api/state?token=$token"
stop
if [ -e /proc/net/if_inet6 ] && grep -q ' lo$' /proc/net/if_inet6; then
    start --listen "[::1]:$web"
    url="http://[::1]:$web" user_gets 200 0 /api/state
    url="http://[::1]:$web" user_gets 403 1001 /api/state
    stop
fi
sed -i 's/\(_history":"\)[0-9a-f]*/\1000000000000000a/' "$work/history"
refuses 1 "is the history of cluster 000000000000000a" --listen "$web" --history "$work/history"
refuses 1 "not a history file" --listen "$web" --history "$work/cluster/cluster.conf"
refuses 1 "cannot write" --listen "$web" --history "$work/none/history"

echo "elsewhere it needs TLS and a login"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -days 1 \
    -addext subjectAltName=IP:127.0.0.1 -keyout "$work/key" -out "$work/certificate" 2>/dev/null
tls=(--tls-certificate "$work/certificate" --tls-key "$work/key")
(umask 077 && printf '# operators\r\nann:%s\r\n\r\nbob:another password\r\n' "$password" >"$work/users")
refuses 3 "needs TLS and a login" --listen ":$web"
refuses 3 "needs TLS and a login" --listen ":$web" "${tls[@]}"
refuses 3 "needs TLS and a login" --listen ":$web" --login "$work/users"
refuses 3 "give both" --tls-key "$work/key"
refuses 3 "--listen" --listen 127.0.0.1:99999
refuses 3 "--listen" --listen "https://127.0.0.1:$web" # it would serve plain HTTP
refuses 1 "PEM format" --listen "$web" --tls-certificate "$work/users" --tls-key "$work/key"
(umask 077 && echo ann:short >"$work/weak" && echo '# nobody' >"$work/empty")
refuses 1 "weak:1: the password is too short" --listen "$web" --login "$work/weak"
refuses 1 "has no user" --listen "$web" --login "$work/empty"
chmod o+r "$work/users"
refuses 1 "chmod o=" --listen "$web" --login "$work/users"
chmod o= "$work/users"

start --listen ":$web" "${tls[@]}" --login "$work/users"
url=https://127.0.0.1:$web
trust=(--cacert "$work/certificate")
for path in / /api/state /dashboard.js /none; do
    expect_status 401 "${trust[@]}" "$url$path"
done
grep -qi '^WWW-Authenticate: Basic' "$work/head" || fail "$(cat "$work/head")"
for user in "ann:${password%?}" "ann:${password}x" "bob:$password" ann: "# operators:"; do
    expect_status 401 "${trust[@]}" -u "$user" "$url/api/state"
done
expect_status 401 "${trust[@]}" -H 'Authorization: Basic !!' "$url/api/state"
expect_status 200 "${trust[@]}" -u "ann:$password" -H 'Host: gabion.example' "$url/api/state"
expect_status 200 "${trust[@]}" -u "bob:another password" "$url/"
expect_status 000 "http://127.0.0.1:$web/"
stop

echo "a replaced identity file is used without a restart"
cluster down --wipe >/dev/null
cluster init
cp "$identities/admin.pem" "$work/admin.pem"
cluster down --wipe >/dev/null
url=http://127.0.0.1:$web
start --listen "$web" --identity "$work/admin.pem"
cluster up >/dev/null
cp "$identities/admin.pem" "$work/new.pem"
mv "$work/new.pem" "$work/admin.pem"
wait_until 60 state_has '"health":"healthy"' || fail "$(cat "$work/body")"
stop
