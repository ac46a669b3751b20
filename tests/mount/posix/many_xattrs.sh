#!/bin/bash
# A file with the greatest number of xattrs survives a snapshot, streams and a rollback.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1

# set_xattrs FIRST END SIZE
set_xattrs() {
    python3 -c 'import os, sys
first, end, size = map(int, sys.argv[2:])
for i in range(first, end): os.setxattr(sys.argv[1], f"user.{i:04}", b"%0*d" % (size, i))' "$mnt/data/file" "$@"
}

xattrs_in() {
    (cd "$mnt/$1" && getfattr -d file)
}

# transfer SNAPSHOT [OPTION...]
transfer() {
    gabion snapshot create /data "$1" >/dev/null
    gabion send "/data@$1" "${@:2}" | gabion receive /copy >/dev/null
    [ "$(xattrs_in copy)" = "$(xattrs_in data)" ] || fail "the copy of $1 differs"
}

up_and_mount
gabion volume create /data >/dev/null
touch "$mnt/data/file"
set_xattrs 0 768 4
set_xattrs 768 1024 513
expect_error "quota exceeded" setfattr -n user.more "$mnt/data/file"
expect_error "quota exceeded" setfacl -m u:5:r "$mnt/data/file"
before=$(xattrs_in data)
[ "$(grep -c ^user <<<"$before")" = 1024 ] || fail "some xattrs are not listed"
transfer one

echo "an earlier name takes the place of a large value"
set_xattrs 1023 1024 4
set_xattrs 0 1 513
transfer two --since one
gabion snapshot rollback /data@one >/dev/null
[ "$(xattrs_in data)" = "$before" ] || fail "the rollback differs"
check_metadata
