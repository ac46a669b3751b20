# Sourced by tests that boot a machine of their own: the Debian in $root, in
# $work, which is removed afterwards with everything that runs there. The machine is a container,
# or a guest if GABION_TEST_LINUX names a kernel of kernels.bash.
#
# shellcheck shell=bash disable=SC2154,SC2317
container=   # while it runs: the pid of container.sh, the parent of its init; or that of guest.sh
patience=120 # the seconds after which a wait counts as a hang

cleanup() {
    local rc=$?
    set +e
    [ -z "$container" ] || end_container
    chattr -f -i "$root"/home "$root"/mnt/* "$root"/mnt/disk/* # after a power failure, a barrier leaves that flag
    umount -Rl "$work" 2>/dev/null
    rm -rf --one-file-system "$work" "$work.disk"
    exit $rc
}
trap cleanup EXIT
trap 'exit 130' INT TERM

fail() {
    echo "FAIL: $*" >&2
    [ ! -s "$work/said" ] || tail -n 30 "$work/said" >&2
    [ -z "$container" ] || inside journalctl --no-pager -n 50 >&2
    exit 1
}

power_on() {
    "$top/tests/install/container.sh" "$root" >"$work/console" 2>&1 &
    container=$!
    # Until then, inside() would enter one of the commands that prepare the container.
    until pgrep -xP "$container" systemd >/dev/null; do
        kill -0 "$container" || fail "no container: $(cat "$work/console")"
        sleep 0.05
    done
}

# Until all is started that starts, or has failed.
boot() {
    power_on
    local end=$((SECONDS + patience))
    until inside systemctl is-system-running --wait >"$work/said" 2>&1 || grep -qx degraded "$work/said"; do
        kill -0 "$container" || fail "no container: $(cat "$work/console")"
        [ $SECONDS -lt $end ] || fail "the container has not booted"
        sleep 0.5
    done
}

# power_off SECONDS: it takes no longer
power_off() {
    inside systemctl poweroff 2>/dev/null || true # it may be gone before it has answered
    timeout "$1" tail -s 0.1 --pid="$container" -f /dev/null || fail "the container has not ended within $1 s"
    end_container
}

end_container() {
    kill -9 "$container" 2>/dev/null || true # and its child with it
    wait "$container" 2>/dev/null || true
    # Its processes end one after the other.
    timeout 30 sh -c 'until find "$1" -depth -type d -exec rmdir {} + 2>/dev/null; do sleep 0.1; done' sh \
        "$(findmnt -nro TARGET -t cgroup2 | head -n 1)/gabion-test-$container"
    container=
}

inside() {
    nsenter -a -t "$(pgrep -P "$container")" -- env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/srv "$@"
}

# Give $root this machine's /usr, and an /etc of its own.
make_machine() {
    mkdir -p "$root"/{dev,etc,mnt/gabion,proc,run,srv,sys,tmp,usr,var/log/journal}
    # A mount whose journal is in memory would commit at every close, unlike that of a real machine.
    if [ "$(stat -f -c %T "$root")" = tmpfs ]; then
        mkdir -p "$work.disk"
        mount --mkdir --bind "$(mktemp -d -p "$work.disk")" "$root/var/lib"
        chmod 755 "$root/var/lib"
    fi
    mount --rbind /usr "$root/usr"
    ln -s usr/{bin,sbin,lib,lib64} "$root"
    cp /etc/{ld.so.cache,nsswitch.conf} "$root/etc"
    systemd-sysusers --root="$root" >"$work/said" 2>&1 || fail "no users"
    systemctl --root="$root" --quiet enable remote-fs.target # as Debian does
    systemd-id128 new >"$root/etc/machine-id"
    echo "127.0.0.1 localhost host1" >"$root/etc/hosts"
}

has_failed() {
    inside systemctl --failed --no-legend --plain | cut -d' ' -f1
}

# wait_inside COMMAND...: until it succeeds in the machine
wait_inside() {
    local end=$((SECONDS + patience))
    until inside "$@" >"$work/said" 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.5
    done
}

# await_clients PROGRAM: until it serves all mounts, of which there is at least one
await_clients() {
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    wait_inside sh -ec 'pids=$(pgrep -x gabion-fusefs); for pid in $pids; do test /proc/$pid/exe -ef "$0"; done' "$1" ||
        fail "a mount is not served by the new $1"
}

# manual_commands PAGE HEADING N [SED-SCRIPT]: print the Nth block of commands of that section
manual_commands() {
    awk -v heading="$2" -v n="$3" '
        sub(/^#+ /, "") { is_in = $0 == heading }
        is_in && /^    / { n -= !was_command; if (n == 0) print substr($0, 5) }
        { was_command = /^    / }' "$top/docs/$1.md" | sed "${4:-}" | grep . ||
        fail "docs/$1.md has no block $3 under '$2'"
}

# shellcheck source=tests/install/machine_guest.sh
[ -z "${GABION_TEST_LINUX:-}" ] || . "$top/tests/install/machine_guest.sh"
