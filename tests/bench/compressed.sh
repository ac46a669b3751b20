#!/bin/bash
# What compression saves and costs. Prints the disk space that a source tree takes under
# `default,zstd` once its small files are packed. Then it prints the processor seconds of
# nodes and mount for a GiB written and synced, for one read, and for 10,000 random reads of
# 4 KiB, without and with compression.
#
#   compressed.sh BUILD-FOLDER [TREE [MIB [ROUNDS]]]
#
# TREE is /usr/include by default. MIB is the size of the streamed file, 1024 by default.
# MIB=0 measures only the tree, and skip_tree=1 in the environment only the file.
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$@"

tree=${2:-/usr/include}
mib=${3:-1024}

# disk_used FOLDER: bytes on all nodes
disk_used() {
    du -scB1 "$work"/cluster/node*/data/"$1" | tail -n 1 | cut -f1
}

is_packed() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" 'extent WHERE session = 0 AND length > 1024')" = 0 ]
}

# Whether the space in use has stopped falling.
is_settled() {
    local before
    before=$(disk_used .)
    sleep 15
    [ "$(disk_used .)" -ge "$before" ]
}

measure_tree() {
    local size blocks meta
    size=$(find "$tree" -type f -printf '%s\n' | awk '{ sum += $1 } END { print sum }')
    blocks=$(disk_used blocks) meta=$(disk_used meta)
    cp -r "$tree" "$mnt/zstd/tree"
    remount
    wait_until 600 is_packed || fail "the small files are not packed"
    wait_until 600 is_settled
    awk -v n="$(find "$tree" -type f | wc -l)" -v size="$size" -v blocks=$(($(disk_used blocks) - blocks)) \
        -v meta=$(($(disk_used meta) - meta)) 'BEGIN {
        printf "%d files, %.1f MB: blocks %.2f, metadata and logs %.2f, together %.2f times that\n",
            n, size / 1e6, blocks / size, meta / size, (blocks + meta) / size }'
    diff -r --no-dereference "$tree" "$mnt/zstd/tree" || fail "the tree has changed"
}

read_at_random() {
    python3 - "$1" <<'END'
import mmap, os, random, sys
fd = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECT)
page, n_pages = mmap.mmap(-1, 4096), os.fstat(fd).st_size // 4096
for _ in range(10000):
    os.preadv(fd, [page], 4096 * random.randrange(n_pages))
END
}

# measure_stream DIRECTORY SOURCE
measure_stream() {
    local file=$mnt/$1/file write read random
    write=$(cost dd if="$2" of="$file" bs=1M conv=fsync)
    remount
    read=$(cost dd if="$file" of=/dev/null bs=1M)
    remount
    random=$(mib=1024 cost read_at_random "$file")
    note "$1" "$write" "$read" "$random"
    rm "$file"
}

up_and_mount --set rewrite_after=5 --set-node metrics=no
wait_healthy "at first"
mkdir "$mnt"/{plain,zstd}
"$build/ctl/gabion" policy "$mnt/zstd" default,zstd
[ "$mib" = 0 ] || tar -cf "$work/tar" -C "$tree" .
[ -n "${skip_tree:-}" ] || measure_tree
[ "$mib" != 0 ] || exit 0

head -c "${mib}M" <(while cat "$work/tar"; do :; done) >"$work/text"
head -c "${mib}M" /dev/urandom >"$work/noise"
for data in text noise; do
    echo "$data: write s/GiB, read s/GiB, s for 10,000 random reads"
    rm -f "$work/figures"
    for ((round = 0; round < ${4:-3}; round++)); do
        measure_stream plain "$work/$data"
        measure_stream zstd "$work/$data"
    done
    compare write read random
done
