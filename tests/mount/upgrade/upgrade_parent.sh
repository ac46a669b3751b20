#!/bin/bash
# A mount of 0.6.0 may have no parent and no ledger. An upgrade gives it both, and a journal.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/previous.bash
. "$helpers/previous.bash" 0.6.0
short_form_cluster 1 1
program=$work/gabion-fusefs

has_journal() {
    compgen -G "$XDG_STATE_HOME/gabion/journal/*/control" >/dev/null
}

has_successor() {
    [ "$(cat "$work/pid")" != "$client" ]
}

start_cluster
for way in background foreground respawn; do
    echo "$way"
    options=identity=$identities/admin.pem,pid_file=$work/pid,log_file=$work/log
    ln -sf "$old/fusefs/gabion-fusefs" "$program"
    case $way in
    background) "$program" "127.0.0.1:$((port + 1)):/" "$mnt" -o "$options" ;;
    respawn) "$program" "127.0.0.1:$((port + 1)):/" "$mnt" -o "$options,respawn" ;;
    foreground)
        "$program" "127.0.0.1:$((port + 1)):/" "$mnt" -f -o "$options" &
        loads=($!)
        wait_until 60 mountpoint -q "$mnt" || fail "the old release does not mount"
        ;;
    esac
    exec 3>"$mnt/$way"
    echo before >&3
    ln -sf "$build/fusefs/gabion-fusefs" "$program"
    "$program" --upgrade "$mnt" >/dev/null 3>&-
    wait_until 60 has_journal || fail "$way: the upgraded mount has no journal"
    echo after >&3
    client=$(cat "$work/pid")
    kill -KILL "$client"
    wait_until 60 has_successor || fail "$way: no successor has started"
    echo again >&3
    exec 3>&-
    [ "$(paste -sd' ' "$mnt/$way")" = "before after again" ] || fail "$way: the file has $(cat "$mnt/$way")"
    client=$(cat "$work/pid")
    umount "$mnt"
    end_loads
    wait_until 60 has_ended "$client" || fail "$way: the client does not end"
    ! has_journal || fail "$way: a journal is left"
done
