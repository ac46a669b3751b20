#!/bin/bash
# Each run of a backup job reports its result, also with a read-only identity, and a site that is
# rebuilt from its backups keeps revoked identities out.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1

job() {
    gabion send /home --to "$work/link" --keep 14 --key-file "$work/key" "$@"
}

verify() {
    gabion verify "$work/link" --key-file "$work/key"
}

status_has() {
    { gabion status || true; } | contains "$1"
}

# reported backup|verification TEXT COMMAND...: the command fails, and the status shows why
reported() {
    ! "${@:3}" || fail "'${*:3}' succeeds"
    wait_until 120 status_has "the last $1 of /home .* has failed: .*$2" || fail "no '$2' in: $(gabion status)"
}

as() {
    gabion "${@:2}" --identity "$work/$1.pem"
}

issue() {
    "${3:-gabion}" identity "admin/$1" "$work/$2.pem" --authority "$identities/authority.pem"
}

up_and_mount
mkdir "$mnt/home" "$work/disk"
echo text >"$mnt/home/file"
(umask 077 && openssl rand -hex 32 >"$work/key")
ln -s disk "$work/link"
job

echo "a backup is selected as it is listed"
restore() {
    rm -rf "$work/restored"
    gabion receive --local "$work/restored" --from "$work/link" --key-file "$work/key" --path file --snapshot "$1"
}
listed=$(gabion verify --list "$work/link" | grep -o '/home@.*')
for text in "$listed" "${listed% (encrypted)}"; do
    restore "$text" && cmp "$work/restored" "$mnt/home/file" || fail "'$text' is not restored"
done
for text in "/other@${listed#*@}" /home@backup; do
    code=0
    restore "$text" || code=$?
    [ $code = 1 ] || fail "the unknown snapshot '$text' gives the status $code"
done

echo "failures before a run has begun"
mv "$work/key" "$work/away"
reported backup /key job
reported verification /key verify
mv "$work/away" "$work/key"
reported backup "invalid --part-size" job --part-size 1
mv "$work/disk" "$work/away"
reported backup vanished job
reported verification "cannot open" verify
mv "$work/away" "$work/disk"

echo "a location that was set back"
job --full
rm -r "$work"/disk/00000002-*
reported verification "newest backup.* is missing" verify
reported backup "was set back" job
verify

echo "two disks that take turns"
swap() { mv "$work/disk" "$work/away" && mv "$work/spare" "$work/disk" && mv "$work/away" "$work/spare"; }
mkdir "$work/spare"
swap
reported backup vanished job
job --adopt
for _ in 1 2 3; do
    swap
    verify
    job
    job
done
cp -a "$work/disk" "$work/earlier"
job
rm -r "$work/disk" && mv "$work/earlier" "$work/disk"
reported backup "was set back" job

echo "backups with known damage do not displace intact ones"
rotate() {
    gabion send /home --to "$work/rotten" --keep 4 "$@"
}
rotate
rotate --full
rotate
rotate --full
shred --exact -n 1 "$work"/rotten/0000000[24]-*/*
expect_error "cannot be restored intact" gabion verify "$work/rotten"
rotate
rotate
rotate
compgen -G "$work/rotten/00000001-*.manifest" || fail "one of four intact backups is deleted"
rotate | contains "deleted 4 older" || fail "the damaged backups do not expire"

echo "a --keep that returns has its grace"
for _ in 1 2 3; do
    gabion send /home --to "$work/rotten" --full
done
rotate 2>&1 | contains "will delete 4 older" || fail "the backups are not spared"
gabion send /home --to "$work/rotten" --forget

echo "a location in the cluster"
ln -s "$mnt" "$work/inside"
expect_error "lost with the cluster" gabion send /home --to "$work/inside/backup"
gabion send /home --to "$work/inside/backup" --adopt
wait_until 120 status_has "/backup are stored in this cluster" || fail "no warning in: $(gabion status)"
status_shows '[j["location"].endswith("/backup") for j in s["backups"] if j["in_cluster"]] == [True]' ||
    fail "in_cluster is wrong: $(gabion status --json)"
gabion notify cat --test | contains "/backup are stored in this cluster" || fail "notifications lack the warning"
gabion send /home --to "$work/inside/backup" --forget

echo "a directory with an @ in its name"
mail() {
    gabion send /mail/ann@example.org --to "$work/$1" "${@:2}"
}
mkdir -p "$mnt"/mail/ann{,@example.org}
mail whole
gabion verify --list "$work/whole" | contains ' /mail/ann@example.org@backup-' || fail "the directory is not stored"
gabion snapshot create /mail/ann example.org
mail split
gabion verify --list "$work/split" | contains ' /mail/ann@example.org$' || fail "the snapshot is not stored"
mail split --forget
gabion snapshot delete /mail/ann@example.org
rmdir "$mnt/mail/ann@example.org"
expect_error "/mail/ann@example.org does not exist" mail whole
mail whole --forget
expect_error "/mail/ann has no snapshot" mail whole

echo "a disk that is not mounted"
mkdir "$work/usb"
echo "LABEL=usb $work/usb ext4 nofail" >"$work/fstab"
to_usb() {
    unshare --mount sh -c 'mount --bind "$0" /etc/fstab && exec "$@"' "$work/fstab" \
        "$build/ctl/gabion" send /home --to "$work/usb/home" --cluster "127.0.0.1:$((port + 1))" "$@"
}
expect_error "is not mounted" to_usb
[ -z "$(ls -A "$work/usb")" ] || fail "a backup is stored below the mount point"
mount -t tmpfs tmpfs "$work/usb"
to_usb
umount "$work/usb"
{ to_usb 2>&1 || true; } | contains "is not mounted" || fail "a later run does not name the cause"
expect_error "is not mounted" to_usb --adopt
to_usb --forget

echo "a read-only identity"
add_client reader --mode ro
gabion snapshot create /home first
as reader send /home@first --to "$work/pulled"
expect_error backup-client- gabion snapshot delete /home@first
own=$(basename "$mnt"/home/.snapshots/backup-*)
expect_error "" as reader snapshot release "/home@$own" "${own:0:15}"
expect_error "records no backups" as reader send /home --to "$work/link" --forget
mv "$work/pulled" "$work/away"
reported backup "pulled have vanished" as reader send /home@first --to "$work/pulled"
mv "$work/away" "$work/pulled"

issue ann stolen
issue ann unseen "$build/ctl/gabion"
gabion identity revoke admin/ann
issue ann successor
add_client laptop
add_client pc
gabion client remove laptop
gabion snapshot create /home second
as reader send /home@second --to "$work/pulled" | contains incremental || fail "the base was not kept"
gabion send /home --to "$work/pulled" --forget
gabion snapshot delete /home@second

echo "a rebuilt site, with files from before the revocations"
cluster down >/dev/null
rm -r "$work"/cluster/node1/{data/*,log}
sed -i 's/^id = .*/id = 1234567812345678/' "$work/cluster/cluster.conf"
start_cluster
for _ in first again; do
    gabion receive /home --from "$work/pulled" --snapshot first
done
expect_error "it has been revoked" as stolen snapshot list
expect_error "its name has been revoked" as unseen snapshot list
expect_error "it has been removed" mount_as laptop / "$mnt"
as successor snapshot list
[ "$(gabion client list)" = pc ] || fail "the clients are: $(gabion client list)"
