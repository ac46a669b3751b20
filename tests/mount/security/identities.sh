#!/bin/bash
# Clients and nodes are added, and clients removed; the others notice nothing.
# refusals.sh has all who are kept out.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 4 1

pc=$work/mnt-pc
nowhere=$work/mnt-none
mkdir "$pc" "$nowhere"

start_cluster --nodes 4
add_client laptop
add_client pc
must_log 'audit act=/gabion.Cluster/ChangeClient who=admin/root from=ipv4:127.0.0.1:'
expect_error "client pc already exists" gabion client add pc "$work/pc2.pem" --authority "$identities/authority.pem"
[ ! -e "$work/pc2.pem" ] || fail "an identity was left that nobody knows"
# Whichever node is asked.
for id in 1 2 3 4; do
    clients=$("$build/ctl/gabion" client list --cluster "127.0.0.1:$((port + id))" | sort | paste -sd' ')
    [ "$clients" = "laptop pc" ] || fail "node $id knows these clients: $clients"
done

cluster mount "$mnt" "identity=$work/laptop.pem" >/dev/null
cluster mount "$pc" "identity=$work/pc.pem" >/dev/null

head -c 3000000 /dev/urandom >"$work/file"
cp "$work/file" "$mnt/file"
sync "$mnt/file"
cmp "$work/file" "$pc/file"

# A client may not list the S3 users, so it sends only the files.
gabion snapshot create / sent >/dev/null
gabion send /@sent --identity "$work/pc.pem" 2>"$work/said" >"$work/stream" || fail "send: $(cat "$work/said")"
grep -q "are not sent" "$work/said" || fail "no warning: $(cat "$work/said")"
gabion receive /received <"$work/stream" >/dev/null
cmp "$work/file" "$mnt/received/file"

# A client that is removed is out within seconds; the name can be given again.
gabion client remove laptop
wait_until 60 is_shut "$mnt" || fail "a client that was removed still reads"
expect_error "Permission denied" cat "$mnt/file"
expect_error "it has been removed" mount_as laptop / "$nowhere"
must_log 'audit refused=.* who=client/laptop/.* reason="it has been removed"'
cmp "$work/file" "$pc/file"
mv "$work/laptop.pem" "$work/old.pem"
add_client laptop
expect_error "it has been removed" mount_as old / "$nowhere"
cluster umount "$mnt" >/dev/null 2>&1 || true
cluster mount "$mnt" "identity=$work/laptop.pem" >/dev/null
cmp "$mnt/file" "$pc/file"

# An administrator's identity is listed when it is created or, if that was offline, first used.
issue() {
    "${3:-gabion}" identity "admin/$1" "$work/$2.pem" --authority "$identities/authority.pem"
}
serial_of() {
    openssl x509 -noout -serial -in "$work/$1.pem" | cut -d= -f2
}
is_listed() {
    gabion identity list | grep "$(serial_of "$1") .* $2"
}
list_as() {
    gabion identity list --json --identity "$work/$1.pem"
}
issue ann ann
is_listed ann valid || fail "a new identity is not listed"
issue ann lost "$build/ctl/gabion"
issue ann unused "$build/ctl/gabion"
cluster umount "$mnt" >/dev/null
cluster mount "$mnt" "identity=$work/lost.pem" >/dev/null
wait_until 60 is_listed lost valid || fail "an identity in use is not listed"
expect_error "needs an administrator" list_as pc
expect_error "lock you out" gabion identity revoke admin/root
expect_error "lock you out" gabion identity revoke "$GABION_IDENTITY"
expect_error "add --yes" gabion identity revoke admin/anne
expect_error "gabion client remove" gabion identity revoke "$work/pc.pem"

gabion identity revoke "$(serial_of lost)"
wait_until 60 is_shut "$mnt" || fail "a revoked administrator still reads"
list_as ann | python3 -c 'import json, sys
rows = sorted((i["identity"], i["state"], i["own"]) for i in json.load(sys.stdin)["identities"])
assert rows[:2] == [("admin/ann", "revoked", False), ("admin/ann", "valid", True)], rows'
gabion identity revoke admin/ann
must_log 'audit revoked=admin/ann serial=all'
expect_error "it has been revoked" list_as ann
expect_error "its name has been revoked" list_as unused
expect_error "has been revoked" gabion identity add "$work/lost.pem"
issue ann offline "$build/ctl/gabion"
gabion identity add "$work/offline.pem"
list_as offline
issue ann new
mv "$work/new.pem" "$work/lost.pem"
wait_until 60 cmp "$work/file" "$mnt/file" || fail "the mount does not continue with a new identity"

# A node that is added is one of them.
id=$(cluster add)
is_there() {
    [ "$(node_state "$id")" = up ]
}
wait_until 60 is_there || fail "node $id: $(gabion node list)"
echo "identities are believed, and refused, as they should"
