#!/bin/bash
# A machine joins by a token, which is good once and for its time; certificates are
# replaced while programs work.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 4 1

etc=$work/etc
mkdir "$etc"

make_token() {
    "$build/ctl/gabion" node token 5 --authority "$identities/authority.pem" "$@"
}
join() {
    "$build/ctl/gabion" node join "$1" "127.0.0.1:$((port + 1))" --dir "$etc"
}
# leadership leader|term: of the shard that keeps the cluster map; 0: nobody leads it
leadership() {
    { gabion status --json || true; } | # which also tells how well it is
        python3 -c 'import json, sys; print(json.load(sys.stdin)["shards"][0].get(sys.argv[1], 0))' "$1"
}
is_later_than() {
    [ "$(leadership term)" -gt "$1" ]
}

start_cluster --nodes 4
add_client laptop
cluster mount "$mnt" "identity=$work/laptop.pem" >/dev/null
expect_error "does not accept join requests" join "$(make_token)" # nobody has the authority
cluster stop 1
echo "authority = $identities/authority.pem" >>"$work/cluster/node1/storaged.conf"
cluster start 1

# Tokens that are good for nothing.
expect_error "has no node 5" join "$(make_token)"
"$build/ctl/gabion" cluster create "$work/other" 127.0.0.1 >/dev/null
expect_error "does not match the join token" \
    join "$("$build/ctl/gabion" node token 5 --authority "$work/other/authority.pem")"

# Keys that only this machine has stay.
gabion node add "127.0.0.1:$((port + 5))" >/dev/null
(umask 077 && echo "1 $(openssl rand -hex 32)" >"$etc/data.key")
cp "$etc/data.key" "$work/old.key"
expect_error "has keys that the cluster does not have" join "$(make_token)"
cmp "$work/old.key" "$etc/data.key" || fail "the only copy of a key was overwritten"
rm "$etc/data.key"

# One that is good, once.
brief=$(make_token --valid 1)
token=$(make_token)
join "$token" >/dev/null
must_log 'audit joined=node/5 from=ipv4:127.0.0.1:'
cmp "$identities/data.key" "$etc/data.key" || fail "it has not got the keys of encrypted data"
mkdir -p "$work/cluster/node5/data"
sed "s,^data = .*,data = $work/cluster/node5/data," "$etc/storaged-5.conf" >"$work/cluster/node5/storaged.conf"
cluster start 5
is_there() {
    [ "$(node_state 5)" = up ]
}
wait_until 60 is_there || fail "node 5: $(gabion node list)"
must_refuse() {
    ! join "$2" >"$work/said" 2>&1 && grep -qF "$1" "$work/said" &&
        is_logged "audit refused=join who=node/5 from=ipv4:127.0.0.1:.* reason=\"$1" # of some within a second only one is told
}
wait_until 60 must_refuse "the join token has been used" "$token" || fail "no audit line of a token that was used"
wait_until 60 must_refuse "the join token has expired" "$brief" || fail "no audit line of a token that has expired"

# A later leader of the cluster map knows it, too.
old=$(leadership leader)
term=$(leadership term)
cluster stop "$old"
wait_until 60 is_later_than "$term" || fail "nobody leads in place of node $old"
cluster start 1
expect_error "the join token has been used" join "$token"
cluster start "$old"

# Programs write on while a node and the mount get other certificates.
write() {
    local i
    for ((i = 0; ; i++)); do
        echo $i >"$work/next.round"
        mv "$work/next.round" "$work/round"
        head -c 300000 /dev/urandom >"$work/copy"
        cp "$work/copy" "$mnt/file" && sync "$mnt/file" && cmp "$work/copy" "$mnt/file" || break
        sleep "$(sized 0.3 0)"
    done
    echo "round $i failed" >"$work/load.write"
}
echo 0 >"$work/round"
write &
loads+=($!)
is_round() {
    [ -e "$work/load.write" ] || [ "$(cat "$work/round")" -ge "$1" ]
}
"$build/ctl/gabion" identity node/2 "$work/next.pem" --authority "$identities/authority.pem"
mv "$work/next.pem" "$identities/node-2.pem"
must_log 'a new certificate is in use'
gabion client add pc "$work/next.pem" --authority "$identities/authority.pem"
mv "$work/next.pem" "$work/laptop.pem"
wait_until 60 grep -q 'identity reloaded' "$work/cluster/mount.log" || fail "the mount keeps its identity"
wait_until 60 is_round $(($(cat "$work/round") + 3)) || fail "the mount hangs"
gabion client remove laptop
cluster stop 2 # all connect anew
cluster start 2
cp "$work/laptop.pem" "$mnt/still-here"
[ ! -e "$work/load.write" ] || fail "$(cat "$work/load.write")"
await_status 'not warnings'
echo "machines join once, and certificates are replaced unnoticed"
