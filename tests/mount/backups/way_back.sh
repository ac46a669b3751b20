#!/bin/bash
# Protections on the way back: replaced directories, the volume at the top of a stream, writes that
# a receiver covers, and what gabion mirror add, check and switch do with access and rules.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
N_NODES=1 N_SHARDS=2
home=$mnt/home

# add_at_b CLIENT [OPTION...]
add_at_b() {
    gabion2 client add "$1" "$work/b-$1.pem" --authority "$identities2/authority.pem" "${@:2}" >/dev/null
}

# must_have_said TEXT...
must_have_said() {
    local text
    for text; do
        grep -qF -- "$text" "$work/said" || fail "no '$text' in: $(cat "$work/said")"
    done
}

# must_fail TEXT COMMAND...
must_fail() {
    ! "${@:2}" 2>"$work/said" || fail "'${*:2}' succeeded; it should have said: $1"
    must_have_said "$1"
}

# must_be_stale FD: of a directory, which is opened again and listed as it is
must_be_stale() {
    must_fail "Stale file handle" ls "/dev/fd/$1/"
    must_fail "Stale file handle" python3 -c "import os; os.listdir($1)"
}

# is_whole_or_stale FD: until it is stale, each listing of the directory is complete
is_whole_or_stale() {
    timeout 300 python3 -c 'import errno, os, sys, time
try:
    while sorted(os.listdir(int(sys.argv[1]))) == ["1", "file"]:
        time.sleep(0.002)
    sys.exit("the directory looks partly empty")
except OSError as error:
    sys.exit(error.errno != errno.ESTALE)' "$1"
}

# must_replace DIR COMMAND...: fill the directory, and watch it while the command removes it
must_replace() {
    mkdir -p "$1/$(seq -s / 20)"
    touch "$1/file"
    exec 5<"$1"
    is_whole_or_stale 5 &
    "${@:2}"
    wait $! || fail "'${*:2}' shows a part of $1"
    exec 5<&-
}

up_and_mount
up_and_mount2 --nodes 1 --shards 2
mkdir -p "$home"/{db,deep/plain}
echo old | tee "$home/db/table" >"$home/file"

echo "a replaced directory does not look empty"
exec 5<"$home/db"
gabion volume convert /home
must_be_stale 5
must_fail "Stale file handle" cat /dev/fd/5/table
gabion snapshot create /home one
gabion send /home@one >"$work/one"
gabion2 receive /copy <"$work/one"
exec 5<"$mnt2/copy/db"
python3 -c 'import os; assert os.listdir(5) == ["table"]'
gabion2 snapshot delete /copy@one
gabion2 receive /copy --force <"$work/one"
must_be_stale 5
exec 5<&-
env -C "$home/deep/plain" sh -c 'rmdir ../plain && ls' || fail "a mount's own rmdir gives an error"

echo "nor does it look partly empty meanwhile"
gabion2 snapshot delete /copy@one
must_replace "$mnt2/copy/deep/plain" gabion2 receive /copy --force <"$work/one"
mkdir -p "$mnt/swapped/db"
gabion snapshot create /swapped before
mv "$mnt"/swapped/{db,aside}
must_replace "$mnt/swapped/db/inner" gabion snapshot rollback /swapped@before

echo "the top of a stream is a volume again, in a new directory and in an empty one"
mkdir "$mnt2/unrelated"
# This conversion runs for as long as it waits for an answer.
exec 6> >(python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' "$build/ctl/gabion" volume convert /unrelated \
    --cluster "127.0.0.1:$((port + 17))" --identity "$identities2/admin.pem" >"$work/asked")
loads+=($!)
wait_until 90 grep -qs Continue "$work/asked" || fail "the conversion does not begin"
gabion send /home --to "$work/backup"
mkdir "$mnt2"/{restored,home}
gabion2 receive /restored --from "$work/backup" 2>"$work/said" || fail "$(cat "$work/said")"
must_have_said "has replaced the empty directory /restored"
must_be_equal "$home" "$mnt2/restored"
gabion2 volume list >"$work/said"
must_have_said /copy /restored
echo no >&6

echo "a receiver notices a change that it covers with its own"
head -c 5M /dev/urandom >"$home/large"
sync "$home/large" # a snapshot waits only 5 s for a flush
gabion snapshot create /home two
gabion send /home@two --since one >"$work/two"
# interfere N COMMAND...: print the stream but for N bytes, and change the file before it is complete
interfere() {
    head -c 4M "$work/two"
    wait_until 90 test -e "$mnt2/copy/large"
    "${@:2}" "$mnt2/copy/large"
    sync "$mnt2/copy/large"
    tail -c +$((4 * 1024 * 1024 + 1)) "$work/two" | head -c "-$1"
}
interfere 0 truncate -s 6M | must_fail "changed /copy/large during" gabion2 receive /copy
gabion2 receive /copy --abort 2>&1 | contains "is kept as" || fail "an abort drops a write"
interfere 0 setfattr -n user.mine | must_fail "changed /copy/large during" gabion2 receive /copy
gabion2 receive /copy --abort 2>&1 | contains "is kept as" || fail "an abort drops an xattr"
interfere 1 truncate -s 6M | must_fail "is truncated" gabion2 receive /copy
must_fail "/copy/large has changed since" gabion2 receive /copy <"$work/two"
gabion2 receive /copy --abort
interfere 1 setfattr -n user.mine | must_fail "is truncated" gabion2 receive /copy
must_fail "/copy/large has changed since" gabion2 receive /copy <"$work/two"
chmod 600 "$mnt2/copy/file" # which the receiver sets back
must_replace "$mnt2/copy/added/inner" gabion2 receive /copy --force <"$work/two"
must_be_equal "$home" "$mnt2/copy"

echo "a new mirror keeps the rules of its directory, and as many snapshots as its source"
gabion2 quota set /home --files 777 &
quotas=("$!")
gabion quota set --user 54321 --bytes 1G &
quotas+=("$!")
gabion trash set / --keep 2h
wait "${quotas[@]}"
add_client site-b --mode ro >/dev/null
add_client wider --path /home/www --mode ro >/dev/null
add_client outside --path /other >/dev/null
add_client gone >/dev/null
gabion client remove gone
mkdir "$home/deep/packed"
"$build/ctl/gabion" policy "$home/deep/packed" default,zstd
gabion snapshot schedule /home --monthly 12 --lock 1d
gabion snapshot schedule /home/db --weekly 5
gabion snapshot create /home three
gabion2 mirror add "127.0.0.1:$((port + 1)):/home" /home --source-identity "$work/site-b.pem"
gabion2 mirror run --once
await_mirror gabion2 'read_only and monthly == 12'

echo "the check names all that differs"
add_at_b wider --squash all
add_at_b outside
add_at_b gone
! gabion2 mirror check >"$work/said" || fail "the check passes with other access"
must_have_said "wider can use all of /" "wider may write" "wider has --squash all" \
    "outside can use /" "has been removed at the source" "/home has --monthly 12 --lock 1d" \
    "/home/db has --weekly 5" "user 54321 has" "--files 777 only at this site" \
    "above /home has --keep 2h" "storage policy: /home/deep/packed"

echo "a switch does not leave out the writes of a dormant mount"
has_dormant() {
    [ "$(gabion mounts | grep -c ' dormant ')" = 2 ]
}
switch=(mirror switch /home --source-admin "$identities/admin.pem" --reverse-identity "$work/site-a.pem")
mkdir "$work/laptop" "$work/idle"
cluster mount "$work/idle" >/dev/null
pause_processes "$(mount_pid "$work/idle")"
cluster mount "$work/laptop" writeback_time=60s,syncfs=no >/dev/null
mkfifo "$work/go"
python3 -c 'import os, signal, sys
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT), b"unsent")
os.kill(int(sys.argv[2]), signal.SIGSTOP)
open(sys.argv[3]).read()' "$work/laptop/home/db/letter" "$(mount_pid "$work/laptop")" "$work/go" &
loads+=($!)
wait_until 60 has_dormant || fail "the mounts are not dormant: $(gabion mounts)"
must_fail "the dormant mount" gabion2 "${switch[@]}"
# A new leader has no reports, so only a session with leases stops the switch.
cluster kill 1
cluster start 1
wait_healthy "after the restart"
must_fail "the dormant mount" gabion2 "${switch[@]}"
kill -CONT "$(mount_pid "$work/laptop")"
echo >"$work/go"
end_loads
wait_until 60 touch "$work/laptop/home/file" || fail "the source stays read-only"
sync "$work/laptop/home/db/letter"
cluster umount "$work/laptop"

echo "a switch passes the schedules on, and names the rest"
gabion2 "${switch[@]}" 2>"$work/said"
[ "$(cat "$mnt2/home/db/letter")" = unsent ] || fail "the write of the dormant mount is lost"
kill -CONT "$(mount_pid "$work/idle")"
must_have_said "user 54321 has" "wider may write" "stored backups only at the source"
gabion2 snapshot schedule >"$work/said"
must_have_said "--monthly 12 --lock 1d" "/home/db --weekly 5"
