#!/bin/bash
# Part of moves.sh: what happens on the client's machine.
#
#   moves_client.sh GIVEN DISK mount                              mount what is not mounted, or is dead
#   moves_client.sh GIVEN DISK move ROUND TOOL FAULT VARIANT      VARIANT is 0 or 1
#   moves_client.sh GIVEN DISK wake ROUND                         after the fault `pause`
#   moves_client.sh GIVEN DISK list ROUND USER                    the checksums of the files at the source
#   moves_client.sh GIVEN DISK log
set -eu
given=$1 disk=$2
users=(0 65534)
server=192.0.2.1
PAUSE_S=17

# as USER COMMAND...: with that user's default state directory, except that root's is on the same disk
as() {
    local state=(-u XDG_STATE_HOME)
    [ "$1" -ne 0 ] || state=("XDG_STATE_HOME=$disk/0")
    env "${state[@]}" HOME="$disk/$1" MOVES_DISK="$disk" setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"
}

# processes NAME...: of the mounts
processes() {
    local name pid
    for name; do
        for pid in $(pgrep -x "$name"); do
            ! grep -qsxzF "MOVES_DISK=$disk" "/proc/$pid/environ" || echo "$pid"
        done
    done
}

await_end() {
    local end=$((SECONDS + 300))
    while [ -n "$(processes gabion-respawn gabion-fusefs)" ]; do
        [ $SECONDS -lt $end ] || { echo "the mounts do not end" >&2 && exit 1; }
        sleep 0.2
    done
}

# A mount repeats a replay that has failed, as on an overloaded machine. Only its own journal stays.
await_replays() {
    local end=$((SECONDS + 900))
    while [ "$(find "$disk"/{0,65534/.local/state}/gabion/journal -name control | wc -l)" -gt ${#users[@]} ]; do
        [ $SECONDS -lt $end ] || { echo "a journal is not replayed" >&2 && exit 1; }
        sleep 1
    done
}

mount_all() {
    local user pids=()
    ip neighbour del $server dev eth0 2>/dev/null || true
    [ -z "$(processes gabion-respawn)" ] || return 0
    for user in "${users[@]}"; do
        umount -il "$disk/$user/mnt" 2>/dev/null || true
        install -d -o "$user" "$disk/$user"{,/mnt}
        install -m 600 -o "$user" "$given/admin.pem" "$disk/$user/identity.pem"
        as "$user" "$given/gabion-fusefs" "$server:7701:/$user" "$disk/$user/mnt" \
            -o "identity=$disk/$user/identity.pem,log_file=$disk/$user/log,retry=3" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
    await_replays
}

# Packets to the server vanish.
begin_outage() {
    ip neighbour replace $server lladdr 02:00:00:00:00:01 dev eth0 nud permanent
}

# move_all ROUND TOOL HAS-OUTAGE: during an outage, the tools may still be waiting at the end
move_all() {
    local user tool=(mv) pids=()
    [ "$2" = mv ] || tool=(rsync -a --remove-source-files)
    for user in "${users[@]}"; do
        as "$user" cp -r "$given/files" "$disk/$user/$1"
    done
    sync -f "$disk"
    for user in "${users[@]}"; do
        as "$user" sh -c 'mkdir "$0" && : >"$0/first" && rm "$0/first"' "$disk/$user/mnt/$1"
    done
    [ "$3" -eq 0 ] || begin_outage
    for user in "${users[@]}"; do
        as "$user" timeout -s KILL $(($3 ? 4 : 600)) "${tool[@]}" "$disk/$user/$1"/* "$disk/$user/mnt/$1/" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || [ "$3" -eq 1 ]; done
}

cut_power() {
    [ "$disk" != /run/disk ] || echo b >/proc/sysrq-trigger
    # shellcheck disable=SC2046
    kill -STOP $(processes gabion-fusefs) 2>/dev/null || true
    python3 "$(dirname "$0")/../mount/mounting/journal.py" cut "$disk"
    # shellcheck disable=SC2046
    kill -KILL $(processes gabion-respawn gabion-fusefs) 2>/dev/null || true
    await_end
    findmnt -rno TARGET | grep -F "$disk/" | xargs -r -n 1 umount -cil
}

# shellcheck disable=SC2046
move() {
    local user variant=$4
    case $3 in
    kill | pause) move_all "$1" "$2" 0 ;;
    shutdown) move_all "$1" "$2" 1 ;;
    *) move_all "$1" "$2" $((1 - variant)) ;;
    esac
    case $3-$variant in
    kill-0)
        kill -KILL $(processes gabion-respawn gabion-fusefs)
        await_end
        ;;
    kill-1) kill -KILL $(processes gabion-fusefs) ;;
    unmount-*)
        for user in "${users[@]}"; do as "$user" fusermount3 -uz "$disk/$user/mnt"; done
        await_end
        ;;
    shutdown-*)
        kill -TERM $(processes gabion-respawn)
        await_end
        sync
        cut_power
        ;;
    pause-*)
        kill -STOP $(processes gabion-respawn gabion-fusefs)
        sleep $PAUSE_S
        ;;
    power-*)
        sync
        cut_power
        ;;
    esac
}

# wake ROUND: a mount that has lost its leases has its changes in the cluster only after an fsync
wake() {
    local user
    # shellcheck disable=SC2046
    kill -CONT $(processes gabion-respawn gabion-fusefs)
    for user in "${users[@]}"; do as "$user" sync "$disk/$user/mnt/$1"; done
}

case $3 in
mount) mount_all ;;
wake) wake "$4" ;;
move) move "${@:4}" ;;
list) cd "$disk/$5/$4" && find . -type f -printf '%P\0' | xargs -0r md5sum ;;
log) tail -n 20 "$disk"/*/log ;;
esac
