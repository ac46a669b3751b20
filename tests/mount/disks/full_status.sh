#!/bin/bash
# Status and metrics report full disks, and report that writes fail exactly when they do.
# Snapshots are then refused, but can be deleted, compared and rolled back.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=1
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

# leave MIB DISK: fill all but that much of it
leave() {
    rm -f "$work/$2/ballast"
    fallocate -l $(($(df --output=avail -B1 "$work/$2" | tail -1) - ($1 << 20))) "$work/$2/ballast"
}
write() {
    head -c 2M /dev/urandom | dd of="$mnt/$1" bs=1M conv=fsync status=none
}

cluster init --set-node reserve=96M
for disk in disk5 disk6 ssd; do
    mkdir "$work/$disk"
    mount -t tmpfs -o size=400m,mode=755 gabion-test "$work/$disk"
done
for id in $(node_ids); do
    conf=$work/cluster/node$id/storaged.conf
    echo "metadata = $work/ssd" >>"$conf"
    if [ "$id" -ge 5 ]; then
        mkdir "$work/disk$id/data"
        sed -i "s,^data = .*,data = $work/disk$id/data," "$conf"
    fi
done
MOUNT_OPTIONS=dirsync
up_and_mount

# damage NAME, must_undo NAME: of a directory whose files are copies of "old"
damage() {
    rm "$mnt/$1/removed"
    write "$1/written"
}
must_undo() {
    local said
    gabion snapshot diff "/$1@second" | contains "/$1/written" || fail "no diff with full disks for $1"
    said=$(gabion snapshot rollback "/$1@second")
    cmp "$mnt/old" "$mnt/$1/removed"
    cmp "$mnt/old" "$mnt/$1/written"
    gabion snapshot delete "${said##* }"
}

write old
mkdir "$mnt"/{blocks,metadata}
tee "$mnt"/{blocks,metadata}/{removed,written} <"$mnt/old" >/dev/null
gabion snapshot create / first
gabion snapshot create / second
damage blocks
damage metadata
leave 150 disk6
await_status "code == 0 and 'less than 20 % free space for file data' in warnings"
leave 94 disk6
await_status "code == 1 and 'node 6 is full' in warnings and s['writes']['data'] == 'ok'"
write one
await_status "s['repair']['waiting_for'] == 'free space' and s['repair']['left_s'] == 0"
leave 94 disk5
await_status "s['writes']['data'] == 'ok' and s['narrow']['writes']"
write narrow
gabion tier /narrow | contains ec:2+2 || fail "the code is not narrow: $(gabion tier /narrow)"
rm "$mnt/narrow"
gabion config set strict_policy yes >/dev/null
remount
await_status "code == 2 and s['writes'] == {'data': 'fail', 'metadata': 'ok', 'full_nodes': 2}"
[[ $(gabion status) == "at risk: writes fail for lack of space, 2 nodes full"* ]] || fail "$(gabion status)"
[[ $(gabion status) == *"stored: remove what other programs keep"*"), delete snapshots ("* ]] || fail "wrong advice: $(gabion status)"
python3 "$helpers/metrics.py" $((port + 10005)) | grep 'gabion_space_full 1' || fail "no metric for blocks"
! write two || fail "a write succeeds"
expect_error "the cluster is full" gabion snapshot create / third
must_undo blocks
gabion snapshot delete /@first
rm "$work"/disk?/ballast "$mnt/two"

leave 70 ssd
await_status "code == 0 and 'less than 10 % free space for metadata' in warnings"
# Shards shorten their logs at any moment. All that they could free must fit into their reserve of 48 MiB.
leave 16 ssd
[ "$(du -sm --exclude={ballast,"raft.db-*"} "$work/ssd" | cut -f1)" -lt 32 ] || fail "the logs are too large for this test"
await_status "code == 2 and (s['writes']['data'], s['writes']['metadata']) == ('ok', 'fail')"
python3 "$helpers/metrics.py" $((port + 10001)) | grep 'gabion_metadata_space_full 1' || fail "no metric for metadata"
# A node measures its disk a few times a second.
is_refused() {
    ! mktemp -p "$mnt"
}
wait_until 60 is_refused || fail "files can be created"
expect_error "the disks for metadata are full" gabion snapshot create / third
expect_error "cannot restore" gabion snapshot restore /metadata@second /copy
must_undo metadata
gabion snapshot delete /@second
[ "$(gabion snapshot list)" = "no snapshots" ] || fail "$(gabion snapshot list)"
rm "$work/ssd/ballast"
await_status "code == 0 and 'metadata' not in warnings"
