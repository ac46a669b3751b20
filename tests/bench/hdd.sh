#!/bin/bash
# An emulated hard disk: ext4 on a loop device over hdd.c, which keeps the data in memory.
# Needs root, a C compiler and libfuse3-dev. DIR.hdd holds its state.
#
#   hdd.sh up DIR [SIZE]         make one (default 16G, sparse) and mount it on DIR
#   hdd.sh set DIR KEY=VALUE...  change it while it is in use:
#       seek=8 flush=10          milliseconds
#       rate=200                 MB/s
#       slow=1                   all times are multiplied by this; 0 for quick preparation
#       hang=SECONDS             no replies and no errors for that long; 0 ends it
#       bad=OFFSET               the 4 KiB sector with this byte is unreadable until it is written
#       good=OFFSET              it is readable again
#       cut=PERCENT              a power cut, which this share of the unflushed sectors survives
#       power=1                  ends the power cut, during which all requests fail
#       readahead=128            the kernel's, in KiB, for files that are opened later
#   hdd.sh stats DIR             counts of requests, seeks, bytes and sectors lost in cuts; busy_ms is as for slow=1
#   hdd.sh remount DIR           empty the kernel's caches of this disk; no file may be open
#   hdd.sh down DIR
#
# $HDD_PROGRAM says where to keep the compiled program, so that several disks can share it.
set -eu
usage() { sed -n '2,/^set /s/^# \{0,1\}//p' "$0" >&2; exit 2; }
[ $# -ge 2 ] || usage
dir=$(realpath -ms "$2") state=$(realpath -ms "$2").hdd
program=${HDD_PROGRAM:-$state/hdd}

change() {
    for setting; do
        case $setting in
        readahead=*) blockdev --setra $((${setting#*=} * 2)) "$state/loop" ;;
        *) echo "$setting" >> "$state/fuse/control" ;;
        esac
    done
}
attach() { mount -t ext4 -o no_prefetch_block_bitmaps "$state/loop" "$dir"; }

case $1 in
up)
    mkdir -p "$dir" "$state/fuse"
    read -ra flags < <(pkg-config --cflags --libs fuse3)
    [ -x "$program" ] || cc -O2 -D_GNU_SOURCE -o "$program" "$(dirname "$0")/hdd.c" "${flags[@]}"
    "$program" "$state/fuse" "$(numfmt --from=iec "${3:-16G}")"
    change slow=0
    loop=$(losetup --find --show --direct-io=on --sector-size 4096 "$state/fuse/disk")
    ln -s "$loop" "$state/loop"
    echo "readahead=$(($(blockdev --getra "$loop") / 2))" > "$state/before"
    mkfs.ext4 -q -E nodiscard,assume_storage_prezeroed=1 "$loop"
    attach
    change readahead=128 slow=1
    ;;
set) change "${@:3}" ;;
stats) cat "$state/fuse/control" ;;
remount) umount "$dir"; blockdev --flushbufs "$state/loop"; attach ;;
down)
    set +e
    change hang=0 slow=0 "$(cat "$state/before")"
    umount -l "$dir"; losetup -d "$(readlink "$state/loop")"; umount -l "$state/fuse"
    rm -rf --one-file-system "$state"
    ;;
*) usage ;;
esac
