#!/bin/bash
# The client of a mount is killed at random moments, under the workloads of respawn.py.
#
#   respawn.sh BUILD [KILLS [WORKLOAD...]]
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
mounts_need dir_placement=spread
kills=${2:-$(sized 15 500)}
pid_file=$work/cluster/mounts/${mnt//\//%2F}

start_cluster
cluster mount "$work/other" >/dev/null
new_memory_group 300M
(join_memory_group && cluster mount "$mnt" >/dev/null)
env -C "$work" MEMORY_GROUP="$memory_group" CLUSTER="$top/scripts/dev-cluster --build $build --dir $work/cluster" \
    python3 "$here/respawn.py" "$mnt" "$work/other" "$pid_file" \
    "$kills" "${SEED:-1}" "${@:3}" || fail "a program has noticed a crash"
[ "$(grep -c "the client has died" "$work/cluster/mount.log")" -le "$kills" ] || fail "a successor has crashed"
[ -z "$memory_group" ] || [ "$(n_memory_kills)" -ge $((kills / 3)) ] || fail "the kernel has killed too few clients"
! grep -E "session was lost|discarded|rejected" "$work/cluster/mount.log" || fail "the session did not continue"
cluster umount "$mnt"
check_metadata
