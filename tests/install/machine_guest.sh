# Part of machine.sh: the machine is a guest with the kernel $GABION_TEST_LINUX, instead of a container.
# Its disk is made from $root at the first boot. It has a network if $tap names a device.
#
# shellcheck shell=bash disable=SC2154,SC2317,SC2034
patience=1200
disk=$work/disk
control=$work/control

power_on() {
    ! mountpoint -q "$root/usr" || umount -Rl "$root/usr" # the guest mounts it itself
    [ -e "$disk" ] || mke2fs -q -t ext4 -E lazy_journal_init=1,root_owner=0:0 -d "$root" "$disk" 32G >"$work/said" 2>&1 ||
        fail "no disk"
    rm -rf "$control"
    mkdir "$control"
    "$top/tests/install/guest.sh" "$GABION_TEST_LINUX" "$disk" "$control" ${tap:+"$tap"} >"$work/console" 2>&1 &
    container=$!
    await_control "$patience" -e ready || {
        end_container
        fail "the guest has not started: $(tail "$work/console")"
    }
}

# await_control SECONDS TEST FILE: until that file of the control folder passes the test, unless the guest ends
await_control() {
    local end=$((SECONDS + $1))
    until test "$2" "$control/$3"; do
        kill -0 "$container" 2>/dev/null && [ $SECONDS -lt $end ] || return 1
        sleep 0.1
    done
}

inside() {
    local script word
    script=$(mktemp "$control/XXXXXX")
    {
        printf 'cd /; exec env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/srv'
        for word in "$@"; do
            printf " '%s'" "${word//\'/\'\\\'\'}"
        done
    } >"$script"
    echo "${script##*/}" 1<>"$control/commands.in"
    await_control "$patience" -s "${script##*/}.status" || {
        echo "the guest has not replied: $(tail "$work/console")" >&2
        return 124
    }
    cat "$script.err" >&2
    cat "$script.out"
    return "$(<"$script.status")"
}

# power_off SECONDS: it takes no longer by the guest's clock. Sets $shutdown_seconds.
power_off() {
    local began ended
    began=$(inside sh -c 'cut -d. -f1 /proc/uptime')
    inside systemctl poweroff 2>/dev/null || true # it may be gone before it has answered
    timeout "$patience" tail -s 0.1 --pid="$container" -f /dev/null || true
    end_container
    ended=$(sed -En 's/.*\[ *([0-9]+)\.[0-9]+\] reboot: Power down.*/\1/p' "$work/console")
    [ -n "$ended" ] || fail "the guest has not powered off: $(tail "$work/console")"
    shutdown_seconds=$((ended - began))
    [ $shutdown_seconds -le "$1" ] || fail "the shutdown has taken $shutdown_seconds s: $(tail -n 30 "$work/console")"
}

end_container() {
    kill -9 "$container" 2>/dev/null || true
    wait "$container" 2>/dev/null || true
    container=
}
