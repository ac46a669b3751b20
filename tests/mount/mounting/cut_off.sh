#!/bin/bash
# A mount logs whether it is connected, and what it waits for. While the cluster is known to be
# down, stat and statfs of its root and its bind mounts return at once, also with `hard`, but no listing does.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
node=127.0.0.1:$((port + 1))

# attach NAME OPTIONS: on $work/NAME, with the log $work/NAME.log
attach() {
    mkdir "$work/$1"
    "$build/fusefs/gabion-fusefs" "$node:/" "$work/$1" -o "syncfs=no,log_file=$work/$1.log,pid_file=$work/$1.pid,$2"
    loads+=("$(cat "$work/$1.pid")")
}

# has_state NAME PATTERN: the latest state in its log
has_state() {
    grep -E ' (connected to|not connected)' "$work/$1.log" | tail -n 1 | contains -- "$2"
}

start_cluster
cluster mount "$mnt" >/dev/null
chmod 751 "$mnt"
mkdir -m 751 "$mnt/bound"
gabion snapshot create "$mnt" first >/dev/null
attach unused hard
attach snapshot hard,snapshot=first
attach outer hard
mkdir "$work/bind"
mount --bind "$work/outer/bound" "$work/bind"
attach listed timeout=1s
wait_until 10 has_state unused "connected to the cluster" || fail "no state is logged"
blocks=$(stat -f -c %b "$mnt")
coproc lister { python3 -uc '
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
while True:
    try:
        print(*os.listdir(fd))
    except OSError as error:
        print(error.strerror)
    input()' "$work/listed" 2>/dev/null; }
# shellcheck disable=SC2154 # coproc sets it
loads+=("$lister_PID")
read -r -t 30 -u "${lister[0]}" names
[ "$names" = bound ] || fail "the listing is '$names'"

signal_nodes STOP 1
sleep 3 # the lease on the root has ended, and no heartbeat is overdue yet
timeout 30 stat -c %a "$work/unused" >"$work/early" &
early=$!
for name in unused snapshot listed outer; do
    wait_until 30 has_state $name "waiting for a quorum of metadata shard 0 on $node" ||
        fail "$name does not log what it waits for: $(cat "$work/$name.log")"
    [ "$(timeout 1 stat -c %a "$work/$name")" = 751 ] || fail "$name: no attributes of the root"
    [ "$(timeout 1 stat -f -c %b "$work/$name")" = "$blocks" ] || fail "$name: no size of the filesystem"
done
[ "$(timeout 1 stat -c %a "$work/bind")" = 751 ] || fail "no attributes of a bind mount"
[ "$(timeout 1 stat -f -c %b "$work/bind")" = "$blocks" ] || fail "no size of a bind mount"
wait $early && [ "$(cat "$work/early")" = 751 ] || fail "a call from before the outage was known waits on"
echo >&"${lister[1]}"
read -r -t 30 -u "${lister[0]}" names
[ "$names" != bound ] || fail "a listing is served without a lease"

signal_nodes CONT 1
wait_until 30 has_state unused "connected to the cluster" || fail "the return of the cluster is not logged"
chmod 755 "$mnt"
[ "$(stat -c %a "$work/unused")" = 755 ] || fail "the root's attributes stay as they were"

echo "another cluster takes the addresses"
start_secure_cluster() {
    cluster down >/dev/null
    rm -r "$work/cluster"
    cluster up --tls >/dev/null
}
umount "$work"/{bind,unused,snapshot,outer}
umount -l "$work/listed"
start_secure_cluster
cp "$identities/admin.pem" "$work/old.pem"
attach replaced "timeout=1s,identity=$work/old.pem"
start_secure_cluster
wait_until 60 has_state replaced "TLS verification failed: $node belongs to another cluster" ||
    fail "the cause is not logged: $(cat "$work/replaced.log")"
