#!/bin/bash
# A cluster that a release has stored opens with this build, and reaches the newest feature level.
# Its files and its snapshot are unchanged, also while two nodes are down, and it accepts changes.
#
#   stored_release.sh BUILD-FOLDER [RELEASE]          by default the newest one
#   stored_release.sh BUILD-FOLDER RELEASE --record   write tests/releases/RELEASE.tar.xz with that release
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
# shellcheck source=tests/releases/releases.bash
. "$top/tests/releases/releases.bash"
release=${2:-$newest_release}
level=$(level_of "$release")
[ -n "$level" ] || fail "tests/releases/list has no release $release"
archive=$top/tests/releases/$release.tar.xz
N_SHARDS=2
without_tls # the stored clusters have none, so that no certificate in an archive can expire

# The stored cluster map has these ports, which no other test chooses.
port=12704
wait_until 500 reserve_ports || fail "the ports after $port are in use"

# make_file PATH SIZE: of numbered lines, which the archive compresses well
make_file() {
    seq -f "${1#"$mnt"} %0500.0f" $(($2 / 500 + 1)) >"$work/text"
    head -c "$2" "$work/text" >"$1"
}

write_files() {
    local dir size
    mkdir "$mnt/kept" "$mnt"/kept/{coded,copies,encrypted,compressed}
    "$build/ctl/gabion" policy "$mnt/kept/copies" copies:3
    "$build/ctl/gabion" policy "$mnt/kept/encrypted" default,encrypted
    [ "$level" -lt 2 ] || wait_until 60 "$build/ctl/gabion" policy "$mnt/kept/compressed" default,zstd
    for dir in "$mnt"/kept/*; do
        for size in 100 20000; do
            make_file "$dir/$size" $size
        done
    done
    make_file "$mnt/kept/coded/large" 1100000
    sync "$mnt"/kept/*/*
    cp "$mnt"/kept/coded/{large,clone}
    echo overwritten | dd of="$mnt/kept/coded/large" bs=1 seek=500000 conv=notrunc status=none
    dd if="$mnt/kept/coded/20000" of="$mnt/kept/coded/sparse" bs=1M seek=3 status=none
    ln "$mnt"/kept/coded/100 "$mnt"/kept/copies/linked
    ln -s coded/100 "$mnt/kept/symlink"
    setfattr -n user.release -v "$release" "$mnt/kept/coded/100"
    sync "$mnt"/kept/*/*
}

# The nodes are killed, so their logs have entries to replay.
record() {
    local node
    (umask 077 && echo "1 $(openssl rand -hex 32)" >"$work/data.key")
    cluster up --set-node "keys=$work/data.key" >/dev/null
    [ "$level" -eq 0 ] || wait_until 120 shards_have_level "$level" || fail "the feature level does not rise"
    with "$build" mount "$mnt"
    write_files
    touch "$work/snapshot"
    if [ "$level" -ge 3 ]; then
        gabion snapshot create /kept old
        fingerprint "$mnt/kept/.snapshots/old" >"$work/snapshot"
        rm "$mnt/kept/copies/20000"
    fi
    with "$build" umount "$mnt"
    with "$build" mount "$mnt"
    fingerprint "$mnt/kept" >"$work/kept"
    with "$build" umount "$mnt"
    for node in $(node_ids); do
        cluster kill "$node"
    done
    sed -i "s,$work,WORK," "$work"/cluster/node*/storaged.conf
    (cd "$work" && tar -cS kept snapshot data.key cluster/cluster.conf cluster/node*/{storaged.conf,data}) | xz >"$archive"
}

# check_files WHEN
check_files() {
    fingerprint "$mnt/kept" | diff "$work/kept" - || fail "$1: the files have changed"
    [ "$level" -lt 3 ] || fingerprint "$mnt/kept/.snapshots/old" | diff "$work/snapshot" - ||
        fail "$1: the snapshot has changed"
}

if [ "${3:-}" = --record ]; then
    # shellcheck source=tests/mount/previous.bash
    . "$helpers/previous.bash" "$release"
    [ "$old" != "$build" ] || fail "recording needs a build of $release"
    build=$old
    record
    exit
fi

tar -xf "$archive" -C "$work"
sed -i "s,WORK,$work," "$work"/cluster/node*/storaged.conf
cluster up >/dev/null
wait_until 120 shards_have_level "$newest_level" || fail "the shards are not migrated"
wait_healthy "after the upgrade"
cluster mount "$mnt" >/dev/null
check_files "after the upgrade"
for dir in "$mnt"/kept/*/; do
    echo changed >>"$dir/100"
    make_file "$dir/new" 30000
done
fingerprint "$mnt/kept" >"$work/kept"
cluster umount "$mnt" >/dev/null
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
cluster stop 1
cluster stop 2
cluster mount "$mnt" >/dev/null
check_files "without two nodes"
