#!/bin/bash
# Encrypted directories: nothing that was written there can be found on any node,
# be it large, small, appended, overwritten or cloned; it reads back without two
# nodes, after one was made anew, by other keys than the newest, and from dead
# disks. Without its key it does not, and everybody says why.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1
# The test looks inodes up in the shards by their stored numbers.
MOUNT_OPTIONS=legacy_inode_numbers${MOUNT_OPTIONS:+,$MOUNT_OPTIONS}
PATH=$build/storaged:$PATH

keys=$identities/data.key
new_key() {
    echo "$1 $(openssl rand -hex 32)"
}

policy() {
    "$build/ctl/gabion" policy "$@"
}

# known WORD SIZE: so many bytes that can be recognised
known() {
    yes "known bytes: $1" | head -c "$2" || true
}

# Data, metadata and logs of all nodes in which the word is written.
places_of() {
    grep -rlaF "known bytes: $1" "$work"/cluster/node*/data || true
}

expect_nowhere() {
    local found
    found=$(places_of "$1")
    [ -z "$found" ] || fail "$2: the nodes have what was written: $found"
}

sizes=(1 100 16384 16385 300000 5000000)

write_files() {
    local size
    for size in "${sizes[@]}"; do
        known "$1" "$size" >"$2/f$size"
    done
    sync "$2"
}

verify_files() {
    local size
    for size in "${sizes[@]}"; do
        known "$1" "$size" | cmp - "$2/f$size" || fail "$3: $2/f$size is not what was written"
    done
}

up_and_mount --set "rewrite_after=$(sized 2 5)"
mkdir "$mnt"/{plain,secret,later}

echo "what is plain is found"
write_files plain "$mnt/plain"
[ -n "$(places_of plain)" ] || fail "the search finds nothing"

echo "written, appended, overwritten, cloned"
policy "$mnt/secret" default,encrypted
[ "$(policy "$mnt/secret")" = ec:4+2,encrypted ] || fail "the policy is $(policy "$mnt/secret")"
mkdir "$mnt/secret/below"
write_files secret "$mnt/secret/below"
for _ in $(seq 20); do
    known secret 500 | dd of="$mnt/secret/log" oflag=append,sync conv=notrunc status=none
done
known secret 9000 >"$mnt/secret/holes"
sync "$mnt/secret/holes"
printf 0123456789 | dd of="$mnt/secret/holes" bs=1 seek=4000 conv=notrunc,fsync status=none
python3 - "$mnt/secret" <<'PY'
import os, sys
os.chdir(sys.argv[1])
for name in "holes", "below/f5000000":
    with open(name, "rb") as source, open(os.path.basename(name) + ".clone", "wb") as target:
        while os.copy_file_range(source.fileno(), target.fileno(), 3000 if name == "holes" else 1 << 20):
            pass
PY
sync "$mnt"
expect_nowhere secret "written"

verify() {
    remount
    verify_files secret "$mnt/secret/below" "$1"
    for _ in $(seq 20); do known secret 500; done | cmp - "$mnt/secret/log" || fail "$1: the log is wrong"
    { known secret 4000 && printf 0123456789 && known secret 9000 | tail -c +4011; } |
        cmp - "$mnt/secret/holes" || fail "$1: what was overwritten is wrong"
    cmp "$mnt/secret/holes" "$mnt/secret/holes.clone" || fail "$1: a clone of a small file is wrong"
    known secret 5000000 | cmp - "$mnt/secret/f5000000.clone" || fail "$1: a clone is wrong"
}
verify "mounted again"

echo "encrypted later, and not any more"
write_files later "$mnt/later"
policy "$mnt/later" ec:2+1,encrypted -R
# is_stored CODING FILE...: all of it is, and inline bytes are encrypted if that is
is_stored() {
    python3 - "$work/cluster" "$@" <<'PY'
import os, sys
import inventory
cluster, coding, files = sys.argv[1], sys.argv[2], sys.argv[3:]
inos = ",".join(str(os.stat(f).st_ino) for f in files)
found = set()
for path in inventory.newest_shards(cluster):
    for session, serial, k, m in inventory.rows(path, "SELECT session, serial, k, m FROM extent "
                                                f"LEFT JOIN object USING (session, serial) WHERE ino IN ({inos})"):
        secret = ",encrypted" if 1 <= (session or serial) >> 60 <= (6 if session else 7) else ""
        found.add(f"{k}+{m}{secret}" if session else f"inline{secret}")
sys.exit(found != set(coding.split()))
PY
}
wait_until 100 is_stored "inline,encrypted 2+1,encrypted" "$mnt"/later/f* || fail "the files are not encrypted"
remount
verify_files later "$mnt/later" "encrypted"
policy "$mnt/later" default -R --decrypt
wait_until 100 is_stored "inline 4+2" "$mnt"/later/f* || fail "the files are still encrypted"
remount
verify_files later "$mnt/later" "decrypted"
rm -r "$mnt/later"

echo "nothing enters as plaintext, and only a request decrypts"
mkdir -p "$mnt/plain/folder" "$mnt/secret/entered"
touch "$mnt"/plain/{file,folder/file} "$mnt/secret/entered/own"
python3 - "$mnt/plain" "$mnt/secret/entered" <<'PY'
import ctypes, errno, os, sys
plain, secret = (os.open(path, os.O_RDONLY) for path in sys.argv[1:])
libc = ctypes.CDLL(None, use_errno=True)
draft = os.open(sys.argv[1], os.O_TMPFILE | os.O_WRONLY)
def error(result):
    return ctypes.get_errno() if result != 0 else 0
EXCHANGE, FOLLOW = 2, 0x400
assert error(libc.renameat(plain, b"file", secret, b"own")) == errno.EXDEV
assert error(libc.renameat(plain, b"folder", secret, b"new")) == errno.EXDEV
assert error(libc.renameat2(secret, b"own", plain, b"file", EXCHANGE)) == errno.EXDEV
assert error(libc.linkat(plain, b"file", secret, b"new", 0)) == errno.EXDEV
assert error(libc.linkat(plain, b"/proc/self/fd/%d" % draft, secret, b"new", FOLLOW)) == errno.EXDEV
os.symlink("file", "link", dir_fd=plain)
assert error(libc.renameat(plain, b"link", secret, b"link")) == 0
assert error(libc.renameat(secret, b"own", plain, b"own")) == 0
assert error(libc.linkat(plain, b"own", secret, b"linked", 0)) == 0
assert error(libc.renameat(plain, b"own", secret, b"own")) == 0
PY
mv "$mnt"/plain/{file,folder} "$mnt/secret/entered"
setfattr -n gabion.policy -v default "$mnt/secret/entered/file"
setfattr -x gabion.policy "$mnt/secret/entered/own"
for name in file folder/file own; do
    [ "$(policy "$mnt/secret/entered/$name")" = ec:4+2,encrypted ] || fail "$name is not encrypted"
done
rm -r "$mnt/secret/entered"

echo "another key"
new_key 2 >>"$keys"
mkdir "$mnt/secret/new"
policy "$mnt/secret/new" default,encrypted
write_files secret "$mnt/secret/new"
is_stored "inline,encrypted 4+2,encrypted" "$mnt"/secret/new/f* || fail "the files are not encrypted"
expect_nowhere secret "by another key"
remount
verify_files secret "$mnt/secret/new" "by another key"

echo "more keys than an object id can name"
later_keys=(3 4 5 6 7 8 2047)
for number in "${later_keys[@]}"; do
    new_key "$number" >>"$keys"
    mkdir "$mnt/secret/$number"
    policy "$mnt/secret/$number" "default$([ "$number" != 8 ] || echo ,zstd),encrypted"
    known secret 100 >"$mnt/secret/$number/small"
    known secret 1200000 >"$mnt/secret/$number/large"
    sync "$mnt/secret/$number"/*
done
verify_later_keys() {
    for number in "${later_keys[@]}"; do
        known secret 100 | cmp - "$1/secret/$number/small"
        known secret 1200000 | cmp - "$1/secret/$number/large"
    done
}
policy "$mnt/secret/3" ec:2+2,encrypted -R
wait_until 100 is_stored 2+2,encrypted "$mnt/secret/3/large" || fail "nodes do not write with the last key"

echo "a node made anew, two killed"
wipe_node 2
wait_whole "wiped"
cluster kill 4
cluster kill 5
verify "two nodes killed"
verify_later_keys "$mnt"
cluster start 4
cluster start 5

echo "without the key"
cp "$keys" "$work/kept"
sed -i "1d;7d" "$keys"
remount
expect_error "Required key not available" cat "$mnt/secret/below/f300000"
grep -q "key 1 is not in $keys" "$work/cluster/mount.log" || fail "the mount does not say which key is missing"
expect_error "Required key not available" cat "$mnt/secret/7/small"
expect_error "Required key not available" cat "$mnt/secret/7/large"
known plain 300000 | cmp - "$mnt/plain/f300000"
{ new_key 1 && tail -n 1 "$work/kept"; } >"$keys"
is_told() { # not more often than every ten seconds
    expect_error "Required key not available" cat "$mnt/secret/below/f100"
    grep -q "key 1 in $keys is not the one" "$work/cluster/mount.log"
}
wait_until 60 is_told || fail "the mount does not say that the key is another one"
cp "$work/kept" "$keys"
verify "the key is back"
check_metadata
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

echo "from the disks of four nodes"
cluster down
expect_nowhere secret "at the end"
extract() {
    "$build/ctl/gabion" extract --to "$work/out" "$@" "$work"/cluster/node[1-4]/data >"$work/extract" 2>&1
}
! extract --only /secret/below || fail "encrypted files were copied without a key"
grep -q "is encrypted, and its key is missing" "$work/extract" || fail "it does not say why: $(cat "$work/extract")"
rm -r "$work/out"
extract --keys "$keys" || fail "$(tail "$work/extract")"
verify_files secret "$work/out/secret/below" "from the disks"
verify_files secret "$work/out/secret/new" "from the disks"
verify_later_keys "$work/out"
