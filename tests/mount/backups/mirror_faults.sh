#!/bin/bash
# gabion mirror: refusals, other writers, retention, monitoring, a killed service, promotion during
# a transfer, and failback to a site that has diverged.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
short_form_cluster 3 2
source=127.0.0.1:$((port + 1)):/data
data=$mnt/data copy=$mnt2/copy

# pull NAME: a new snapshot
pull() {
    gabion snapshot create /data "$1" >/dev/null
    gabion2 mirror run --once
    must_be_equal "$data" "$copy"
}

lacks_snapshot() {
    ! gabion2 snapshot list /copy --json | grep "\"$1\"" >/dev/null
}

is_reported_late() {
    [[ $(gabion2 status) == *"oldest recovery point is"*"1 mirror is too old"* ]]
}

up_and_mount
up_and_mount2 --nodes 1 --shards 3
admit_mirrors
mkdir -p "$data/dir" "$mnt2/used/dir" "$copy"
"$build/ctl/gabion" policy "$copy" default,zstd
head -c 2M /dev/urandom >"$data/file"

echo "refusals"
expect_error "write HOST:DIR" add_mirror2 /data /copy
expect_error "invalid --bandwidth" add_mirror2 "$source" /copy --bandwidth fast
expect_error "cannot use the source" add_mirror2 "$source/missing" /copy
expect_error "is this cluster" gabion mirror add "$source" /copy --source-identity "$work/site-b.pem"
expect_error "is not empty" add_mirror2 "$source" /used
expect_error "is not a mirror" gabion2 mirror promote /used
add_mirror2 "$source" /copy --last 2 --max-age 1s
expect_error "overlaps" add_mirror2 "$source" /copy/inner
expect_error "no recovery point" gabion2 mirror promote /copy
expect_error "has no snapshot" gabion2 mirror run --once
await_mirror gabion2 'state == "failing" and recovery_point is None'
expect_error "is a mirror" gabion2 snapshot schedule /copy --off
expect_error "is a mirror" gabion2 snapshot schedule /copy --daily 1

echo "other writers"
pull one
for command in "touch new" "mkdir dir/new" "rm file" "mv file dir" "chmod 600 file" "ln file link" "tee -a file"; do
    # shellcheck disable=SC2086
    expect_error "Read-only file system" env -C "$copy" $command </dev/null
done
"$build/ctl/gabion" policy "$copy/file" | grep zstd
echo elsewhere >"$mnt2/used/file"

echo "each site has its own retention"
expect_error "is held" gabion snapshot delete /data@one
echo two >"$data/dir/two"
pull two
gabion snapshot delete /data@one
gabion2 mirror run --once
cmp "$data/file" "$copy/.snapshots/one/file"
pull one # the name is taken at the target
wait_until 120 lacks_snapshot one || fail "the mirror keeps more than --last"

echo "a snapshot that cannot be transferred does not block the next"
gabion snapshot create /data stuck
for i in {1..16}; do
    gabion snapshot hold /data@stuck "hold$i" >/dev/null # leaves none for the mirror
done
pull next

echo "monitoring"
wait_until 120 is_reported_late || fail "no warning: $(gabion2 status)"
python3 "$helpers/metrics.py" $((port + 10017)) | grep 'gabion_mirrors_late 1'

echo "a slow transfer continues after its service is killed"
add_mirror2 "$source" /copy --bandwidth 16K
head -c 12M /dev/urandom >"$data/slow"
sync "$data/slow" # a snapshot waits only 5 s for a flush
gabion snapshot create /data slow
start_mirror $((port + 17))
await_mirror gabion2 'state == "receiving" and " of " in detail'
n_read=$(ss -HtinpO | sed -nE "s/.*pid=$mirror_pid,.*bytes_received:([0-9]+).*/\1/p" | paste -sd+)
((n_read > 0 && n_read < 9 << 20)) || fail "the mirror has read $((n_read)) bytes despite its limit"
kill -9 "$mirror_pid"
wait "$mirror_pid" || true
start_mirror $((port + 17))
add_mirror2 "$source" /copy
await_mirror gabion2 'recovery_point == "slow" and state == "waiting" and not late'
must_be_equal "$data" "$copy"

echo "another directory takes the place of the source"
mv "$data" "$mnt/moved"
mkdir "$data"
gabion snapshot create /data empty
await_mirror gabion2 'state == "failing" and "another directory" in detail'
expect_error "shares no snapshot" add_mirror2 "$source" /copy
mv -T "$mnt/moved" "$data"
must_be_equal "$data" "$copy"

echo "promotion during a full transfer returns to the recovery point"
stop_mirror
mkdir "$mnt/other"
cp "$data/slow" "$mnt/other/unfinished"
gabion snapshot create /other other
add_mirror2 "${source%/*}/other" /copy --force --bandwidth 16K
start_mirror $((port + 17))
wait_until 90 test -e "$copy/unfinished" || fail "the transfer does not begin"
said=$(gabion2 mirror promote /copy --force 2>&1)
[[ $said == *"discarded an unfinished transfer"*"snapshot other has not arrived"* ]] || fail "promote said: $said"
gabion2 mirror promote /copy
must_be_equal "$data" "$copy"
stop_mirror

echo "failback keeps what the first site had not sent"
echo unsent >"$data/unsent"
echo promoted >>"$copy/file"
gabion2 snapshot create /copy promoted
expect_error "/copy/file has changed" add_mirror2 "$source" /copy
gabion snapshot schedule /data --monthly 7
add_mirror "127.0.0.1:$((port + 17)):/copy" /data
gabion mirror status --json | grep '"monthly": *7' || fail "the mirror expires what the schedule has kept"
gabion mirror run --once
must_be_equal "$copy" "$data"
grep unsent "$data"/.snapshots/before-receive-*/unsent
echo more >>"$copy/file"
gabion2 snapshot create /copy more
gabion mirror run --once
await_mirror gabion 'recovery_point == "more" and data_bytes < 1000'

echo "removal releases the holds"
gabion mirror remove /data
gabion snapshot delete /data@more
gabion2 snapshot delete /copy@more
[ "$(gabion mirror status)" = "no mirrors" ] || fail "the mirror remains"
