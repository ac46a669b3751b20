#!/bin/bash
# gabion notify reports a failed backup, each node that goes down, and an unreachable cluster, with
# the mail script of docs/notifications.md.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1

mkdir -p "$work/bin"
printf '#!/bin/sh\n{ echo "$GABION_HEALTH|$2"; cat; } >>%s\n' "$work/mails" >"$work/bin/mail"
chmod +x "$work/bin/mail"
PATH=$work/bin:$PATH
script=$(grep '^    mail ' "$top/docs/notifications.md")

# await_mail PATTERN
await_mail() {
    wait_until 120 grep -Eq "$1" "$work/mails" || fail "no mail has '$1': $(cat "$work"/{mails,out})"
}

start_cluster
wait_healthy "the start"
gabion notify "$script" --test >"$work/out"
await_mail '^cluster: .* 3 nodes up'
expect_error 'has ended with status 7' gabion notify 'exit 7' --test
GABION_NOTIFY_DELAY=soon expect_error GABION_NOTIFY_DELAY gabion notify

"$build/ctl/gabion" notify "$script" --delay 1s --cluster "127.0.0.1:$((port + 1))" >"$work/out" 2>&1 &
loads=($!)

echo "a backup whose disk is missing"
gabion send / --to "$work/backup" >/dev/null
mv "$work"/{backup,unplugged}
! gabion send / --to "$work/backup" 2>/dev/null || fail "the backup has succeeded"
await_mail '\|Gabion on .*, but the last backup of / .* has failed'

echo "nodes that fail"
signal_nodes KILL 1
await_mail '^(degraded|at risk)\|.* 1 node down'
await_mail '^    gabion disk replace 1 '
signal_nodes KILL 2
await_mail '^at risk\|.* 2 nodes down'
signal_nodes KILL 3
await_mail '^unreachable\|'

kill "${loads[0]}"
wait "${loads[0]}" || fail "gabion notify has ended with an error: $(cat "$work/out")"
loads=()
grep -q '^Gabion on .*: unreachable' "$work/out" || fail "the subjects are not printed"
