#!/bin/bash
# fallocate fails if the holes of its range would not fit, and only then. Other writers
# cannot take what it has granted.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1

# fill ID: the node has room only for metadata
fill() {
    local data=$work/cluster/node$1/data
    fallocate -l $(($(df --output=avail -B1 "$data" | tail -1) - (60 << 20))) "$data/ballast"
}

is_refused() {
    ! fallocate "$@" 2>/dev/null
}

# reports_no_space ARGUMENT...: the command fails, and names the file that keeps its policy
reports_no_space() {
    local said
    ! said=$(gabion "$@" 2>&1) || fail "gabion $* has succeeded"
    [[ $said == *": no space for "*" policy"* ]] || fail "gabion $*: $said"
}

# has_available MIB: at least
has_available() {
    [ "$(df --output=avail -B1M "$mnt" | tail -1)" -ge "$1" ]
}

# stored: the bytes of file data in objects
stored() {
    gabion df --json | jq .accounts.data
}

echo "nodes on one filesystem become full together"
up_and_mount
expect_error "No space left" fallocate -l $(($(df --output=avail -B1 "$mnt" | tail -1) * 7 / 5)) "$mnt/file"
cluster down --wipe

cluster init --set-node reserve=64M
for id in $(node_ids); do
    mount -t tmpfs -o size=128m gabion-test "$work/cluster/node$id/data"
done
up_and_mount
touch "$mnt"/{file,single,log}
for mode in "" --keep-size --zero-range; do
    expect_error "No space left" fallocate $mode -l 70M "$mnt/file"
done
[ ! -s "$mnt/file" ] || fail "a refused call has changed the size"
fallocate --punch-hole -l 1G "$mnt/file"

echo "the policy of the file counts"
setfattr -n gabion.policy -v copies:1 "$mnt/single"
fallocate -l 70M "$mnt/single"
expect_error "No space left" fallocate -l 30M "$mnt/file"
expect_error "no space for this policy" gabion policy "$mnt/single" copies:3
[[ $(gabion policy "$mnt/single") == *copies:1* ]] || fail "a refused policy is set"
reports_no_space policy /single copies:3
truncate -s 0 "$mnt/single"
fallocate -l 10M "$mnt/single"
gabion policy "$mnt/single" copies:3
truncate -s 0 "$mnt/single"
wait_until 90 has_available 40 || fail "a truncation frees nothing: $(gabion df)"

echo "a new default or a rollback enlarges a reservation only if it fits"
mkdir "$mnt/dir"
truncate -s 60M "$mnt/dir/image"
setfattr -n gabion.policy -v copies:3 "$mnt/dir/image"
gabion snapshot create /dir strong >/dev/null
setfattr -n gabion.policy -v copies:1 "$mnt/dir/image"
fallocate -l 60M "$mnt/dir/image"
sync "$mnt"
reports_no_space snapshot rollback /dir@strong
has_available 10 || fail "the rollback has taken the space: $(gabion df)"
fallocate --punch-hole -o 5M -l 55M "$mnt/dir/image"
sync "$mnt"
gabion snapshot rollback /dir@strong >/dev/null
[[ $(gabion policy "$mnt/dir/image") == *copies:3* ]] || fail "the rollback has not set the policy"
rm "$mnt/dir/image"
gabion config set policy ec:2+1 >/dev/null
wait_until 90 fallocate -l 60M "$mnt/file" || fail "60 MiB do not fit with half as much parity"
sync "$mnt"
expect_error "no space for this policy" gabion config set policy copies:3
truncate -s 5M "$mnt/file"
sync "$mnt"
wait_until 90 gabion config set policy copies:3 >/dev/null || fail "5 MiB do not fit three times"
truncate -s 0 "$mnt/file"
wait_until 90 has_available 40 || fail "the space does not return: $(gabion df)"

echo "another mount fills the cluster, but not the granted ranges"
mkdir "$work/m2"
cluster mount "$work/m2" >/dev/null
head -c 10M /dev/urandom >"$work/data"
touch "$mnt/granted"
gabion policy "$mnt/granted" copies:3 --cold ec:2+1 --after 30d
fallocate -l 10M "$mnt/granted"
fallocate -l 8K "$mnt/small"
fallocate -l 256K "$mnt/wal"
mkdir "$mnt/kept"
gabion trash set /kept --keep 1d >/dev/null
fallocate -l 10M "$mnt/kept/restored"
rm "$mnt/kept/restored"
fallocate --keep-size -l 10M "$mnt/log"
! dd if=/dev/urandom of="$work/m2/filler" bs=1M count=70 conv=fsync status=none 2>/dev/null || fail "70 MiB fit"
await_status "s['writes']['data'] == 'fail'"
[[ $(gabion status) == *"truncate preallocated files"* ]] || fail "wrong advice: $(gabion status)"

echo "then they cost no more than was set aside: nothing goes inline or to a hot tier"
before=$(stored)
for name in small wal; do
    dd if="$work/data" of="$mnt/$name" bs=8K count=$(($(stat -c %s "$mnt/$name") / 8192)) \
        oflag=sync conv=notrunc status=none
done
[ $(($(stored) - before)) -ge $((260 << 10)) ] || fail "synced writes are inline: $(gabion df)"
gabion trash restore /kept/restored >/dev/null
dd if="$work/data" of="$mnt/kept/restored" bs=1M conv=notrunc,fsync status=none
dd if="$work/data" of="$work/m2/granted" bs=64K conv=notrunc,fsync status=none
dd if="$work/data" of="$mnt/log" bs=1M oflag=append,sync conv=notrunc status=none
cmp "$work/data" "$mnt/granted"
gabion tier /granted --json | jq -e '.hot_bytes == 0' >/dev/null || fail "$(gabion tier /granted)"
cmp -n 256K "$work/data" "$work/m2/wal"
cmp -n 8K "$work/data" "$work/m2/small"
cmp "$work/data" "$work/m2/log"
check_metadata
gabion trash set /kept --off >/dev/null
rm -r "$work"/m2/{filler,granted,log,small,wal,kept}
gabion trash empty / >/dev/null
cluster umount "$work/m2"
wait_until 120 has_available 35 || fail "the space does not return: $(gabion df)"

echo "one full node stops neither writes nor fallocate"
fill 1
expect_error "No space left" fallocate -l 70M "$mnt/file"
fallocate -l 20M "$mnt/file"
dd if=/dev/urandom of="$mnt/file" bs=1M count=2 conv=fsync,notrunc status=none

echo "only holes that are not reserved need room"
gabion snapshot create / first >/dev/null
fill 2
wait_until 90 is_refused -o 20M -l 10M "$mnt/file" || fail "a range fits into a full cluster"
fallocate -l 20M "$mnt/file"
said=$(gabion status) || true
[[ $said == *"cannot be stored"* && $said != *"delete files"* ]] || fail "a snapshot keeps the files: $said"
rm "$work"/cluster/node*/data/ballast
wait_until 90 fallocate -o 20M -l 10M "$mnt/file" || fail "free space is not noticed"
