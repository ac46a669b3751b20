#!/bin/bash
# What listeners and running programs notice of a rollback, a receive, a restore and a conversion, and
# of two mounts that write one file.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=1 N_SHARDS=2

# watch PATH: print its events to $work/events, without times and clients
watch() {
    : >"$work/watch.log" # or the wait below could find the line of the previous watcher
    "$build/ctl/gabion" watch "$mnt/$1" > >(exec stdbuf -oL cut -d' ' -f3- >>"$work/events" 5>&- 6>&-) \
        2>"$work/watch.log" 5>&- 6>&- &
    loads+=($!)
    watcher=$!
    wait_until 60 grep -q ready "$work/watch.log" || fail "gabion watch: $(cat "$work/watch.log")"
}

has_event() {
    wait_until 60 grep -qx "$1" "$work/events" || fail "no '$1' in: $(cat "$work/events")"
}

end_watch() {
    : >"$work/watch.log" # or the wait below could find the line of the previous watcher
    ! grep -E "$1" "$work/events" || fail "false events in: $(cat "$work/events")"
    kill "$watcher"
    unset 'loads[-1]'
    rm "$work/events" # its last lines may still come
    : >"$work/events"
}

declare -A libraries=([/bin/sleep]=/bin/true [/bin/bash]=$(ldd /bin/bash | awk '/libtinfo/ { print $3 }'))

version() {
    cp "$1" "$mnt/app/server"
    cp "${libraries[$1]}" "$mnt/app/libtinfo.so.6" && chmod 644 "$mnt/app/libtinfo.so.6"
    ln -sfn "$2" "$mnt/app/current"
    echo "$2" >"$mnt/app/new" && mv "$mnt/app/new" "$mnt/app/config"
    echo "$2" >>"$mnt/app/log"
    gabion snapshot create /app "$2" >/dev/null
}

# survives DIRECTORY COMMAND...: its program runs meanwhile, and then uses more of its pages.
survives() {
    local line
    coproc env TERM=xterm LD_LIBRARY_PATH="$mnt/$1" "$mnt/$1/server" -c \
        'echo started; read -r _; help >/dev/null; bind -l &>/dev/null; printf "%q\n" done'
    exec 5<&"${COPROC[0]}" 6>&"${COPROC[1]}"
    read -r line <&5
    watch "$1"
    "${@:2}" >/dev/null
    echo >&6
    read -r line <&5 && [ "$line" = "done" ] || fail "the program in $1 has died"
    cmp "$mnt/$1/server" /bin/sleep
    [ "$(stat -c %a "$mnt/$1/server")" = 755 ] || fail "$(ls -l "$mnt/$1")"
    has_event "close-write log"
    has_event "create config"
    end_watch 'delete (config|current|log|server)|gabion-|gap'
}

receive_next() {
    gabion send /app@next --since large | gabion receive /copy
}

check_commands() {
    mkdir "$mnt/app"
    version /bin/sleep small
    version /bin/bash large
    gabion send /app@large | gabion receive /copy >/dev/null
    ln "$mnt/app/server" "$mnt/app/alias"
    version /bin/sleep next
    version /bin/bash last
    survives copy receive_next
    cmp "$mnt/copy/alias" /bin/sleep
    survives app gabion snapshot rollback /app@small

    watch app
    gabion snapshot restore /app/log@large /app/log.old >/dev/null
    has_event "close-write log.old"
    end_watch 'delete|gabion-|gap'

    mkdir -p "$mnt/docs/below"
    echo text >"$mnt/docs/below/file"
    watch docs/below
    gabion volume convert /docs --yes >/dev/null
    has_event "gap .*"
    touch "$mnt/docs/below/later"
    has_event "close-write later"
    end_watch 'delete|gabion-'
}

check_replaced_directory() {
    mkdir -p "$mnt/site/pages"
    echo text >"$mnt/site/pages/index"
    gabion snapshot create /site one >/dev/null
    gabion send /site@one | gabion receive /served >/dev/null
    for next in two:one:served three:two:served/pages; do
        IFS=: read -r name base watched <<<"$next"
        (cd "$mnt/site" && cp -a pages new && rm -r pages && mv new pages)
        gabion snapshot create /site "$name" >/dev/null
        watch "$watched"
        gabion send "/site@$name" --since "$base" | gabion receive /served >/dev/null
        has_event "gap .*"
        end_watch 'gabion-|delete pages'
    done
}

# is_still_open NAME: a later close of another file has come, but none of this one.
is_still_open() {
    touch "$mnt/shared/after-$1"
    has_event "close-write after-$1"
    ! grep "close-write $1" "$work/events" || fail "$1 is still open"
}

check_two_writers() {
    local other=$work/other
    mkdir "$other" "$mnt/shared"
    cluster mount "$other" >/dev/null
    echo old >"$mnt/shared/emptied"
    sync "$mnt/shared/emptied"
    watch shared
    exec 5>"$other/shared/new" 6>"$other/shared/emptied"
    for name in new emptied; do
        echo line >>"$mnt/shared/$name"
        sync "$mnt/shared/$name"
        is_still_open $name
    done
    # Every 2 s the shard asks the other mount about its files, and gets the answer 0.5 s later.
    for _ in {1..16}; do
        "$build/fusefs/gabion-fusefs" --upgrade "$other" >/dev/null 5>&- 6>&-
        sleep 0.2
    done
    touch "$mnt/shared/after-upgrades"
    has_event "close-write after-upgrades"
    ! grep -E "close-write (new|emptied)" "$work/events" || fail "an upgrade has closed a file"
    end_watch gap

    gabion watch /shared --cursor "$work/cursor" --once
    ln "$other/shared/new" "$other/shared/link"
    sync "$other/shared"
    gabion watch /shared --cursor "$work/cursor" --once --json | contains '"open": *true' || fail "the link seems finished"

    watch shared
    exec 6>&-
    has_event "close-write emptied"
    gabion mounts evict "$(gabion mounts | awk -v at="$other" '$0 ~ at { print $1 }')" >/dev/null
    has_event "gap .*" # for the close of the other writer
    exec 5>&-
    end_watch 'close-write (new|link)'
}

up_and_mount
check_commands
check_replaced_directory
check_two_writers
