#!/bin/bash
# Nobody gets in where he does not belong, each node and each client on a host of its
# own: he is told why, and the node logs it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
N_NODES=3
declare -A host_of=([newcomer]=4 [admin]=101 [ann]=102 [stranger]=103 [expired]=104)
hosts="$(node_ids) ${host_of[*]}"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"

ctl=$build/ctl/gabion
trespass=("$build/tests/cluster/trespass" 10.77.0.1:7700)
authority=(--authority "$identities/authority.pem")
ann=$work/ann
mkdir "$ann" "$work/none" "$work/etc"

# as NAME COMMAND...: on his host, with $work/NAME.pem
as() {
    GABION_CLUSTER=10.77.0.1 GABION_IDENTITY=$work/$1.pem inside "${host_of[$1]}" "${@:2}"
}

# mount_as NAME DIRECTORY MOUNTPOINT
mount_as() {
    as "$1" "$build/fusefs/gabion-fusefs" "10.77.0.1:$2" "$3" -o "identity=$work/$1.pem,nosharecache,legacy_inode_numbers"
}

n_logged() {
    cat "$work"/cluster/node*/log | grep -cE -- "audit refused=$1" || true
}

# leaves_line N PATTERN COMMAND...: there are more than N such lines afterwards
leaves_line() {
    "${@:3}" || fail "${*:3}"
    [ "$(n_logged "$2")" -gt "$1" ]
}

# audited PATTERN COMMAND...: a node logs one more refusal. Of several within a second
# only one is told, so it is tried again.
audited() {
    wait_until 60 leaves_line "$(n_logged "$1")" "$@" || fail "no audit line: $1"
}

# knock NAME ARGUMENT...: others than our programs do not care whom they talk to
knock() {
    as "$1" python3 "$helpers/knock.py" "${@:2}"
}

make_network
make_config "id = 1234567812345678" "policy = copies:3" "shards = $N_SHARDS"
echo "authority = $identities/authority.pem" >>"$work/cluster/node1/storaged.conf"
start_nodes
cp "$identities/admin.pem" "$work"
inside "${host_of[admin]}" "${dev_cluster[@]}" mount "$mnt" >/dev/null
head -c 100000 /dev/urandom | tee "$work/file" >"$mnt/secret"
as admin "$ctl" client add ann "$work/ann.pem" --path /ann "${authority[@]}"
mount_as ann /ann "$ann"
cp "$work/file" "$ann/kept"
cp "$work/file" "$ann/taken"
sync "$ann"/*

echo "no certificate, or an old TLS"
expect_error "identity" as stranger env GABION_IDENTITY= "$ctl" status
audited 'connection .*peer did not return a certificate' knock stranger 10.77.0.2 TLSv1_3
audited 'connection .*no shared cipher' knock admin 10.77.0.3 TLSv1_2 "$work/admin.pem"

echo "another authority"
"$ctl" cluster create "$work/other" 10.77.0.1 >/dev/null
cp "$work/other/admin.pem" "$work/stranger.pem"
expect_error "the node belongs to another cluster" as stranger "$ctl" status
audited 'connection .*certificate verify failed' knock stranger 10.77.0.2 TLSv1_3 "$work/stranger.pem"

echo "expired"
"$build/tests/cluster/expire_identity" "$identities/authority.pem" "$work/ann.pem" -60 "$work/expired.pem"
expect_error "the certificate has expired" mount_as expired /ann "$work/none"
audited 'connection .*certificate verify failed' knock expired 10.77.0.3 TLSv1_3 "$work/expired.pem"

echo "another role"
who="who=client/ann/.* from=ipv4:10.77.0.${host_of[ann]}:"
audited "/gabion.Cluster/ChangeNode $who" expect_error "needs an administrator" as ann "$ctl" node drain 3

echo "outside of its directory: by a path, an inode, a block"
expect_error "this client may mount /ann" mount_as ann / "$work/none"
ino=$(as admin "${trespass[@]}" name 1 secret)
[ "$ino" = "$(stat -c %i "$mnt/secret")" ] || fail "the name leads to $ino"
object=$(as admin "${trespass[@]}" layout "$ino")
[ "$(as admin "${trespass[@]}" block "$object")" -gt 0 ] || fail "the administrator does not get the block"
denied=(expect_error "Permission denied" as ann "${trespass[@]}")
audited "/gabion.Meta/Lookup $who" "${denied[@]}" name 1 secret
audited "/gabion.Meta/GetLayout $who" "${denied[@]}" layout "$ino"
audited "/gabion.Block/GetBlock $who" "${denied[@]}" block "$object"

echo "by a handle of what has left the directory"
exec 7<"$ann/taken"
mv "$mnt/ann/taken" "$mnt/taken"
echo changed >"$mnt/taken"
cmp "$work/file" - <&7 || fail "a handle shows what has been taken out"
exec 7<&-
audited "/gabion.Meta/GetLayout $who" "${denied[@]}" layout "$(stat -c %i "$mnt/taken")"

echo "removed, with what it knew before"
object=$(as ann "${trespass[@]}" layout "$(stat -c %i "$ann/kept")")
as ann "${trespass[@]}" block "$object" >/dev/null
exec 7<"$ann/kept"
as admin "$ctl" client remove ann
audited ".* $who.* reason=\"it has been removed\"" expect_error "it has been removed" mount_as ann /ann "$work/none"
expect_error "it has been removed" as ann "${trespass[@]}" block "$object"
expect_error "Permission denied" cat /dev/fd/7
exec 7<&-
fusermount3 -uz "$ann"

echo "a join token, once more"
as admin "$ctl" node add "10.77.0.${host_of[newcomer]}" >/dev/null
join=("$ctl" node join "$("$ctl" node token 4 "${authority[@]}")" 10.77.0.1)
inside "${host_of[newcomer]}" env GABION_IDENTITY= "${join[@]}" --dir "$work/etc" >/dev/null
audited "join who=node/4 from=ipv4:10.77.0.${host_of[stranger]}:" \
    expect_error "the join token has been used" as stranger "${join[@]}" --dir "$work/none"
