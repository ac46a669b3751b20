#!/bin/bash
# All metadata is backed up while programs work, then lost on all nodes, and
# restored on one: the filesystem is as it was at one moment. An older backup takes
# nothing from a newer one, which can still be restored after it.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/clock_lib.sh
. "$helpers/clock_lib.sh"
short_form_cluster 3 2
mounts_need dir_placement=spread
PATH=$build/storaged:$PATH # for what gabion hands over to it

write_files() {
    mkdir "$1"
    python3 "$helpers/content.py" write "$1" 100 20000 1100000
    ! is_long_form || python3 "$helpers/content.py" write "$1" 5000000 30000000
}

stop_all() {
    cluster umount "$mnt"
    cluster down
}

lose_metadata() {
    rm -rf "$work"/cluster/node*/data/meta
}

# restore NODE BACKUP [OPTION...]
restore() {
    local node=$1
    shift
    "$build/ctl/gabion" restore --config "$work/cluster/node$node/storaged.conf" "$@" >"$work/restored" ||
        fail "not restored: $(cat "$work/restored")"
}

check_all() {
    [ "$(fingerprint "$mnt/kept")" = "$kept" ] || fail "$1: files are not what they were"
    python3 "$helpers/backup_steps.py" check "$mnt" >"$work/step" 2>&1 || fail "$1: not one moment: $(tail -1 "$work/step")"
    wait_healthy "$1"
    gabion fsck >"$work/fsck" || fail "$1: fsck: $(cat "$work/fsck")"
}

up_and_mount --set orphan_after=5
mkdir "$mnt/kept"
cp -a "$top/cluster" "$mnt/kept/"
! is_long_form || cp -a "$top/common" "$mnt/kept/"
write_files "$mnt/kept/large"
ln "$mnt/kept/large/f1100000" "$mnt/kept/cluster/link"
setfattr -n user.note -v of-old "$mnt/kept/large"
kept=$(fingerprint "$mnt/kept")

python3 "$helpers/backup_steps.py" run "$mnt" "$work/stop" >"$work/steps" 2>"$work/load.steps" &
loads+=($!)
wait_until 60 grep -qs '[1-9]' "$mnt/steps-3/count" || fail "the load does not begin"
gabion identity admin/ann "$work/ann.pem" --authority "$identities/authority.pem"
gabion identity revoke admin/ann
gabion backup "$work/first" >"$work/said" || fail "no backup: $(cat "$work/said")"
check_loads "during the first backup"
expect_error "already exists" gabion backup "$work/first"
write_files "$mnt/newer"
gabion backup "$work/second" >/dev/null || fail "no second backup"
touch "$work/stop"
end_loads
expect_error "in use by" "$build/ctl/gabion" restore --config "$work/cluster/node2/storaged.conf" "$work/first"
stop_all
expect_error "has metadata" "$build/ctl/gabion" restore --config "$work/cluster/node2/storaged.conf" "$work/first"

echo "nodes without metadata do not begin anew"
lose_metadata
cluster up >/dev/null
! wait_until "$(sized 4 10)" is_healthy || fail "an empty cluster has come into being: $(cat "$work/status")"
cluster down

echo "files by the backup, without a cluster"
"$build/ctl/gabion" extract --to "$work/out" --only /kept "$work/first" "$work"/cluster/node[1-4]/data >"$work/said" 2>&1 ||
    fail "not extracted: $(cat "$work/said")"
[ "$(fingerprint "$work/out/kept")" = "$kept" ] || fail "extracted files are not what they were"

echo "the first backup, on node $(sized 3 4)"
set_clocks $((-year)) unset # which must not shorten --keep
with_clock unset restore "$(sized 3 4)" "$work/first"
cluster up >/dev/null
cluster mount "$mnt" >/dev/null
[ ! -e "$mnt/newer" ] || fail "a file is there that is newer than the backup"
check_all "first backup"
[ "$(cat "$work/step")" -le "$(cat "$work/steps")" ] || fail "more steps than were done"
write_files "$mnt/after" # under new numbers
sleep 10                 # longer than orphan_after
python3 "$helpers/content.py" verify "$mnt/after" || fail "what was written after the restore is damaged"
expect_error "it has been revoked" gabion df --identity "$work/ann.pem"
first_step=$(cat "$work/step")
stop_all

echo "the second one, on node 2"
lose_metadata
restore 2 "$work/second" --keep 0
cluster up >/dev/null
cluster mount "$mnt" >/dev/null
python3 "$helpers/content.py" verify "$mnt/newer" || fail "the older backup has cost files of the newer one"
write_files "$mnt/later" # under numbers that "after" did not have
python3 "$helpers/content.py" verify "$mnt/later" || fail "what was written after the second restore is damaged"
check_all "second backup"
[ "$(cat "$work/step")" -ge "$first_step" ] || fail "the second backup is older than the first"
