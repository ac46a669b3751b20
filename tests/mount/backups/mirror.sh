#!/bin/bash
# Follows docs/backup.md and docs/mirrors.md, with TLS: a restore drill, a mirror under load,
# the loss of the first site, failover, a new first site, and failback.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
short_form_cluster 3 2
home=$mnt/home home2=$mnt2/home

# mirror_at_b CLIENT
mirror_at_b() {
    gabion2 mirror add "127.0.0.1:$((port + 1)):/home" /home --source-identity "$work/$1.pem" --max-age 10m --bandwidth 50M
}

is_refused() {
    [[ $("$@" 2>&1 </dev/null) == *"Read-only file system"* ]]
}

# Adds numbered files, in order.
write_log() {
    for _ in {1..20}; do
        n_written=$((${n_written:-0} + 1))
        seq $((n_written * 50)) >"$home/new"
        mv "$home/new" "$home/log/$n_written"
    done
}

write_until_mirrored() {
    write_log
    [ "$(gabion2 snapshot list /home | grep -c auto-)" -ge 3 ]
}

up_and_mount
up_and_mount2 --nodes 2 --shards 3
mkdir -p "$home/log"
head -c 3M /dev/urandom >"$home/large"
ln "$home/large" "$home/link"

echo "a restore drill"
gabion snapshot create /home tuesday
gabion send /home@tuesday --to "$work/backup" --keep 14
"$build/ctl/gabion" verify "$work/backup"
"$build/ctl/gabion" receive --local "$work/drill" --from "$work/backup"
must_be_equal "$home/.snapshots/tuesday" "$work/drill"

echo "the mirror's identity changes nothing, and others cannot mirror"
add_client site-b --mode ro >/dev/null
add_client laptop >/dev/null
expect_error "--mode ro" mirror_at_b laptop
expect_error "administrator" gabion snapshot create /home x --identity "$work/site-b.pem"
expect_error "administrator" gabion snapshot hold /home@tuesday x --identity "$work/site-b.pem"
expect_error "administrator" gabion snapshot delete /home@tuesday --identity "$work/site-b.pem"

echo "a mirror under load"
gabion snapshot schedule /home --every 3s --last 10
gabion snapshot hold /home@tuesday mirror-lost
mirror_at_b site-b 2>&1 | contains "release /home@tuesday mirror-lost" || fail "the hold of a lost mirror is not named"
gabion snapshot release /home@tuesday mirror-lost
start_mirror $((port + 17))
wait_until 240 write_until_mirrored || fail "no snapshots arrive: $(gabion2 mirror status)"
gabion snapshot schedule /home --off # a mirror that lags skips to the newest snapshot
gabion snapshot create /home known
n_safe=$n_written
cp -a "$home" "$work/known"
write_log
wait_until 240 test -d "$home2/.snapshots/known" || fail "the snapshot does not arrive"
gabion2 snapshot hold /home@known compared # the mirror keeps only twelve
gabion snapshot schedule /home --every 3s --last 10 --yes

echo "a backup of the mirror has a snapshot of the first site"
gabion2 send /home --to "$work/of-mirror" | contains -E '^stored /home@(auto-|known)'

echo "the first site is lost"
cluster umount "$mnt"
cluster pids | xargs kill -9
gabion2 mirror promote /home --json >"$work/promoted"
point=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["recovery_point"])' <"$work/promoted")
must_be_equal "$home2/.snapshots/$point" "$home2"
must_be_equal "$work/known" "$home2/.snapshots/known"
gabion2 snapshot release /home@known compared
stop_mirror
echo "written at B" >>"$home2/large"
mv "$home2/log" "$home2/old-log"
gabion2 snapshot schedule /home --hourly 24 --last 10

echo "failback to a new first site"
cluster down --wipe
up_and_mount
gabion2 client add site-a "$work/site-a.pem" --authority "$identities2/authority.pem" --mode ro >/dev/null
gabion mirror add "127.0.0.1:$((port + 17)):/home" /home --source-identity "$work/site-a.pem"
gabion mirror run --once
echo last >"$home2/last"
gabion2 snapshot create /home final
gabion mirror run /home --once
gabion mirror promote /home
must_be_equal "$home2" "$home"
for i in $(seq "$n_safe"); do
    seq $((i * 50)) | cmp - "$home/old-log/$i"
done

echo "the second site follows again, and gets only the difference"
echo again >"$home/again"
gabion snapshot create /home again
add_client site-b2 --mode ro >/dev/null
mkdir "$home2/leased" "$mnt2/elsewhere"
touch "$home2"/leased/{1..20}
exec 7>"$home2/leased/open"
sync "$home2/leased"
mirror_at_b site-b2
wait_until 120 is_refused tee -a "$home2/last" || fail "the mount does not notice the mirror"
for command in "mkdir new" "touch new" "rm 1" "mv 2 3" "chmod 600 4" "ln 5 new"; do
    echo kept >"$mnt2/elsewhere/$command"
    # shellcheck disable=SC2086
    is_refused env -C "$home2/leased" $command || fail "an older lease allows $command"
done
! /bin/echo late >&7 || fail "an open file stays writable"
exec 7>&-
sync "$mnt2"/elsewhere/*
gabion2 mirror run --once
await_mirror gabion2 'recovery_point == "again" and read_only and data_bytes < 1000'
must_be_equal "$home" "$home2"

echo "the whole filesystem, with encrypted files"
mkdir "$mnt/vault"
"$build/ctl/gabion" policy "$mnt/vault" default,encrypted
seq 100000 >"$mnt/vault/file"
gabion snapshot create / all
gabion2 mirror add "127.0.0.1:$((port + 1)):/" /all --source-identity "$work/site-b2.pem"
gabion2 mirror run --once
must_be_equal "$mnt" "$mnt2/all"
"$build/ctl/gabion" policy "$mnt2/all/vault/file" | grep encrypted

echo "a killed switch is repeated, and loses nothing that a mount has cached"
switch=(mirror switch /home --source-admin "$identities/admin.pem" --reverse-identity "$work/site-a.pem")
expect_error "needs --source-admin" gabion2 mirror switch /home
expect_error "--reverse-identity needs" gabion2 "${switch[@]::5}"
expect_error "is not a volume" gabion2 mirror switch /all "${switch[@]:3}"
gabion snapshot schedule /home --every 1h --last 3 --monthly 7
gabion volume create /home/nested
add_client writer >/dev/null
mkdir "$work/writer"
mount_as writer / "$work/writer"
python3 "$here/mirror_writer.py" "$work/writer/home/nested" "$work/written" &
writer=$!
loads+=("$writer")
wait_until 60 test -e "$home/nested/lines" || fail "the writer does not start"
"$build/ctl/gabion" "${switch[@]}" --cluster "127.0.0.1:$((port + 17))" --identity "$identities2/admin.pem" &
wait_until 90 test -s "$work/written" || fail "the source stays writable"
kill -9 $! || true
wait $! || true
gabion2 "${switch[@]}"
gabion2 "${switch[@]}" | contains already
seq "$(cat "$work/written")" | cmp - "$home2/nested/lines"
[ "$(cat "$home2/nested/mapped")" = stored ] || fail "the store to a mapping is lost"
kill "$writer"
wait "$writer" || true
umount "$work/writer"
is_refused mkdir "$home/late" || fail "both sites are writable"
wait_until 120 mkdir "$home2/switched" || fail "no site is writable"
gabion2 snapshot schedule | contains /home
gabion2 snapshot create /home switched
gabion mirror run --once
await_mirror gabion 'monthly == 7 and data_bytes < 1000'
must_be_equal "$home2" "$home"
