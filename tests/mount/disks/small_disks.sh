# Sourced after lib.sh by what overwrites a file in a nearly full cluster.
#
# shellcheck shell=bash disable=SC2154

# up_on_small_disks MIB [OPTION...]: each node gets a disk of that size. Sets $offered_mib.
up_on_small_disks() {
    local id
    cluster init "${@:2}" >/dev/null
    for id in $(node_ids); do
        mount -t tmpfs -o "size=$1m" gabion-test "$work/cluster/node$id/data"
    done
    up_and_mount
    offered_mib=$(df --output=avail -B1M "$mnt" | tail -1)
}

overwrite() {
    python3 "$helpers/disks/overwrite.py" "$mnt/image" "$@"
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
    live_mib=$((offered_mib * $1 / 100))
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
