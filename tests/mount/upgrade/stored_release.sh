#!/bin/bash
# A cluster of a release has lost its power under load, and its logs have unapplied entries of every op.
# It opens with this build on full disks, and has all that its manifest lists. So it does after power
# cuts during the upgrade, and from its backup. The release's streams and stored backups restore.
#
#   stored_release.sh BUILD-FOLDER [RELEASE]          by default the newest one
#   stored_release.sh BUILD-FOLDER RELEASE --power    with the power cuts, which the long form also has
#   stored_release.sh BUILD-FOLDER RELEASE --record   write tests/releases/RELEASE.tar.xz: see record.bash
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
# shellcheck source=tests/releases/releases.bash
. "$top/tests/releases/releases.bash"
# shellcheck source=tests/mount/upgrade/old_data.bash
. "$here/old_data.bash"
release=${2:-$newest_release}
level=$(level_of "$release")
[ -n "$level" ] || fail "tests/releases/list has no release $release"
archive=$top/tests/releases/$release.tar.xz
manifest=$work/manifest
PATH=$build/storaged:$build/transfer:$PATH # for what gabion hands over to them
N_SHARDS=2
without_tls # the stored clusters have none, so that no certificate in an archive can expire

# The stored cluster map has these ports, which no other test chooses. Runs that share a network
# namespace take turns.
port=12704
exec 200</proc/self/ns/net
flock 200

# make_file PATH SIZE: of numbered lines, which the archive compresses well
make_file() {
    seq -f "${1#"$mnt"} %0500.0f" $(($2 / 500 + 1)) >"$work/text"
    head -c "$2" "$work/text" >"$1"
}

ops_in_git() {
    git -C "$top" show "$(commit_of "$release"):proto/metadata.proto" | sed -n '/^message Op {/,/^}/p'
}

# All but those that were being written at the cut. Mounts of 0.2 did not show annotations as xattrs.
list_files() {
    local dir filter=
    [ "$level" -ge 3 ] || filter='s/# file: [^\n]*\ntrusted\.gabion\.s3=[^\n]*\n\n//g'
    for dir in "$mnt"/*; do
        [[ $dir == */load? ]] || { echo "${dir#"$mnt"}:" && fingerprint "$dir"; }
    done | sed -z "$filter"
}

if [ "${3:-}" = --record ]; then
    # shellcheck source=tests/mount/previous.bash
    needs_old_gateway=1 needs_old_transfer=1 . "$helpers/previous.bash" "$release"
    [ "$old" != "$build" ] || fail "recording needs a build of $release"
    build=$old PATH=$old/storaged:$old/transfer:$PATH
    # shellcheck source=tests/mount/upgrade/record.bash
    . "$here/record.bash"
    record
    exit
fi

unpack() {
    rm -rf "$work/cluster"
    tar -xf "$archive" -C "$work"
    sed -i "s,WORK,$work," "$work"/cluster/node*/storaged.conf
}

# A third of the reserve is left, so nodes refuse all that takes space. The replay needs room for the
# write-ahead logs that the cut has taken.
fill_disks() {
    local node file
    for node in "$work"/cluster/node*; do
        mount --mkdir -t tmpfs -o size=64m gabion-test "$node/disk"
        mv "$node/data" "$node/disk"
        ln -s disk/data "$node/data"
        for file in "$node"/data/meta/raft.db-{wal,redo}; do # the archive has holes in their preallocated parts
            [ ! -s "$file" ] || fallocate -l "$(stat -c %s "$file")" "$file"
        done
        fallocate -l $(($(df --output=avail -B1 "$node/disk" | tail -n 1) - (8 << 20))) "$node/disk/filler"
        echo "reserve = 24M" >>"$node/storaged.conf"
    done
}

start_and_migrate() {
    cluster up >/dev/null
    wait_until 120 cluster mount "$mnt" >/dev/null || fail "$1: the cluster does not serve"
    wait_until 120 shards_have_level "$newest_level" || fail "$1: the shards are not migrated"
}

# check_files WHEN
check_files() {
    local name
    list_files | diff "$manifest/files" - || fail "$1: the files have changed"
    [ "$level" -lt 3 ] || for name in old new; do
        fingerprint "$mnt/kept/.snapshots/$name" | diff "$manifest/$name.snapshot" - ||
            fail "$1: the snapshot $name has changed"
    done
}

# A line that was being written at the cut may follow the acknowledged ones.
check_last_lines() {
    local file n
    n=$(cat "$manifest/lines")
    for file in "$mnt"/load{1..4}/lines; do
        seq "$n" | cmp -s - "$file" || seq $((n + 1)) | cmp - "$file" || fail "$file lacks some of $n lines"
    done
}

check_objects() {
    local endpoint sum path
    endpoint=$(cluster s3 | sed -n 's/.*AWS_ENDPOINT_URL=//p')
    # shellcheck disable=SC1091
    . "$manifest/s3.keys"
    while read -r sum path; do
        curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
            --header x-amz-content-sha256:UNSIGNED-PAYLOAD "$endpoint/$path" | md5sum | contains "$sum" ||
            fail "the object $path has changed"
    done <"$manifest/s3"
    cluster stop s3
}

check_rules() {
    expect_error "Operation not permitted" rm "$mnt/buckets/locked/retained"
    gabion quota list | contains ' /a$\|^/a ' || fail "the quota is gone: $(gabion quota list)"
    gabion trash restore /d/large >/dev/null
    [ "$(head -c 8 "$mnt/d/large")" = /d/large ] || fail "the file in the trash has changed"
}

# check_copy DIR NAME: it equals that snapshot
check_copy() {
    fingerprint "$mnt/$1/.snapshots/$2" | diff "$manifest/$2.snapshot" - || fail "/$1@$2 differs from its original"
}

check_backups() {
    local name
    for name in old new; do
        gabion receive /streamed <"$work/backups/$name.stream" >/dev/null
        check_copy streamed $name
    done
    gabion receive /stored --from "$work/backups/stored" --key-file "$work/backups/key" >/dev/null
    check_copy stored new
}

change_files() {
    local dir
    for dir in "$mnt"/kept/*/; do
        echo changed >>"$dir/100"
        make_file "$dir/new" 30000
    done
    sync -f "$mnt"
}

is_intact() {
    gabion fsck >"$work/fsck" || fail "$1: fsck: $(cat "$work/fsck")"
}

# The nodes have lost their metadata, and the indexes of their blocks.
check_restore() {
    cluster down
    umount "$work"/cluster/node*/disk
    unpack
    rm -r "$work"/cluster/node*/data/{meta,blocks/index.db*}
    "$build/ctl/gabion" restore --config "$work/cluster/node1/storaged.conf" "$work/backups/metadata" >/dev/null
    start_and_migrate "after a restore"
    check_files "after a restore"
    is_intact "after a restore"
}

unpack
if git -C "$top" cat-file -e "$(commit_of "$release")^{commit}" 2>/dev/null; then
    ops_in_git | cmp - "$manifest/ops" || fail "the manifest does not have the ops of $release"
fi
python3 "$here/stored_logs.py" "$work/cluster" "$manifest/ops"

if [ "${3:-}" = --power ] || is_long_form; then
    if losetup --find >/dev/null 2>"$work/why"; then
        PYTHONPATH=$top/tests "$top/tests/faults/private_mounts.sh" \
            python3 "$here/stored_power.py" "$build" "$work" "$newest_level" "$seed"
    else
        echo "SKIP: power cuts need loop devices: $(cat "$work/why")"
    fi
fi
old_segments=("$work"/cluster/node4/data/blocks/segments/*.seg)
begin_next_segment 4
fill_disks
start_and_migrate "on full disks"
! dd if=/dev/urandom of="$mnt/load1/more" bs=1M count=1 conv=fsync 2>"$work/dd" || fail "the disks are not full"
grep -q "No space left" "$work/dd" || fail "not ENOSPC: $(cat "$work/dd")"
rm -f "$mnt/load1/more"
check_files "on full disks"
check_last_lines
# The replicas that have replayed their logs equal those whose rows the release has written.
gabion scrub --now >"$work/scrub" || fail "scrub: $(cat "$work/scrub")"
! is_logged "metadata replica (installed|replaced)|damaged database" || fail "a replica was replaced"

rm "$work"/cluster/node*/disk/filler
wait_healthy "after the upgrade"
check_usage /kept/encrypted # which has no holes and no hard links
[ "$level" -lt 2 ] || check_objects
[ "$level" -lt 3 ] || check_rules
[ "$level" -lt 3 ] || check_backups
change_files
list_files >"$manifest/files"
cluster umount "$mnt"
is_intact "after the upgrade"
wait_until 120 old_segments_are_gone || fail "not compacted: $(du "${old_segments[@]}")"
signal_nodes KILL 5 6
cluster mount "$mnt" >/dev/null
check_files "without two nodes"
check_restore
