#!/bin/bash
# Lost and damaged blocks: any two of six block sets gone, every byte reads back;
# three gone, EIO; flipped bits anywhere are read around.
#
#   loss.sh BUILD-FOLDER
#   SEED=s
#
# The long form tries all 15 pairs of nodes, and with three lost every block of the files.
# Otherwise three pairs by chance, in which each node is once: so is each block of
# every stripe.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1

up_and_mount

# Sizes at every boundary: inline limit, unit, stripe, object, several objects.
mkdir "$work/files"
python3 "$helpers/content.py" write "$work/files" 0 1 16383 16384 16385 \
    262143 262144 262145 1048575 1048576 1048577 67108865
! is_long_form || python3 "$helpers/content.py" write "$work/files" 67108863 67108864 150000000
cp "$work/files"/* "$mnt"
cluster umount "$mnt"

lose() {
    local id
    for id in "$@"; do
        cluster stop "$id"
        mv "$work/cluster/node$id/data/blocks" "$work/lost$id"
    done
    start_nodes "$@"
}

bring_back() {
    local id
    for id in "$@"; do
        cluster stop "$id"
        rm -rf "$work/cluster/node$id/data/blocks"
        mv "$work/lost$id" "$work/cluster/node$id/data/blocks"
    done
    start_nodes "$@"
}

# Each time by a mount that has nothing in its memory.
check_files() {
    cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
    diff -rq "$work/files" "$mnt" || fail "$1"
    is_long_form || rm -f {"$work/files","$mnt"}/f67108865 # one degraded read of it will do
    cluster umount "$mnt"
}

pairs=()
if is_long_form; then
    for a in 1 2 3 4 5; do
        for b in $(seq $((a + 1)) 6); do
            pairs+=("$a $b")
        done
    done
else
    read -ra ids < <(python3 -c "import random; print(*random.Random($seed).sample(range(1, 7), 6))")
    pairs=("${ids[*]:0:2}" "${ids[*]:2:2}" "${ids[*]:4:2}")
fi
for pair in "${pairs[@]}"; do
    read -r a b <<<"$pair"
    echo "without the blocks of nodes $a and $b"
    lose "$a" "$b"
    check_files "blocks of nodes $a and $b lost"
    bring_back "$a" "$b"
done

echo "three lost"
lose 2 4 5
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
python3 "$helpers/content.py" lost "$mnt" "$(sized some all)" || fail "three lost: not EIO"
cluster umount "$mnt"
bring_back 2 4 5

echo "flipped bits, seed $seed"
for i in 1 2 3 4; do
    python3 "$helpers/flip.py" "$((seed + i))" "$work"/cluster/node[1-6]/data/blocks/segments/*
done
check_files "flipped bits"
