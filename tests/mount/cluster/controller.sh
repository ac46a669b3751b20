#!/bin/bash
# Changes of the cluster whose controllers are killed at random moments: the
# leader of shard 0, which plans them, that of a shard whose blocks move, the node
# that a change is about. Each change comes to its end all the same, some while the
# next one is under way. Files are written, read and deleted meanwhile; in the end
# every byte is there, and the nodes hold what the metadata names and nothing else.
#
#   controller.sh BUILD-FOLDER [ROUNDS [FILES]]
#                               with so many files of 1 MiB: the more, the
#                               longer blocks are on their way
#   SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 7 2
mounts_need dir_placement=spread
rounds=${2:-$(sized 2 50)}
files=${3:-$(sized 15 250)}
changes=(drain wipe add gap weight undrain dead)

members=(1 2 3 4 5 6 7) # nodes that are to have their share
leaving=()              # those that are being drained
subject=                # the node that the change is about
strikes=0               # how often nodes were killed
in_time=0               # and blocks were not all at home then

# Any member.
choose_subject() {
    subject=${members[RANDOM % ${#members[@]}]}
}

# Move the subject from the members to those that leave.
let_go() {
    local id rest=()
    for id in "${members[@]}"; do
        [ "$id" = "$subject" ] || rest+=("$id")
    done
    members=("${rest[@]}")
    leaving+=("$subject")
}

write_files() {
    mkdir -p "$mnt/$1"
    python3 "$helpers/content.py" write "$mnt/$1" 100 20000 300000 1048577 $((3000000 + round * 100000))
}

verify_files() {
    local dir
    for dir in "$mnt"/*; do
        python3 "$helpers/content.py" verify "$dir" || fail "$1: $dir is damaged"
    done
}

# The change, as far as it can be made by a command or two.
make_change() {
    case $1 in
    add)
        subject=$(cluster add)
        members+=("$subject")
        ;;
    drain)
        let_go
        gabion node drain "$subject" >/dev/null
        ;;
    undrain)
        gabion node drain "$subject" >/dev/null
        pause 3000
        gabion node drain "$subject" --cancel >/dev/null
        ;;
    weight) gabion node weight "$subject" $((50 + RANDOM % 150)) >/dev/null ;;
    wipe) wipe_node "$subject" ;;
    gap)
        cluster kill "$subject"
        write_files "gap$round"
        cluster start "$subject"
        ;;
    dead)
        cluster kill "$subject"
        gabion node dead "$subject" >/dev/null
        pause 5000
        cluster start "$subject"
        ;;
    esac || fail "round $round: $1 $subject"
}

# Kill some of those who have the change in hand, and start them again.
strike() {
    local victims
    strikes=$((strikes + 1))
    is_whole || in_time=$((in_time + 1))
    case $((RANDOM % 5)) in
    0) victims=$(leader_of 0) ;;
    1 | 2) victims=$(mover) ;;
    3) victims=$subject ;;
    4) victims=$(printf '%s\n' "$(leader_of 0)" "$(mover)" "$subject" | sort -u) ;;
    esac
    # shellcheck disable=SC2086
    {
        echo "  kill" $victims
        signal_nodes KILL $victims
        pause 2000
        start_nodes $victims
    }
}

# How often a leader has begun to have blocks moved.
count_moves() {
    cat "$work"/cluster/node*/log | grep -c "repairing missing or misplaced blocks" || true
}

has_moves_beyond() {
    [ "$(count_moves)" -gt "$1" ]
}

# The leader that has begun last; before anybody has, that of some shard.
mover() {
    if [ "$(count_moves)" -eq 0 ]; then
        leader_of 1
        return
    fi
    grep -H "repairing missing or misplaced blocks" "$work"/cluster/node*/log |
        sed 's/.*node\([0-9]*\).log:\([^ ]*\).*/\2 \1/' | sort | tail -1 | cut -d' ' -f2
}

# All changes come to their end.
finish() {
    local id
    wait_whole "round $round"
    for id in "${leaving[@]}"; do
        remove_drained "$id"
    done
    leaving=()
}

check_inventory() {
    wait_until 240 python3 "$helpers/inventory.py" check "$work/cluster" >"$work/inventory" 2>&1 ||
        fail "$(tail -1 "$work/inventory") $(gabion status)"
    tail -1 "$work/inventory"
}

up_and_mount --nodes 7 --set orphan_after=5
mkdir "$mnt/old"
# shellcheck disable=SC2046
python3 "$helpers/content.py" write "$mnt/old" $(seq 1000001 $((1000000 + files)))

for round in $(seq "$rounds"); do
    change=${changes[(seed + round) % ${#changes[@]}]}
    choose_subject
    if [ ${#members[@]} -le 6 ] && [[ $change =~ drain|dead ]]; then
        change=add # the others would be too few
    elif [ ${#members[@]} -ge 8 ] && [ "$change" = add ]; then
        change=drain
    fi
    echo "round $round: $change $subject"
    write_files "files$round" 2>"$work/load.files" &
    loads=($!)
    moves=$(count_moves)
    make_change "$change"
    for _ in $(seq $((1 + RANDOM % 3))); do
        # Mostly while blocks move, which takes no second.
        if [ $((RANDOM % 4)) -eq 0 ]; then
            pause 1000
        else
            wait_until 5 has_moves_beyond "$moves" || true
        fi
        strike
        moves=$(count_moves)
    done
    end_loads
    [ "$round" -le 3 ] || rm -r "$mnt/files$((round - 3))"
    [ $((RANDOM % 3)) -eq 0 ] || finish # else the next change crosses this one
    [ $((round % 10)) -ne 0 ] || verify_files "round $round"
done
finish
verify_files "in the end"
check_inventory
gabion scrub --now >"$work/scrub" || fail "damaged blocks: $(cat "$work/scrub")"
check_metadata
echo "$rounds rounds, $in_time of $strikes strikes while blocks were astray, seed $seed"
