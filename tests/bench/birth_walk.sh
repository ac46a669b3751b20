#!/bin/bash
# What the mount option btime costs a tree walk that asks for birth times.
#
#   birth_walk.sh BUILD-FOLDER [FILES]
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
N_NODES=1 N_SHARDS=1
n_files=${2:-20000}

up_and_mount
for dir in $(seq $((n_files / 200))); do
    mkdir "$mnt/$dir"
    touch "$mnt/$dir/"{1..200}
done
for MOUNT_OPTIONS in "" btime "" btime "" btime; do
    remount
    start_ns=$(date +%s%N)
    ls -tR --time=birth "$mnt" >/dev/null
    echo "${MOUNT_OPTIONS:-default}: $((n_files * 1000000000 / ($(date +%s%N) - start_ns))) files/s"
done
