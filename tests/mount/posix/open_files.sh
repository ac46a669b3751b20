#!/bin/bash
# Files from O_TMPFILE and running programs, with two mounts; see open_files.py.
if ! printf '6.1\n%s\n' "$(uname -r)" | sort -CV; then
    echo "skipped: this needs Linux 6.1"
    exit 77
fi
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2
mounts_need dir_placement=spread
other=$work/other

has_no_orphans() {
    status_shows "sum(shard['inodes'] for shard in s['shards']) == $(find "$other" | wc -l)"
}

mount_first() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" \
        -o "$own_client,pid_file=$work/pid,log_file=$work/cluster/mount.log"
}

check() {
    python3 "$here/open_files.py" "$mnt" "$other" "$work/pid" "$build/fusefs/gabion-fusefs" "$@"
}

start_cluster
cluster mount "$other" >/dev/null
mkdir "$other"/{limited,d{0..7}}
gabion quota set /limited --bytes 1M --files 4 >/dev/null
gabion trash set / --keep 1d >/dev/null
mount_first
check inheritance links quotas programs handover crash
mount_first # it closes the dead mount's session
wait_until 120 has_no_orphans || fail "files are left behind, or in the trash: $(gabion status)"
await_du "$other" /
check_metadata
umount -i "$mnt"
