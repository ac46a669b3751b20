#!/bin/bash
# syncfs(2) saves a mount without any option, also where Linux does not pass the call on. The gate
# that does this is not visible, and holds up no unmount.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

as_user() {
    setpriv --reuid="$user" --regid="$user" --clear-groups -- env XDG_STATE_HOME="$user_state" "$@"
}

mount_as_user() {
    as_user ./program "127.0.0.1:$((port + 1)):/" "$mnt" -o "$user_client,pid_file=$user/pid,log_file=$user/log"
}

client() {
    cat "$user/pid"
}

parent() {
    ps -o ppid= -p "$(client)" | tr -d ' '
}

gate() {
    pgrep -r S,R,D -P "$(client)" -x gabion-gate
}

# has_new_gate OLD-PID: and it has passed its test
has_new_gate() {
    local pid
    pid=$(gate) && [ "$pid" != "$1" ] && as_user sh -c 'echo >"$0"' "$mnt/$user/probe"
}

# lose_machine STEP: of sync_gate.py. Only what the cluster has remains.
lose_machine() {
    local pid pids guard
    guard=$(guard_of "$(client)")
    mapfile -t pids < <(client; parent; pgrep -P "$(client)" -x gabion-gate)
    as_user python3 sync_gate.py "$1" "$mnt/$user" "${pids[@]}"
    for pid in "${pids[@]}" "$guard"; do
        wait_until 60 has_ended "$pid" || fail "user $user: a killed process does not end"
    done
    rm -rf "$user_state/gabion/journal"
    umount -il "$mnt"
    mount_as_user
}

# has_saved NAME SIZE
has_saved() {
    head -c "$2" /dev/zero | tr '\0' x | as_user cmp - "$mnt/$user/$1" || fail "user $user: $1 is not saved"
}

# Whether syncfs(2) on the descriptor $root returns while the client is stopped.
ignores_stopped_client() {
    local rc=0 pid
    sleep 2.5 # the time after which an idle gate is disarmed
    pause_processes "$(client)"
    python3 -c "import ctypes; ctypes.CDLL(None).syncfs($root)" &
    pid=$!
    wait_until 10 has_ended $pid || rc=1
    kill -CONT "$(client)"
    wait $pid
    return $rc
}

test_files() {
    lose_machine files
    has_saved closed2 5000
    has_saved open2 3000000
}

# test_mappings STEP
test_mappings() {
    lose_machine "$1"
    has_saved mapped0 3000000
    has_saved mapped1 8192
}

# replace_gate WHEN COMMAND...
replace_gate() {
    local old
    old=$(gate)
    "${@:2}"
    wait_until 60 has_new_gate "$old" || fail "user $user: no gate after $1"
    wait_until 60 has_ended "$old" || fail "user $user: the old gate stays after $1"
}

test_successors() {
    replace_gate "its death" kill -9 "$(gate)"
    replace_gate "a crash" kill -9 "$(client)"
    replace_gate "an upgrade" as_user ./program --upgrade "$mnt"
    lose_machine name
    as_user test -d "$mnt/$user/made" || fail "user $user: the directory is not saved"
    lose_machine replaced
    as_user test -d "$mnt/$user/leased/new" || fail "user $user: a rename without a gate is not saved"
}

test_invisible() {
    as_user python3 sync_gate.py cached "$mnt/$user"
    setpriv --reuid="$user" --regid="$user" --clear-groups inotifywait -m "$mnt" >events 2>watching &
    loads=($!)
    wait_until 60 grep -q established watching
    as_user touch "$mnt/$user/probe"
    as_user sync -f "$mnt/$user"
    wait_until 60 grep -q ISDIR events
    kill "${loads[0]}"
    wait "${loads[0]}" || true
    loads=()
    ! grep -v "ISDIR $user\$" events || fail "user $user: the gate raises events"
    ! readlink "/proc/$(gate)"/fd/* | grep gabion-gate || fail "user $user: fuser would list the gate"
}

test_remount_and_stop() {
    touch "$mnt/0/probe"
    mount -i -o remount,ro "$mnt"
    mount -i -o remount,rw "$mnt"
    exec {root}<"$mnt"
    touch "$mnt/0/probe"
    ignores_stopped_client || ignores_stopped_client || fail "an idle mount stays armed"
    exec {root}<&-
}

# run_test USER FUNCTION...: the short form runs it for that user alone
run_test() {
    [ "$1" = "$user" ] || is_long_form || return 0
    echo "user $user: ${*:2}"
    "${@:2}"
}

cluster up >/dev/null
cd "$work"
cp "$build/fusefs/gabion-fusefs" program
cp "$here/sync_gate.py" .
# As udev makes it; some containers keep it to root.
mknod -m 666 fuse c 10 229
mount --bind fuse /dev/fuse

for user in 0 65534; do
    install -d -o $user $user "$mnt"
    admit_user $user
    if [ $user != 0 ] && ! as_user unshare --user --mount true; then
        echo "SKIP: other users than root have no namespaces"
        continue
    fi
    mount_as_user
    [ $user != 0 ] || { mkdir "$mnt/0" && install -d -o 65534 "$mnt/65534"; }
    run_test 65534 test_files
    run_test $user test_mappings mapped
    has_linux 6.13 || run_test 0 test_mappings mapped_sync
    if gate >/dev/null; then # otherwise Linux passes the call on
        run_test 0 test_successors
        run_test 65534 test_invisible
        [ $user != 0 ] || run_test 0 test_remount_and_stop
    fi
    old=$(client)
    as_user touch "$mnt/$user/probe"
    if [ $user = 0 ]; then
        "$build/fusefs/umount.fuse.gabion" "$mnt" || fail "an armed gate makes the mount busy"
        has_ended "$old" || fail "umount has not waited for the client"
    else
        as_user fusermount3 -u "$mnt" || fail "user $user: an armed gate makes the mount busy"
    fi
    wait_until 60 has_ended "$old" || fail "user $user: the client outlasts its mount"
done
