#!/bin/bash
# `gabion server` on two disks that die, return and are replaced in turn. Nothing acknowledged is lost,
# and an outdated disk never serves. See P1 and P2 in docs/design/server.md.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"
need_loop_devices

notes=()
add_note() {
    wait_until 120 s3 "photos/$1" -X PUT -H 'Content-Type: text/plain' -d "$1" || fail "cannot store $1"
    notes+=("$1")
}

check_files() {
    wait_until 120 has_object || fail "the large file is lost"
    s3 photos/waiting --retry 5 | cmp - "$work/cat" || fail "the file that had one copy is lost"
    for note in "${notes[@]}"; do
        [ "$(s3 "photos/$note" --retry 5)" = "$note" ] || fail "$note is lost"
    done
}

is_advised() {
    curl -fsS --noproxy '*' http://127.0.0.1:7600/api/state >"$work/advice" && grep -qF "$1" "$work/advice"
}

has_no_outdated_replicas() {
    ! compgen -G 'a/node-1/meta-outdated-*' >/dev/null
}

cat >"$work/bin/sendmail" <<END
#!/bin/sh
{ echo "\$*"; cat; } >>"$work/state/mail"
END
chmod 755 "$work/bin/sendmail"
new_disk a
new_disk b
PATH=$work/bin:$PATH GABION_NOTIFY_DELAY=1 start a b
must_log 'survives: the loss of either disk; the server then continues'
head -c 1M /dev/urandom >"$work/cat"
s3 photos -X PUT
s3 photos/cat -T "$work/cat"
expect_error 'is not empty' gabion disk replace a
expect_error 'is not a disk of the server' gabion disk detach typo
! gabion disk detach a 2>/dev/null || fail "a working disk is detached"
add_note on-both

echo "the first disk dies, and the second continues"
kill_disk a
wait_until 120 is_advised "gabion disk replace $PWD/a" || fail "no advice: $(cat "$work/advice")"
! grep -q gabion-storaged@ "$work/advice" || fail "the advice names a service that does not exist"
unplug a
status_has "the disk $PWD/a of node 1 is down" || fail "status does not name the disk"
expect_error 'cannot do without' gabion disk detach b
s3 photos/waiting -T "$work/cat" --retry 5 || fail "the server does not continue by itself"
gabion disk detach a | contains 'All data has one copy' || fail "the command fails after the server has done the same"
add_note only-on-b
wait_until 120 grep -qs "the disk $PWD/a of node 1 is down" "$work/state/mail" || fail "root gets no mail"
grep -qx -e '-i root' "$work/state/mail" && grep -q '^Subject: .' "$work/state/mail" ||
    fail "the mail has no recipient or subject: $(cat "$work/state/mail")"
must_log 'node declared dead, its data is rebuilt once there are enough nodes node=1'
! is_logged 'manually|discarding|rebuilding its data' || fail "the log has a false alarm"
status_has "gabion disk replace $PWD/a" || fail "no advice after the detachment"
wait_until 120 status_has 'no further node may fail' || fail "status doubts that the data is available"
check_files
kill_disk b
unplug b
stop

echo "no disk, the outdated one alone, and two histories"
refuses 'has served a cluster' a b
[ -z "$(find a b -mindepth 1)" ] || fail "the server has written to a mount point"
plug a
refuses 'is outdated' a b
plug b
sed 's/ .*/ 0123456789abcdef/' b/takeovers >a/takeovers
refuses 'contradicts' a b
rm a/takeovers
echo damage >b/takeovers
memory=$(realpath "$work"/state/gabion-server/????????????????/takeovers)
refuses "copy $memory over it" a b
cp "$memory" b/takeovers
echo damage >"$memory"
refuses 'remove the file' a b
unplug b

echo "on another machine, the outdated disk waits, and catches up when the other is mounted"
rm -r "$work/state/gabion-server"
launch a b --dashboard no
wait_until 120 status_shows 's["nodes"][0]["up"]' 2>/dev/null || fail "the node does not start"
# At first another process has the disk, as a hung one would.
kill -STOP "${loads[0]}"
plug b
exec {held}<b
flock "$held"
kill -CONT "${loads[0]}"
wait_until 120 is_logged '/b is in use' || fail "the busy disk is not refused"
exec {held}<&-
await_ready
await_status 'code == 0'
wait_until 120 has_no_outdated_replicas || fail "the outdated replicas stay: $(ls a/node-1)"
add_note on-both-again

echo "the second disk dies, and is replaced at another path"
kill_disk b
unplug b
new_disk c
gabion disk replace b c
check_files
gabion repair >/dev/null
await_status 'code == 0 and s["nodes"][1]["disk"].endswith("/c")'
add_note on-the-new-disk
stop

echo "both disks are locked at the start, and become free in turn"
exec {held}<a {held_longer}<c
flock "$held"
flock "$held_longer"
launch a b --dashboard no
wait_until 120 is_logged '/c is locked' || fail "the locked disk is not left out"
flock -u "$held"
wait_until 120 status_shows 's["nodes"][0]["up"]' 2>/dev/null || fail "the free disk waits for the locked one"
flock -u "$held_longer"
exec {held}<&- {held_longer}<&-
await_ready
await_status 'code == 0'
stop

echo "the replaced disk works again at the next start, and the new one is late"
plug b
unplug c
launch a b --dashboard no
wait_until 120 is_logged '/b has been replaced' || fail "the replaced disk is used"
stop

echo "a node that has lost its metadata gets a copy"
plug c
rm -r a/node-1/meta
launch a b --dashboard no
wait_until 120 status_has "node 1 has lost its metadata" || fail "status does not report the loss"
gabion disk detach a
await_ready
await_status 'code == 0'
check_files
stop
unplug b

echo "a disk without its metadata cannot continue alone"
unplug c
mv a/node-1/meta a/node-1/lost
new_disk b
refuses 'lacks a complete copy' a b --replace b --dashboard no
touch a/taking-over # as if it had lost them between the decision and a crash
refuses 'lacks a complete copy' a b --dashboard no
unplug a
unplug b

echo "the new disk is remembered, and is enough"
plug c
new_disk a
start a b --replace a --dashboard no
check_files
gabion repair >/dev/null
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "a disk is added beside a detached one, and the other old one dies"
kill_disk a
unplug a
gabion disk detach a
new_disk d
gabion disk add d
wait_until 120 status_has 'both nodes have all data' || fail "the new disk is not filled"
kill_disk c
unplug c
gabion disk detach c
check_files
s3 photos/last -T "$work/cat" -m 120 --retry 5 || fail "the added disk accepts no large file"
stop
loads=()
