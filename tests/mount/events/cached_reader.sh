#!/bin/bash
# A program that acts on an event finds the change, also on a mount that has missed the recall
# of its cache.
#
# The packet filter needs a network of its own.
[ -n "${HAS_OWN_NETWORK:-}" ] || HAS_OWN_NETWORK=1 exec unshare --net "$0" "$@"
ip link set lo up
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1

reader=$work/reader
up_and_mount
mkdir "$reader" "$mnt/w"
install -m 644 /dev/null "$mnt/w/file"
remount # so that the changes below need no exclusive lease, which would wait for the reader

# The filter recognizes the ports of the reader by its group.
nft 'add table ip cut; add set ip cut ports { type inet_service; flags dynamic; }
    add chain ip cut learn { type filter hook output priority 0; }
    add chain ip cut lose { type filter hook input priority 0; }
    add rule ip cut learn meta skgid 1 add @ports { tcp sport }'
setpriv --regid 1 --clear-groups "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" \
    mount "$reader" allow_other >/dev/null
launcher='exec' gabion watch /w >"$work/events" 2>"$work/state" &
loads+=($!)
wait_until 60 grep -qs ready "$work/state" || fail "the watch does not start: $(cat "$work/state")"

mode_of() {
    stat -c %a "$1" 2>/dev/null || echo missing
}

# check EVENT NAME COMMAND...
check() {
    local changer follower
    ls -l "$reader/w" >/dev/null
    mode_of "$reader/w/$2" >"$work/before"
    nft add rule ip cut lose tcp dport @ports drop
    "${@:3}" "$mnt/w/$2" &
    changer=$!
    wait_until 60 grep -q " $1 $2\$" "$work/events" || fail "no event '$1 $2'"
    mode_of "$reader/w/$2" >"$work/after" &
    follower=$!
    # It ends at once if the cache serves it, and otherwise needs the link.
    wait_until 2 has_ended $follower || true
    nft flush chain ip cut lose
    wait $changer
    wait $follower
    mode_of "$mnt/w/$2" | diff - "$work/after" || fail "the reader shows the state before '$1 $2'"
    ! cmp -s "$work"/{before,after} || fail "'$1 $2' has changed nothing"
}

check attrib file chmod 600
check create pipe mkfifo
