#!/bin/bash
# The journal has written bytes once, and no parity. An idle mount returns its memory.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1
unset MALLOC_PERTURB_ # meson sets it, and glibc then fills what it frees

# journal_mib PREFIX: the size of its files with that prefix
journal_mib() {
    find "$XDG_STATE_HOME" -type f -name "$1*" -printf '%s\n' | awk '{ sum += $1 } END { print int(sum / 2 ^ 20) }'
}

# check_journal WHAT: about 11 MiB have been written. A file of the journal has 4 MiB.
check_journal() {
    local records bytes
    records=$(journal_mib log) bytes=$(journal_mib data)
    echo "$1: $records MiB of records, $bytes MiB of stripes"
    [ "$records" -le 4 ] && [ "$bytes" -le 12 ] || fail "$1: the journal has more than the data"
}

mount_mib() {
    awk '/^RssAnon/ { print int($2 / 1024) }' "/proc/$(mount_pid)/status"
}

has_at_most() {
    [ "$(mount_mib)" -le "$1" ]
}

MOUNT_OPTIONS=writeback_time=60s
up_and_mount
head -c 11M /dev/urandom >"$work/data"

dd if="$work/data" of="$mnt/stream" bs=1M status=none
check_journal "a stream"
remount

mkdir "$mnt/documents"
python3 -c 'import sys
data = open(sys.argv[1], "rb")
for i in range(110):
    open(f"{sys.argv[2]}/{i:03}", "xb", buffering=0).write(data.read(100_001))' "$work/data" "$mnt/documents"
check_journal documents

echo "the mount's processes are killed"
kill_mount_processes "$mnt"
cluster mount "$mnt" >/dev/null
cat "$mnt"/documents/* | cmp - <(head -c $((110 * 100001)) "$work/data")

echo "a long stream leaves nothing for a sync to write"
head -c 256M /dev/zero | dd of="$mnt/long" bs=1M iflag=fullblock status=none
[ "$(journal_mib data)" -lt 32 ] || fail "the journal keeps $(journal_mib data) MiB"
rm "$mnt/long"

for _ in $(seq 9); do cat "$work/data"; done >"$mnt/large"
remount
before=$(mount_mib)
cat "$mnt/large" >/dev/null
echo "reading takes the mount from $before to $(mount_mib) MiB"
! has_at_most $((before + 64)) || fail "the file is not cached"
wait_until 120 has_at_most $((before + 32)) || fail "an idle mount keeps $(mount_mib) MiB"
