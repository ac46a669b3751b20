#!/bin/bash
# st_ino and d_ino are below 2^53, distinct, and equal on all mounts. The option
# legacy_inode_numbers shows the stored numbers.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 16
mounts_need dir_placement=spread
other=$work/other

# numbers MOUNTPOINT: "NUMBER PATH" for each inode below it
numbers() {
    python3 - "$1" <<'PY'
import os, sys
os.chdir(sys.argv[1])
def walk(directory):
    for entry in sorted(os.scandir(directory), key=lambda entry: entry.name):
        fd = os.open(entry.path, os.O_RDONLY)
        assert entry.inode() == os.stat(entry.path).st_ino == os.fstat(fd).st_ino, entry.path
        os.close(fd)
        print(entry.inode(), entry.path)
        if entry.is_dir():
            walk(entry.path)
walk(".")
PY
}

largest() {
    cut -d' ' -f1 "$1" | sort -n | tail -1
}

up_and_mount
mkdir -p "$mnt"/{a..h}/sub
touch "$mnt"/{a..h}/{,sub/}{1..3}
numbers "$mnt" >"$work/first"
[ "$(largest "$work/first")" -lt $((1 << 53)) ] || fail "too large: $(largest "$work/first")"
[ "$(cut -d' ' -f1 "$work/first" | sort -u | wc -l)" -eq 64 ] || fail "numbers collide"
cluster mount "$other" >/dev/null
numbers "$other" | cmp - "$work/first" || fail "another mount shows other numbers"

cluster umount "$other"
cluster mount "$other" legacy_inode_numbers >/dev/null
numbers "$other" >"$work/legacy"
while read -r stored path; do
    echo "$((stored >> 53 << 41 | stored & (1 << 41) - 1)) $path"
done <"$work/legacy" | cmp - "$work/first" || fail "the legacy numbers are not the stored ones"
handle=$(python3 "$helpers/handles.py" of "$other/a/sub")
[ "$(python3 "$helpers/handles.py" open "$mnt" "$handle")" = "$mnt/a/sub" ] ||
    fail "a file handle depends on the numbering"
cluster umount "$other"
