# Sourced after lib.sh by what overwrites a file in a nearly full cluster.
#
# shellcheck shell=bash disable=SC2154

# Each writer has a mount and a directory of its own, with one image.
N_WRITERS=1

make_disk() {
    mount -t tmpfs -o "size=$1m" gabion-test "$2"
}

# up_on_small_disks MIB [OPTION...]: each node gets a disk of that size. Sets $offered_mib.
up_on_small_disks() {
    local id
    cluster init "${@:2}" >/dev/null
    for id in $(node_ids); do
        make_disk "$1" "$work/cluster/node$id/data"
    done
    up_and_mount
    offered_mib=$(df --output=avail -B1M "$mnt" | tail -1)
}

add_writers() {
    local i
    N_WRITERS=$1
    for i in $(seq 2 "$1"); do
        mkdir -p "$mnt$i"
        cluster mount "$mnt$i" dir_placement=spread >/dev/null
        mkdir "$mnt$i/$i"
    done
}

# overwrite [MIB PIECE-KIB TIMES]: all writers at once; MIB is the size of all images
overwrite() {
    local i pid image=$mnt/image pids=() rc=0
    [ $# -eq 0 ] || set -- $(($1 / N_WRITERS)) "${@:2}"
    for i in $(seq "$N_WRITERS"); do
        [ "$i" -eq 1 ] || image=$mnt$i/$i/image$i
        python3 "$helpers/disks/overwrite.py" "$image" "$@" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do
        wait "$pid" || rc=1
    done
    return $rc
}

# sum_metric NAME: over all nodes
sum_metric() {
    local id
    for id in $(node_ids); do
        python3 "$helpers/metrics.py" $((port + 10000 + id))
    done | awk -v name="$1" '$1 == name { sum += $2 } END { printf "%.0f\n", sum }'
}

# fill_image PERCENT: of what df has offered. Sets $live_mib, and $live_size to its blocks' bytes.
fill_image() {
    live_mib=$((offered_mib * $1 / 100 / N_WRITERS * N_WRITERS))
    overwrite "$live_mib" 1024 0
    live_size=$(sum_metric gabion_blocks_bytes)
}

# The dead bytes in blocks, per thousand live ones.
dead_permille() {
    echo $((($(sum_metric gabion_blocks_bytes) - live_size) * 1000 / live_size))
}

has_few_dead_bytes() {
    [ "$(dead_permille)" -le 100 ]
}
