#!/bin/bash
# What the mounts, commands and clusters of release 0.4.0 do with the flags of chattr, birth times
# and more than 256 xattrs.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
[ "$(id -u)" -eq 0 ] || exit 77
needs_old_transfer=1
# shellcheck source=tests/mount/previous.bash
. "$helpers/previous.bash" 0.4.0
[ "$old" != "$build" ] || exit 77
N_NODES=1 N_SHARDS=1

old_gabion2() {
    build=$old gabion2 "$@"
}

send() {
    gabion snapshot create /data "$1" >/dev/null
    gabion send "/data@$1" >"$work/$1"
    gabion send "/data@$1" --to "$work/$1.stored" >/dev/null
}

must_need_upgrade() {
    expect_error "upgrade Gabion" old_gabion2 receive "/$1" <"$work/$1"
    expect_error "upgrade Gabion" old_gabion2 receive --from "$work/$1.stored" "/$1"
}

up_and_mount
build=$old up_and_mount2 --nodes 1 --shards 1
mkdir "$mnt/data" "$work/old"
echo text >"$mnt/data/file"

echo "birth times alone leave a stream readable"
send plain
old_gabion2 receive /plain <"$work/plain" >/dev/null
must_be_equal "$mnt/data" "$mnt2/plain"
old_gabion2 receive --from "$work/plain.stored" --local "$work/local" >/dev/null
must_be_equal "$mnt/data" "$work/local"

echo "an old mount loses no buffered write, and then changes nothing"
with "$old" mount "$work/old"
python3 -c 'import subprocess, sys
with open(sys.argv[1], "r+b", buffering=0) as file:
    file.write(b"TE")
    subprocess.check_call(["chattr", "+i", sys.argv[2]])' "$work/old/data/file" "$mnt/data/file"
expect_error "Read-only" tee "$work/old/data/file" </dev/null
rm "$work/old/data/file" 2>/dev/null || true # it may defer the removal
[ "$(cat "$mnt/data/file")" = TExt ] || fail "the immutable file has changed"

echo "flags"
send flags
must_need_upgrade flags
gabion2 receive /flags <"$work/flags" 2>&1 | contains "flags of chattr are not copied" || fail "no warning"
must_be_equal "$mnt/data" "$mnt2/flags"

echo "many xattrs"
chattr -i "$mnt/data/file"
python3 -c 'import os, sys
for i in range(257): os.setxattr(sys.argv[1], f"user.{i}", b"")' "$mnt/data/file"
send many
must_need_upgrade many
expect_error "more than 256 xattrs" gabion2 receive /many <"$work/many"
[ ! -e "$mnt2/many/file" ] || fail "the refused stream has changed its target"
