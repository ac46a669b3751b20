#!/bin/bash
# Certificates get the agreed time, and those from a wrong time are replaced. Programs that
# start before their clock is set wait for it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/clock_lib.sh
. "$helpers/clock_lib.sh"
N_NODES=3 N_SHARDS=1

authority=$identities/authority.pem
renewed=("$work"/cluster/node{1,2,3}/data/identity.pem "$work/pc.pem")

# are_dated OFFSET FILE...: a certificate is backdated by an hour
are_dated() {
    local file start
    for file in "${@:2}"; do
        start=$(openssl x509 -noout -startdate -in "$file" 2>/dev/null) &&
            is_now $(($(date -d "${start#*=}" +%s) + 3600 - $1)) || return 1
    done
}
# It falls back to the local clock if the nodes are slow.
issues_admin() {
    rm -f "$work/ann.pem"
    GABION_CLUSTER=127.0.0.1:$((port + 1)) with_clock admin \
        "$build/ctl/gabion" identity admin/ann "$work/ann.pem" --authority "$authority"
    are_dated 0 "$work/ann.pem"
}

up_with_clocks

echo "the clocks of the administrator and of the authority's node are ahead"
set_clocks $((6 * year)) admin 1
with_clock admin add_client pc
are_dated 0 "$work/pc.pem" || fail "a client's certificate has the administrator's time"
wait_until 60 issues_admin || fail "an administrator's certificate has the local time"
with_clock admin await_status "'this machine: clock skew' in warnings and 'node 1: clock skew' in warnings"

echo "without agreement, no certificate is issued"
set_clocks $((7 * year)) 2
await_agreement 0
expect_error "no agreed time" add_client other
"$build/tests/cluster/expire_identity" "$authority" "$work/pc.pem" 1800 "$work/due.pem"
mv "$work/due.pem" "$work/pc.pem"
with_clock mount cluster mount "$mnt" "identity=$work/pc.pem" >/dev/null
await_log mount.log "certificate renewal failed"
set_clocks 0 2
wait_until 120 openssl x509 -noout -checkend $year -in "$work/pc.pem" >/dev/null || fail "no renewal"
are_dated 0 "$work/pc.pem" || fail "a renewed certificate has the time of the authority's node"
[ ! -e "${renewed[0]}" ] || fail "a node has renewed its certificate by its own clock"

echo "one wrong clock ends no connection"
short=$work/mnt-short
mkdir "$short"
"$build/tests/cluster/expire_identity" "$authority" "$work/ann.pem" $day "$work/short.pem"
cluster mount "$short" "identity=$work/short.pem" >/dev/null
head -c 1M /dev/urandom | dd of="$short/early" conv=fsync status=none
! is_logged "its certificate has expired" || fail "a node goes by its own clock"

echo "all clocks are ahead for a while"
set_clocks $((6 * year)) 1 2 3 mount
wait_until 120 are_dated $((6 * year)) "${renewed[@]}" || fail "certificates that are due are not renewed"
wait_until 60 is_shut "$short" || fail "a mount outlasts its certificate"
must_log 'who=admin/ann .*its certificate has expired'
cluster umount "$short" >/dev/null 2>&1 || true
set_clocks 0 1 2 3 mount
wait_until 240 are_dated 0 "${renewed[@]}" || fail "certificates from the future remain"
wait_healthy "after the clocks were corrected"
echo data | dd of="$mnt/file" conv=fsync status=none

echo "a node, a mount and a gateway start before the clock is set"
cluster umount "$mnt"
cluster stop 3
set_clocks $((-5 * year)) 3
with_clock 3 cluster start 3 2>/dev/null &
loads+=($!)
with_clock 3 cluster mount "$mnt" retry=5m >/dev/null &
loads+=($!)
with_clock 3 exec "$build/gateway/gabion-s3" --cluster "127.0.0.1:$((port + 1))" \
    --identity "$GABION_IDENTITY" --listen "127.0.0.1:$((port + 8))" 2>"$work/cluster/gateway.log" &
loads+=($!)
await_log node3/log "waiting for the clock to be set"
await_log gateway.log "waiting .*check this machine's clock"
await_log mount.log "cannot mount yet.*check this machine's clock"
set_clocks 0 3
wait "${loads[@]:0:2}" || true # dev-cluster sees the step too, as a timeout
loads=("${loads[2]}")
wait_healthy "after the clock was set"
await_log gateway.log " ready "
wait_until 120 grep -qsx data "$mnt/file" || fail "the mount does not work"

echo "nodes start with a clock that is past the end of their certificates"
cluster stop 1
cluster stop 3
set_clocks $((20 * year)) 1 3
code=0
with_clock 3 "$build/storaged/gabion-storaged" --config "$work/cluster/node3/storaged.conf" 2>/dev/null || code=$?
[ $code -eq 2 ] || fail "systemd does not restart a node that exits with $code"
with_clock 1 cluster start 1
set_clocks 0 1 3
cluster start 3
wait_healthy "at the end"
