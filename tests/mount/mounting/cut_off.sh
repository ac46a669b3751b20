#!/bin/bash
# A mount logs whether it is connected, and what it waits for. While the cluster is known to be
# down, stat and statfs of its root and its bind mounts return at once, but no listing does.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
node=127.0.0.1:$((port + 1))

# attach NAME [OPTIONS]: on $work/NAME, with the log $work/NAME.log
attach() {
    mkdir "$work/$1"
    "$build/fusefs/gabion-fusefs" "$node:/" "$work/$1" -o "$own_client,log_file=$work/$1.log,pid_file=$work/$1.pid${2:+,$2}"
}

# has_state NAME PATTERN: the latest state in its log
has_state() {
    grep -E ' (connected to|not connected)' "$work/$1.log" | tail -n 1 | contains -- "$2"
}

# Whether the lister finds the entry of the root. Sets $names.
is_listed() {
    echo >&"${lister[1]}"
    read -r -t 60 -u "${lister[0]}" names || fail "a listing does not end"
    [ "$names" = bound ]
}

start_cluster
cluster mount "$mnt" >/dev/null
chmod 751 "$mnt"
mkdir -m 751 "$mnt/bound"
gabion snapshot create "$mnt" first >/dev/null
attach unused
attach snapshot snapshot=first
attach outer
mkdir "$work/bind"
mount --bind "$work/outer/bound" "$work/bind"
attach listed timeout=1s,retry=60s
wait_until 60 has_state unused "connected to the cluster" || fail "no state is logged"
blocks=$(stat -f -c %b "$mnt")
coproc lister { python3 -uc '
import os, sys
fd = None
while sys.stdin.readline():
    try:
        fd = fd or os.open(sys.argv[1], os.O_RDONLY)
        print(*os.listdir(fd))
    except OSError as error:
        print(error.strerror)' "$work/listed" 2>/dev/null; }
# shellcheck disable=SC2154 # coproc sets it
loads+=("$lister_PID")
# On a busy machine, calls can also time out while the node runs.
wait_until 60 is_listed || fail "the listing is '$names'"
wait_until 60 stat -f "$work/listed" >/dev/null

signal_nodes STOP 1
sleep 3 # the lease on the root has ended, and no heartbeat is overdue yet
timeout 60 stat -c %a "$work/unused" >"$work/early" &
early=$!
for name in unused snapshot listed outer; do
    wait_until 60 has_state $name "waiting for a quorum of metadata shard 0 on $node" ||
        fail "$name does not log what it waits for: $(cat "$work/$name.log")"
    [ "$(timeout 60 stat -c %a "$work/$name")" = 751 ] || fail "$name: no attributes of the root"
    [ "$(timeout 60 stat -f -c %b "$work/$name")" = "$blocks" ] || fail "$name: no size of the filesystem"
done
[ "$(timeout 60 stat -c %a "$work/bind")" = 751 ] || fail "no attributes of a bind mount"
[ "$(timeout 60 stat -f -c %b "$work/bind")" = "$blocks" ] || fail "no size of a bind mount"
wait $early && [ "$(cat "$work/early")" = 751 ] || fail "a call from before the outage was known waits on"
! is_listed || fail "a listing is served without a lease"

signal_nodes CONT 1
wait_until 60 has_state unused "connected to the cluster" || fail "the return of the cluster is not logged"
chmod 755 "$mnt"
[ "$(stat -c %a "$work/unused")" = 755 ] || fail "the root's attributes stay as they were"

echo "another cluster takes the addresses"
umount "$work"/{bind,unused,snapshot,outer}
umount -l "$work/listed"
cp "$identities/admin.pem" "$work/old.pem" # the mount would load the new cluster's from that path
attach replaced "identity=$work/old.pem"
cluster down --wipe >/dev/null
cluster up >/dev/null
wait_until 60 has_state replaced "TLS verification failed: $node belongs to another cluster" ||
    fail "the cause is not logged: $(cat "$work/replaced.log")"
