#!/bin/bash
# What Gabion must do differently for older kernels. CI also runs this on Debian 12's.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1
client=$build/fusefs/gabion-fusefs
other=$work/other

# mount_other OPTIONS: its messages are in $work/said
mount_other() {
    "$client" "127.0.0.1:$((port + 1)):/" "$other" -o "$own_client,pid_file=$work/pid,$1" 2>"$work/said" || fail "$(cat "$work/said")"
    loads=("$(cat "$work/pid")")
}

unmount_other() {
    umount -i "$other"
    wait_until 60 has_ended "${loads[0]}" || fail "the client does not end"
    loads=()
}

# warns_before VERSION TEXT: that mount has warned if, and only if, the kernel is older
warns_before() {
    if has_linux "$1"; then
        ! grep "$2" "$work/said" || fail "a warning on Linux $(uname -r)"
    else
        grep -q "$2.*needs Linux $1" "$work/said" || fail "no warning that $2: $(cat "$work/said")"
    fi
}

cluster up >/dev/null
cluster mount "$mnt" >/dev/null
mkdir "$other" "$mnt/cases"

echo "options that the kernel cannot honour"
mount_other btime,allow_idmap,syncfs,inotify
warns_before 6.6 "btime has no effect"
warns_before 6.12 "allow_idmap has no effect"
warns_before 6.18 "syncfs will report no errors"
birth=$(stat -c %W "$other/cases")
if has_linux 6.6; then [ "$birth" -gt 0 ]; else [ "$birth" -eq 0 ]; fi || fail "the birth time is $birth"

echo "events leave the mounts of containers alone"
python3 "$helpers/inotify.py" "$mnt" "$other" "$work/pid" "$client" unseen_container early_container
unmount_other

echo "syncfs also warns on a stable device"
mount_other syncfs,stable_device
warns_before 6.18 "syncfs will report no errors"
unmount_other

echo "overlayfs reads the files that it has copied up"
mkdir "$work"/{image,container} "$mnt"/{upper,scratch}
echo old >"$work/image/config"
mount -t overlay -o "lowerdir=$work/image,upperdir=$mnt/upper,workdir=$mnt/scratch" overlay "$work/container"
echo new >>"$work/container/config"
[ "$(xargs <"$work/container/config")" = "old new" ] || fail "the changed file is not readable"
if has_linux 7.2 || { has_linux 6.12.101 && ! has_linux 6.13; }; then
    python3 -c 'import os, sys; os.open(sys.argv[1], os.O_TMPFILE | os.O_WRONLY)' "$work/container" ||
        fail "the overlay has no O_TMPFILE"
fi
umount "$work/container"
python3 -c 'import os, sys; os.open(sys.argv[1], os.O_TMPFILE | os.O_WRONLY, 0)' "$mnt/scratch/work" ||
    fail "a program's O_TMPFILE is taken for that of overlayfs"
