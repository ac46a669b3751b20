#!/bin/bash
# Each command that changes the disks of `gabion server` is interrupted by a power cut, and by the failure of each other
# disk. What the command has promised must hold, and the advice of `gabion status` alone must lead back to health.
#
#   server_changes.sh BUILD [DISKS:COMMAND:FAULT...]      FAULT is power, or the number of a disk
#
# The short form runs a few of these scenarios, and the long form all of them.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"
need_loop_devices
RANDOM=${SEED:-1}
SIZE=300M

list_all() {
    local n command first
    for n in 1 2 3 6; do
        for command in add copy rebuild detach drain; do
            case $n:$command in
            1:rebuild | 1:drain | [136]:detach) continue ;;
            *:add) first=1 ;;
            *) first=2 ;; # the command concerns the first disk
            esac
            for fault in power $(seq $first "$n"); do echo "$n:$command:$fault"; done
        done
    done
}

set_up() {
    listed=()
    for i in $(seq "$1"); do
        new_disk "d$i" $SIZE
        listed+=("d$i")
    done
    new_disk new $SIZE
    start "${listed[@]}" --dashboard no
    gabion config set rewrite_after 1s >/dev/null
    s3 photos -X PUT
    for name in cat film; do s3 "photos/$name" -T "$work/$name"; done
    await_status 'code == 0'
}

# prepare COMMAND: sets `words`
prepare() {
    case $1 in
    add | join*) words=(disk add new) ;;
    copy) words=(disk replace d1 new) ;;
    rebuild | detach)
        kill_disk d1
        unplug d1
        words=(disk replace d1 new)
        [ "$1" = rebuild ] || words=(disk detach d1)
        ;;
    drain)
        gabion disk add new >/dev/null
        gabion rebalance >/dev/null
        await_status 'code == 0'
        words=(node drain 1)
        ;;
    esac
}

mounted() {
    for disk in "${listed[@]}" new; do
        ! mountpoint -q "$disk" || echo "$disk"
    done
}

cut_power() {
    local disks
    mapfile -t disks < <(mounted)
    kill -STOP "${loads[0]}"
    pkill -KILL -P "${loads[0]}" || true
    kill -KILL "${loads[0]}"
    wait "${loads[0]}" 2>/dev/null || true
    for disk in "${disks[@]}"; do kill_disk "$disk"; done
    wait "${loads[1]}" || true
    for disk in "${disks[@]}"; do
        unplug "$disk"
        plug "$disk"
    done
    launch "${listed[@]}" --dashboard no
}

# Pause the new node when the map has given it replicas, which have no votes yet. Sets `joining`.
await_new_node() {
    local deadline=$((SECONDS + 60))
    until compgen -G 'new/node-*/meta/shard-*.db' >/dev/null; do
        [ $SECONDS -lt $deadline ] || fail "the new node gets no replica"
        sleep 0.01
    done
    joining=$(pgrep -P "${loads[0]}" -f "$PWD/new/")
    kill -STOP "$joining"
}

# The disk is lost permanently if the command has said that one may fail. Otherwise it is mounted again.
fail_disk() {
    kill_disk "$1"
    unplug "$1"
    grep -q '^During the change [1-9]' "$work/said" || plug "$1"
    wait "${loads[1]}" || true
}

# Run the first command that status advises. It may fail only if status no longer advises it then.
follow_advice() {
    local advice path
    gabion status >"$work/status" 2>&1 && return
    ! has_ended "${loads[0]}" || fail "the server has ended"
    advice=$(grep -o -m1 "run 'gabion disk [^']*'" "$work/status" | cut -d"'" -f2) || return 1
    read -ra words <<<"${advice#gabion }"
    path=${words[2]}
    if [ "${words[1]}" = replace ]; then
        ! compgen -G "$path/node-*" >/dev/null || return 1 # "mount it again" has been followed
        [ "${words[3]:-}" != --yes ] || return 1
        mountpoint -q "$path" || new_disk "$path" $SIZE
    fi
    echo "    $advice"
    if ! gabion "${words[@]}" >"$work/advised" 2>&1; then
        ! status_has "$advice'" || fail "the advice fails: $(cat "$work/advised")"
        echo "    no longer advised: $(tail -n 1 "$work/advised")"
    fi
    return 1
}

# The server is killed in the takeover of d1, and restarts with the failed disk d2 instead. That and the new disk would be
# a quorum, whose writes d1 would later discard.
interrupt_takeover() {
    local deadline=$((SECONDS + 100))
    gabion disk detach d2 >/dev/null 2>&1 &
    until [ -e d1/taking-over ]; do
        [ $SECONDS -lt $deadline ] || fail "no takeover begins"
        sleep 0.005
    done
    kill -STOP "${loads[0]}"
    pkill -KILL -P "${loads[0]}" || true
    kill -KILL "${loads[0]}"
    wait "${loads[0]}" $! 2>/dev/null || true
    sync -f d1
    unplug d1
    plug d2
    launch d1 d2 new --dashboard no
    wait_until 60 has_ended "${loads[0]}" || fail "the other two disks run without the survivor"
    grep -q "is outdated" "$log" || fail "the server does not say why it ends"
    plug d1
    launch d1 d2 new --dashboard no
}

# run DISKS COMMAND FAULT
run() {
    echo "$1 disks, $2, fault: $3"
    set_up "$1"
    prepare "$2"
    gabion "${words[@]}" >"$work/said" 2>&1 &
    loads[1]=$!
    wait_until 120 grep -q '^During the change' "$work/said" || fail "no outlook: $(cat "$work/said")"
    if [[ $2 == join* ]]; then
        await_new_node
    else
        sleep "0.$((RANDOM % 10))$((RANDOM % 10))" # the moment of the fault
    fi
    if [ "$3" = power ]; then cut_power; else fail_disk "d$3"; fi
    [[ $2 != join* ]] || kill -CONT "$joining"
    [ "$2" != join-crash ] || interrupt_takeover
    unset 'loads[1]'
    [ "$2" != join ] || wait_until 120 s3 photos/note -X PUT -d note -m 10 2>/dev/null ||
        fail "the server does not continue by itself"
    wait_until 240 follow_advice || fail "the advice does not lead to health: $(cat "$work/said" "$work/status")"
    await_ready
    for name in cat film; do
        s3 "photos/$name" --retry 5 | cmp - "$work/$name" || fail "$name is lost: $(cat "$work/said")"
    done
    stop
    for disk in $(mounted); do unplug "$disk"; done
    rm -r ./* "$work"/state/*
}

head -c 1M /dev/urandom >"$work/cat"
head -c 20M /dev/urandom >"$work/film"
scenarios=("${@:2}")
if [ $# -le 1 ]; then
    scenarios=(1:add:power 2:join:2 2:copy:2 3:rebuild:power)
    ! is_long_form || mapfile -t scenarios < <(list_all && printf '%s\n' 2:join:1 2:join:2 2:join-crash:2)
fi
for scenario in "${scenarios[@]}"; do
    IFS=: read -r n command fault <<<"$scenario"
    run "$n" "$command" "$fault"
done
loads=()
