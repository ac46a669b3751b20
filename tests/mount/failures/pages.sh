#!/bin/bash
# Small synced writes, which go inline and are folded into objects: none is lost when
# two mounts make them in one file, in turn or at once, and die at any moment.
#
#   pages.sh BUILD-FOLDER [ROUNDS]
#   SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
rounds=${2:-$(sized 2 50)}

n_synced() {
    stat -c %s "$work/journal$1"
}

has_synced() {
    check_loads "writer $1"
    [ "$(n_synced "$1")" -ge "$2" ]
}

# write WRITER PAGES: begin, and wait for so many
write() {
    cluster mount "$work/mnt$1" >/dev/null
    python3 "$helpers/pages.py" write "$work/mnt$1/file" "$1" "$work/journal$1" 2>"$work/load.$1" &
    loads+=($!)
    wait_until 120 has_synced "$1" $(($(n_synced "$1") + $2)) || fail "writer $1 does not get on"
}

kill_mounts() {
    local i
    crash_machine "$work"/mnt{0,1}
    wait "${loads[@]}" || true # their calls fail with ENOTCONN
    loads=()
    for i in 0 1; do
        cluster umount "$work/mnt$i"
    done
}

up_and_mount

is_packed() {
    [ "$(python3 "$helpers/inventory.py" count "$work/cluster" "extent WHERE length >= 65536")" -ge 1 ]
}

# The shard packs and joins the appends when the file is closed.
append_until_packed() {
    dd if=/dev/urandom of="$mnt/log" bs=4096 count=20 oflag=dsync,append conv=notrunc status=none
    is_packed
}
wait_until 60 append_until_packed || fail "small synced writes stay inline"

# Packing must not wait for the deferred changes of the file.
mkdir "$mnt/leased"
python3 - "$mnt/leased/file" <<'END' &
import os, sys
for i in range(10):
    with open(sys.argv[1], "wb", buffering=0) as file:
        for _ in range(2):
            file.write(bytes(32768))
            os.fsync(file.fileno())
        file.truncate(20000)
        file.write(b"more")
        os.rename(sys.argv[1], f"{sys.argv[1]}{i}")
END
loads+=($!)
timeout 60 tail -s 0.1 --pid=$! -f /dev/null || fail "a mount hangs over a file that was closed"
end_loads

truncate -s 8M "$mnt/file"
touch "$work"/journal{0,1}
for round in $(seq "$rounds"); do
    [ "$round" -ne $((rounds / 2 + 1)) ] || "$build/ctl/gabion" policy "$mnt/file" default,encrypted
    write $((round % 2)) "$(sized 300 $((RANDOM % 400)))" # a fold begins at 256 pages
    write $((1 - round % 2)) $((RANDOM % $(sized 30 400)))
    kill_mounts
    for i in 0 1; do
        python3 "$helpers/pages.py" check "$mnt/file" $i "$work/journal$i" || fail "round $round"
    done
done
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
echo "$(n_synced 0) + $(n_synced 1) pages, $rounds rounds, seed $seed"
