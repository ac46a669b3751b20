#!/bin/bash
# Programs on three mounts work in the same directories at the same time: there is
# one order of all their calls that explains what each of them was told, although
# metadata leaders die, and mounts die or freeze until their session has expired.
#
#   coherence.sh BUILD-FOLDER [CALLS]
#   SEED=s
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 4
calls=${2:-$(sized 1000 100000)}
stride=$(sized 1 3) # periods from one trouble to the next
period_ms=$(sized 1500 3000)
options=${MOUNT_OPTIONS:-}
control=$work/control
period=0
trouble=(freeze leader death)

# phase PERIOD HOW
phase() {
    echo "$*" >"$control/new"
    mv "$control/new" "$control/phase"
}

do_mount() {
    cluster mount "$work/mnt$1" "dir_placement=spread${options:+,$options}" >/dev/null
}

pid_of() {
    cat "$work"/cluster/mounts/*"mnt$1"
}

start_loads() {
    local i name
    mkdir "$control" "$work/journal" "$work/mnt0/shared"
    phase 0 together
    touch "$work"/journal/{0,1,2}{1,2}
    for i in 0 1 2; do
        for name in "$i"1 "$i"2; do
            python3 "$helpers/coherence_load.py" "$work/mnt$i/shared" "$i" "$work/journal/$name" "$control" "$seed" 2>"$work/load.$name" &
            loads+=($!)
        done
    done
}

n_calls() {
    cat "$work"/journal/?? | wc -l
}

# Both loads of the mount have told it.
have_told() {
    check_loads "period $period"
    [ -e "$control/$1.$2"1 ] && [ -e "$control/$1.$2"2 ]
}

# Wait until both loads of the mount have told it.
hear() {
    wait_until 90 have_told "$1" "$2" || fail "the loads of mount $2 do not come to be $1"
    rm "$control/$1.$2"[12]
}

kill_leader() {
    local node
    node=$(leader_of $((RANDOM % N_SHARDS)))
    cluster kill "$node"
    pause 3000
    cluster start "$node"
}

kill_mount() {
    crash_machine "$work/mnt$1"
    hear lost "$1"
    fusermount3 -uz "$work/mnt$1"
    cluster umount "$work/mnt$1" 2>/dev/null || true
    pause "$(sized 3000 20000)" # others get what it had leased once its session has expired
    do_mount "$1"
}

# The mount's loads pause until the file quiet.MOUNT is removed.
sync_mount() {
    touch "$control/quiet.$1"
    hear synced "$1"
}

# What it knows when it stops is all with the nodes; what it goes on to believe is
# not true any more when it wakes up.
freeze_mount() {
    sync_mount "$1"
    sleep 2 # bytes reach the nodes within a second
    pause_processes "$(pid_of "$1")"
    phase "$apart$period" together
    sleep 20
    kill -CONT "$(pid_of "$1")"
    sleep 1
    rm "$control/quiet.$1"
}

start_cluster
for i in 0 1 2; do
    do_mount $i
done
start_loads
while [ "$(n_calls)" -lt "$calls" ] || [ $period -lt $((3 * stride)) ]; do # all troubles at least once
    period=$((period + 1))
    victim=$((RANDOM % 3))
    next=none
    [ $((period % stride)) -ne 0 ] || next=${trouble[period / stride % 3]}
    # A place's directories are in different shards, unless a mount is about to die: the
    # changes that it loses have an order only within each shard.
    apart=+
    [ "$next" != death ] || apart=
    phase "$apart$period" alone
    if [ "$next" = death ]; then
        sync_mount $victim
        rm "$control/quiet.$victim"
    fi
    pause "$period_ms"
    case $next in
    leader) kill_leader ;;
    death) kill_mount $victim ;;
    freeze) freeze_mount $victim ;;
    esac
    phase "$apart$period" together
    check_loads "period $period"
    pause "$period_ms"
done
phase end
end_loads
[ -z "${KEEP:-}" ] || cp -r "$work/journal" "$KEEP"
python3 "$helpers/coherence_check.py" "$work"/journal/* || fail "there is no order"
for i in 0 1 2; do
    cluster umount "$work/mnt$i"
done
check_metadata
