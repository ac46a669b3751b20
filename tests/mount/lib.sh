# Sourced by the mount tests: a cluster of its own, a mount of it, and the
# certainty that both are gone afterwards.
#
#   [GABION_TEST_LONG=1] TEST.sh BUILD-FOLDER
#
# Each test has a short form, the default, and a long form with more data, rounds,
# nodes and shards. Both make the same kinds of check.
#
# shellcheck shell=bash disable=SC2034,SC2120
set -eu -o pipefail

top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
build=$(realpath "${1:?usage: $0 BUILD-FOLDER}")
here=$(cd "$(dirname "$0")" && pwd) # the folder of the test, with its own helpers
helpers=$top/tests/mount            # those that several folders share
work=$(mktemp -d "${GABION_TEST_DIR:-/var/tmp}/gabion-test.XXXXXX")
# The state of clients stays on the disk, as a user's does. A mount whose journal is in memory
# would commit at every close.
export XDG_STATE_HOME=$work.state GABION_MOUNT_STATE=$work.state
mkdir -m 711 "$XDG_STATE_HOME"
[[ $(stat -f -c %T "$XDG_STATE_HOME") != @(tmpfs|ramfs) ]] ||
    echo "SKIP: mounts keep no journal in ${work%/*}; set GABION_TEST_DIR to a directory on a disk"
# In memory where there is plenty: clusters of tests that run side by side would
# wait for the syncs of one another. What is killed finds its files there, too.
if [ -z "${on_disk:-}" ] && [ "$(awk '/^MemAvailable/ {print $2}' /proc/meminfo)" -gt $((12 << 20)) ]; then
    mount -t tmpfs -o size=6g,mode=711 tmpfs "$work" 2>/dev/null || true
fi
mnt=$work/mnt
mkdir "$mnt"
chmod 711 "$work" # for tests as other users

export PYTHONPATH=$helpers PYTHONDONTWRITEBYTECODE=1 # helpers import each other
export GABION_TEST_TOOL=$build/ctl/gabion
export GABION_TEST_WORK=$work # marks the processes of this test

# Tests start python3 hundreds of times, and a version manager's wrapper takes four
# times as long as the system's interpreter.
if [ -x /usr/bin/python3 ]; then
    mkdir "$work/bin"
    ln -s /usr/bin/python3 "$work/bin/python3"
    PATH=$work/bin:$PATH
fi

# Reserve the 31 ports above $port for nodes. Fails if another test holds their lock
# or a program listens on one. The lock lasts until the test and its daemons exit.
reserve_ports() {
    exec 200>"/run/lock/gabion-test-$port"
    flock -n 200 && [ -z "$(ss -Hltn "sport > :$port and sport < :$((port + 32))")" ]
}

# A node also listens 10000 above its port for Prometheus, and 20000 above it for
# joining. All three stay below 32768, where the ports of outgoing connections begin.
port=$((10000 + $$ % 84 * 32))
until reserve_ports; do
    port=$((10000 + (port - 10000 + 32) % (84 * 32)))
done
seed=${SEED:-1} # scripts/soak chooses new ones
RANDOM=$seed
# Processes that use the mounts meanwhile; they say in $work/load.* what went wrong.
loads=()

# Of a new cluster, unless the test gives other options to `cluster up`.
N_NODES=6
N_SHARDS=16

is_long_form() {
    [ -n "${GABION_TEST_LONG:-}" ]
}

# has_linux VERSION: or a later one
has_linux() {
    printf '%s\n' "$1" "$(uname -r)" | sort -CV
}

# sized SHORT LONG: print the value for the form that is running. See also forms.py.
sized() {
    if is_long_form; then echo "$2"; else echo "$1"; fi
}

# short_form_cluster NODES SHARDS: the size of the cluster in the short form. Six
# nodes store data as ec:4+2, fewer as copies.
short_form_cluster() {
    is_long_form || N_NODES=$1 N_SHARDS=$2
}

identities=$work/cluster/identities
needed_options=

# These two choose the kind of a new cluster. They also set $own_client, the options with which a mount
# by hand stands for another machine, as one of `cluster mount` does.
with_tls() {
    tls_option=--tls own_client=identity=$identities/admin.pem,nosharecache
}

without_tls() {
    tls_option='' own_client=nosharecache
    unset GABION_IDENTITY
}

if [ "${GABION_TEST_TLS:-}" = no ]; then without_tls; else with_tls; fi

# drop_keys [FOLDER]: the nodes of a cluster that has not started get no keys for encrypted data
drop_keys() {
    sed -i '/^keys = /d' "${1:-$work/cluster}"/node*/storaged.conf
}

# mounts_need OPTIONS: for every later `cluster mount`. With dir_placement=spread, for example,
# the directories near the root are in different shards.
mounts_need() {
    needed_options+=$1,
}

# dev-cluster. A new cluster has TLS, and the test becomes its administrator.
cluster() {
    local new_options=() options=$needed_options${3:-}
    [ "$1" != mount ] || [ $# -lt 2 ] || set -- mount "$2" "${options%,}"
    if [[ $1 == @(up|init) && ! -e $work/cluster/cluster.conf ]]; then
        new_options=(--nodes "$N_NODES" --shards "$N_SHARDS" ${tls_option:+"$tls_option"})
        [ -z "$tls_option" ] || be_admin
    fi
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" --port "$port" "${new_options[@]}" "$@"
}

has_ended() {
    ! grep -qs '^State:.[^ZX]' /proc/"$1"/task/*/status
}

has_stopped() {
    ! grep -qs '^State:.[^TZX]' /proc/"$1"/task/*/status
}

# pause_processes PID...: SIGSTOP, and wait for the threads, which go on until one of them has
# taken the signal. One that waits in the kernel does not stop, but does nothing either.
pause_processes() {
    local pid
    kill -STOP "$@"
    for pid in "$@"; do
        wait_until 3 has_stopped "$pid" || true
    done
}

# new_memory_group LIMIT: set memory_group to the folder of a new control group. It stays empty
# where none can be made, as in most containers.
memory_group=
new_memory_group() {
    local top_group limit_file=memory.limit_in_bytes
    top_group=/sys/fs/cgroup/memory$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup)
    [ -d "$top_group" ] || top_group=/sys/fs/cgroup limit_file=memory.max
    memory_group=$top_group/gabion-test-$$
    if ! { mkdir "$memory_group" && echo "$1" >"$memory_group/$limit_file"; } 2>/dev/null; then
        echo "memory limits are not tested: no control group can be made"
        rmdir "$memory_group" 2>/dev/null || true
        memory_group=
    fi
}

join_memory_group() {
    [ -z "$memory_group" ] || echo $BASHPID >"$memory_group/cgroup.procs"
}

n_memory_kills() {
    { cat "$memory_group"/memory.{oom_control,events} 2>/dev/null || true; } | sed -n 's/^oom_kill //p'
}

# guard_of CLIENT-PID: a guard takes its name only once it runs, which can be after the mount command.
guard_of() {
    wait_until 60 pgrep -P "$1" -x gabion-guard || fail "the client has no guard"
}

# The processes of this test's mounts, also of those by hand; a parent precedes its client. The
# guards are left out, because they release the programs that wait for a dead mount.
mount_processes() {
    local pid
    for pid in $(pgrep -x gabion-respawn) $(pgrep -x gabion-fusefs); do
        grep -qsxzF "GABION_TEST_WORK=$work" "/proc/$pid/environ" || continue
        echo "$pid"
        ps -o pid=,comm= --ppid "$pid" | awk '$2 != "gabion-guard" { print $1 }' || true
    done
}

cleanup() {
    local rc=$? last=$BASH_COMMAND pid daemons
    set +e
    trap - EXIT
    for pid in "${loads[@]}"; do
        kill -9 "$pid" 2>/dev/null
    done
    if [ $rc -ne 0 ]; then
        echo "--- FAILED (exit $rc, seed $seed) at '${last%%$'\n'*}'; the end of the logs:" >&2
        tail -n 15 "$work"/cluster/mount.log "$work"/cluster/node*/log >&2
    fi
    mapfile -t daemons < <(mount_processes; cluster pids 2>/dev/null)
    kill -9 "${daemons[@]}" 2>/dev/null
    for pid in "${daemons[@]}"; do
        wait_until 10 has_ended "$pid"
    done
    findmnt -rno TARGET | grep -F "$work" | tac | while read -r dir; do
        fusermount3 -uz "$dir" 2>/dev/null || umount -l "$dir"
    done
    [ -z "$memory_group" ] || wait_until 20 rmdir "$memory_group" 2>/dev/null
    rm -rf "$work" "$work.state"
    exit $rc
}
trap cleanup EXIT
trap 'exit 130' INT TERM

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

# expect TEXT COMMAND...: it fails, and says one line that contains TEXT. On a slow machine it may
# also report its progress.
expect_error() {
    local text=$1 said
    shift
    if said=$("$@" 2>&1 >/dev/null); then
        fail "'$*' succeeded; it should have said: $text"
    fi
    grep -qF -- "$text" <<<"$said" || fail "'$*' said '$said', not: $text"
    [ "$(grep -cvE '^[0-9]+ %, ' <<<"$said")" -eq 1 ] || fail "'$*' said more than one line: $said"
}

# contains GREP-ARGUMENT...: for the end of a pipe. grep -q would exit at the first match, and the
# writer would then fail if it has more to write.
contains() {
    grep "$@" >/dev/null
}

# wait_until SECONDS COMMAND...: polls less and less often, in the end once a second.
wait_until() {
    local end=$((SECONDS + $1)) hundredths=10
    shift
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep "${hundredths}e-2"
        hundredths=$((hundredths < 75 ? hundredths * 4 / 3 : 100))
    done
}

# await_new_cluster [FOLDER]: its weights and leaders change in its first seconds.
await_new_cluster() {
    python3 "$helpers/new_cluster.py" "$build/ctl/gabion" "${1:-$work/cluster}"
}

# start_cluster [OPTION...]: of dev-cluster up
start_cluster() {
    local is_new=
    [ -e "$work/cluster/node1/log" ] || is_new=1
    cluster up "$@" >/dev/null
    [ -z "$is_new" ] || await_new_cluster
}

up_and_mount() {
    start_cluster "$@"
    cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
}

# mount_impatient MOUNTPOINT OPTIONS: with a timeout so short that connecting may exceed it on a
# busy machine. So may any other call, which the test must then repeat.
mount_impatient() {
    wait_until 120 cluster mount "$1" "$2" >/dev/null || fail "no mount with $2"
}

# Unmount and mount again: nothing of the mount's memory remains.
remount() {
    cluster umount "$mnt"
    cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null
}

# The whole cluster stopped, started, mounted again.
restart_all() {
    cluster down
    up_and_mount
}

# The metadata does not contradict itself.
check_metadata() {
    gabion fsck --metadata >"$work/fsck" ||
        fail "fsck: $(cat "$work/fsck")"
}

du_equals_walk() {
    gabion du --json "$2" | python3 "$helpers/du_check.py" "$1"
}

# await_du DIR PATH: gabion du of PATH in the cluster comes to equal a walk of DIR
await_du() {
    wait_until 120 du_equals_walk "$@" 2>/dev/null || du_equals_walk "$@" || fail "wrong usage of $2"
}

node_ids() {
    seq "$N_NODES"
}

# The administrator's tool, by way of any node that is there.
gabion() {
    local conf seeds=()
    for conf in "$work"/cluster/node*/storaged.conf; do
        conf=${conf%/*}
        seeds+=("127.0.0.1:$((port + ${conf##*node}))")
    done
    ${launcher:-} "$build/ctl/gabion" "$@" --cluster "$(IFS=, && echo "${seeds[*]}")"
}

# shards_have_level LEVEL: at least
shards_have_level() {
    local db
    for db in "$work"/cluster/node*/data/meta/shard-*.db; do
        [ -e "$db" ] || return 1
        [ "$(sqlite3 -readonly "$db" "SELECT value FROM meta WHERE key = 'format'")" -ge $((9 + $1)) ] ||
            return 1
    done
}

# node_state ID: as `gabion node list` calls it; nothing: it is unknown
node_state() {
    gabion node list --json |
        python3 -c 'import json, sys; print(*[n["state"] for n in json.load(sys.stdin)["nodes"] if n["id"] == int(sys.argv[1])])' "$1"
}

is_empty() {
    [ "$(node_state "$1")" = empty ]
}

is_unknown() {
    [ -z "$(node_state "$1")" ]
}

# Take a node that is being drained out of the cluster. Others hear of it within a
# second.
remove_drained() {
    wait_until 240 is_empty "$1" || fail "node $1 is not drained: $(gabion node list; gabion status)"
    cluster remove "$1" >/dev/null
    wait_until 60 is_unknown "$1" || fail "node $1 is still there"
}

is_healthy() {
    gabion status >"$work/status" 2>&1
}

# wait_healthy WHEN: a mount works before all shards have leaders that know where
# their blocks are.
wait_healthy() {
    wait_until 120 is_healthy || fail "$1: not healthy: $(cat "$work/status")"
}

# status_shows CONDITION: in Python, of the JSON status `s`, its exit `code` and its `warnings` as text
status_shows() {
    local code=0
    gabion status --json >"$work/status" || code=$?
    [ -s "$work/status" ] && python3 -c 'import json, sys
s, code = json.load(sys.stdin), int(sys.argv[2])
warnings = "\n".join(s["warnings"])
sys.exit(not eval(f"({sys.argv[1]})"))' "$1" $code <"$work/status"
}

await_status() {
    wait_until 120 status_shows "$1" || fail "status does not show $1: $(gabion status 2>&1)"
}

# Every block is at home, and any two nodes may be lost.
is_whole() {
    gabion status --json |
        python3 -c 'import json, sys
r = json.load(sys.stdin)["repair"]
sys.exit((r["objects"], r["shards_looking"], r["losable_nodes"]) != (0, 0, 2))'
}

# wait_whole WHAT: after what
wait_whole() {
    wait_until 240 is_whole || fail "$1: not healed: $(gabion status)"
}

# pause MILLISECONDS: up to that
pause() {
    local ms=$((RANDOM % $1))
    sleep "$((ms / 1000)).$(printf %03d $((ms % 1000)))"
}

# signal_nodes SIGNAL ID...: at once
signal_nodes() {
    local signal=$1 node pids=()
    shift
    for node in "$@"; do
        pids+=("$(cat "$work/cluster/node$node/pid")")
    done
    if [ "$signal" = STOP ]; then pause_processes "${pids[@]}"; else kill "-$signal" "${pids[@]}"; fi
}

# Without regard for time in between: nodes that wait for each other come up.
start_nodes() {
    local node starting=()
    for node in "$@"; do
        cluster start "$node" &
        starting+=($!)
    done
    for node in "${starting[@]}"; do
        wait "$node" || fail "a node does not start"
    done
}

# The node has lost everything, and starts.
wipe_node() {
    cluster kill "$1"
    rm -rf "$work/cluster/node$1/data"
    mkdir "$work/cluster/node$1/data"
    cluster start "$1"
}

# check_loads WHEN: none has met an error
check_loads() {
    local pid
    for pid in "${loads[@]}"; do
        kill -0 "$pid" 2>/dev/null || fail "$1: a call failed: $(cat "$work"/load.*)"
    done
}

# Wait for the loads, which are about to end.
end_loads() {
    local pid
    for pid in "${loads[@]}"; do
        wait "$pid" || fail "a call failed: $(cat "$work"/load.*)"
    done
    loads=()
}

# mount_pid [MOUNTPOINT]: of the client that serves it, by default of the only one
mount_pid() {
    if [ $# -eq 0 ]; then cat "$work"/cluster/mounts/*; else cat "$work/cluster/mounts/${1//\//%2F}"; fi
}

# crash_machine MOUNTPOINT...: the client and its parent die, and their journal is lost, so only
# what the cluster has remains. A dead mount stays.
crash_machine() {
    local where
    # shellcheck disable=SC2046
    python3 "$helpers/crashes.py" machine $(for where; do mount_pid "$where"; done)
}

# kill_mount_processes MOUNTPOINT: as crash_machine, but the journal stays for the next mount
kill_mount_processes() {
    python3 "$helpers/crashes.py" processes "$(mount_pid "$1")"
}

# The node that told last that it leads the shard.
leader_of() {
    grep -H "leads metadata shard=$1 " "$work"/cluster/node*/log |
        sed 's/.*node\([0-9]*\).log:.* term=\([0-9]*\).*/\2 \1/' | sort -n | tail -1 | cut -d' ' -f2
}

# A tree's content, names, modes, owners, times, links, xattrs and ACLs.
fingerprint() {
    (
        cd "$1"
        find . -printf '%P|%y|%m|%U|%G|%n|%l|%T@|%s\n' |
            awk -F'|' 'BEGIN{OFS="|"} $2=="d"{$6="";$9=""} {print}' | LC_ALL=C sort
        find . -type f -print0 | LC_ALL=C sort -z | xargs -0r md5sum
        find . ! -type l -print0 | LC_ALL=C sort -z | xargs -0r getfattr -h -d -m - --absolute-names 2>/dev/null
    )
}

# ------------------------------------------------------- who is let in

be_admin() {
    export GABION_IDENTITY=$identities/admin.pem
}

# admit_user USER: sets $user_client to the options, and $user_state to the XDG_STATE_HOME, with which
# that user mounts by hand
admit_user() {
    user_state=$work.state/user-$1 user_client=identity=$work/user-$1.pem,nosharecache
    install -d -m 700 -o "$1" "$user_state"
    install -m 600 -o "$1" "$identities/admin.pem" "$work/user-$1.pem"
}

# add_client NAME [OPTION...]: who has $work/NAME.pem
add_client() {
    gabion client add "$1" "$work/$1.pem" --authority "$identities/authority.pem" "${@:2}"
}

# mount_as NAME DIRECTORY MOUNTPOINT: of the cluster, for the test to unmount
mount_as() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):$2" "$3" -o "identity=$work/$1.pem,nosharecache"
}

is_logged() {
    grep -qE -- "$1" "$work"/cluster/node*/log
}

# must_log PATTERN: one of the nodes, soon
must_log() {
    wait_until 60 is_logged "$1" || fail "no node has logged: $1"
}

# has_logged_map LOG VERSION: or a later one, because a node may skip versions
has_logged_map() {
    local newest
    newest=$(sed -n 's/.*new cluster map version=\([0-9]*\)$/\1/p' "$1" | tail -1)
    [ "${newest:-0}" -ge "$2" ]
}

# Every node has the map that gabion uses.
await_map() {
    local log version
    version=$({ gabion status --json || true; } | python3 -c 'import json, sys; print(json.load(sys.stdin)["version"])')
    for log in "$work"/cluster/node*/log; do
        wait_until 60 has_logged_map "$log" "$version" || fail "$log lacks map $version"
    done
}

# A mount whose client was removed shows nothing.
is_shut() {
    ! ls "$1" >/dev/null 2>&1
}
