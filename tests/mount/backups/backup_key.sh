#!/bin/bash
# A key file opens its backups after an editor has added a byte order mark and a blank. The backup
# that release 0.5.0 has encrypted with such a file still opens, and gets increments.
#
# former_key.tar.xz has that backup, of a directory with one file. To record it again, run this
# test with the build folder of that release and RECORD=1.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=1

stored=$top/tests/releases/former_key.tar.xz
secret=0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
printf '%s\n' $secret >"$work/plain"
printf '\xef\xbb\xbf%s \r\n' $secret >"$work/edited"

# store LOCATION KEY [OPTION...]
store() {
    gabion send /home --to "$work/$1" --key-file "$work/$2" "${@:3}"
}

# opens LOCATION KEY: the newest backup has the present files
opens() {
    rm -rf "$work/copy"
    gabion receive --local "$work/copy" --from "$work/$1" --key-file "$work/$2"
    diff -r "$mnt/home" "$work/copy"
    gabion verify "$work/$1" --key-file "$work/$2" >"$work/verdicts"
}

up_and_mount
export GABION_CLUSTER=127.0.0.1:$((port + 1))
if [ -n "${RECORD:-}" ]; then
    mkdir "$mnt/home"
    echo first >"$mnt/home/file"
    store old edited
    tar -cJf "$stored" -C "$work" old
    exit
fi

echo "a backup of 0.5.0"
tar -xf "$stored" -C "$work"
gabion receive /home --from "$work/old" --key-file "$work/edited"
[ "$(cat "$mnt/home/file")" = first ] || fail "the old backup has other contents"
echo second >>"$mnt/home/file"
store old edited | contains incremental || fail "the old backup gets no increment"
opens old edited
expect_error "give the same --key-file" store old plain

echo "--full changes to the key of the plain file"
echo third >>"$mnt/home/file"
store old edited --full
opens old edited
! grep older-key "$work/verdicts" || fail "the edited file does not verify all backups"
opens old plain
grep -q older-key "$work/verdicts" || fail "the plain file verifies the old backups"

echo "a new location"
store new edited
opens new plain
echo fourth >>"$mnt/home/file"
store new plain | contains incremental || fail "the plain file adds no increment"
opens new edited

echo "a location with a control character"
store $'odd\e[31m' plain | contains 'odd.033.31m: ' || fail "the location is not escaped"
