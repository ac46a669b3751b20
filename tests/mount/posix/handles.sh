#!/bin/bash
# open_by_handle_at(2) finds what the kernel has forgotten.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread

handles() {
    python3 "$helpers/handles.py" "$@"
}

# opens MOUNTPOINT HANDLE WANTED WHAT
opens() {
    local got
    got=$(handles open "$1" "$2")
    [ "$got" = "$3" ] || fail "$4: $got, not $3"
}

up_and_mount
mkdir -p "$mnt"/{a/b/c,top,outside,empty}
echo bytes | tee "$mnt/a/file" >"$mnt/removed"
declare -A of
for name in a/file a/b/c top outside empty removed; do
    of[$name]=$(handles of "$mnt/$name")
done
mv "$mnt/a" "$mnt/top/moved"
rm -r "$mnt/removed" "$mnt/empty"
opens "$mnt" "${of[removed]}" ESTALE "a file that has just been removed"

remount
opens "$mnt" "${of[a/file]}" bytes "a file"
opens "$mnt" "${of[a/b/c]}" "$mnt/top/moved/b/c" "a directory"
opens "$mnt" "${of[removed]}" ESTALE "a removed file"
opens "$mnt" "${of[empty]}" ESTALE "a removed directory"
for number in 0xffffffff 0x7f00000000000005 0x00ff000000000005 0xffffffffffffffff; do
    opens "$mnt" "$(handles forge "${of[top]}" $number)" ESTALE "inode $number"
done

# The way up ends at the directory that is mounted.
sub=$work/sub
mkdir "$sub"
"$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/top" "$sub" -o "$own_client,log_file=$work/sub.log"
opens "$sub" "${of[a/b/c]}" "$sub/moved/b/c" "a directory below the mounted one"
opens "$sub" "${of[outside]}" ESTALE "a directory beside the mounted one"
opens "$sub" "${of[top]}" ESTALE "another mount's handle of the mounted directory"
opens "$sub" "$(handles of "$sub")" "$sub" "the mounted directory"

# The first mount owns this file through the lease of its directory.
mkdir "$mnt/top/leased"
exec {fd}>"$mnt/top/leased/file"
sync "$mnt/top/leased/file"
flock "$fd"
[ "$(handles lock "$sub" "$(handles of "$mnt/top/leased/file")")" = EAGAIN ] || fail "two mounts hold one lock"
exec {fd}>&-
fusermount3 -u "$sub"

# snapshot_handles_work WHEN
snapshot_handles_work() {
    local name
    opens "$mnt" "${of[old]}" bytes "$1: a file in a snapshot"
    for name in "${old_directories[@]}"; do
        opens "$mnt" "${of[$name]}" "$mnt/$name" "$1: $name"
    done
    ! find "$mnt" -maxdepth 2 | contains snapshots || fail "$1: a listing shows the snapshots"
}

gabion snapshot create / first >/dev/null
rm -r "$mnt/top/moved"
old_directories=(.snapshots/first/top/moved/b/c top/.snapshots/first/moved/b/c outside/.snapshots{,/first})
for MOUNT_OPTIONS in "" stable_device; do
    remount
    for name in "${old_directories[@]}"; do
        of[$name]=$(handles of "$mnt/$name")
    done
    of[old]=$(handles of "$mnt/.snapshots/first/top/moved/file")
    LIBMOUNT_FORCE_MOUNT2=always mount -i -o remount "$mnt" # the kernel drops its unused inodes
    snapshot_handles_work "once forgotten"
done
remount
snapshot_handles_work "on a new mount"
gabion snapshot delete /@first >/dev/null
remount
opens "$mnt" "${of[old]}" ESTALE "a file in a deleted snapshot"
opens "$mnt" "${of[${old_directories[0]}]}" ESTALE "a directory in a deleted snapshot"
cluster umount "$mnt"
