#!/bin/bash
# Heavy load on a sound network, with all processors busy, raises no warning about a link or a
# clock. Only scripts/soak runs this.
#
#   sound_network.sh BUILD-FOLDER [SECONDS]
#
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
seconds=${2:-600}
client=101 admin_host=102
hosts="$(node_ids) $client $admin_host"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
# shellcheck source=tests/mount/link_faults.sh
. "$helpers/link_faults.sh"

stream() {
    dd if="$work/large" of="$mnt/large$1" bs=1M conv=fsync status=none
    cmp "$work/large" "$work/reader/large$1"
    rm "$mnt/large$1"
}

copy_tree() {
    cp -r "$top/common" "$mnt/tree"
    diff -r "$top/common" "$work/reader/tree"
    rm -r "$mnt/tree"
}

# repeat COMMAND...: in the background, until the time is over
repeat() {
    while [ $SECONDS -lt $end ]; do "$@"; done 2>>"$work/load.errors" &
    loads+=($!)
}

make_faulty_network
make_config "id = 1234567812345678" "policy = ec:4+2"
start_nodes
await_status "code == 0"
inside $client "${dev_cluster[@]}" mount "$mnt" >/dev/null
inside $client "${dev_cluster[@]}" mount "$work/reader" >/dev/null
head -c 64M /dev/urandom >"$work/large"

end=$((SECONDS + seconds)) n_checks=0
repeat copy_tree
for number in $(seq "$(nproc)"); do
    repeat stream "$number"
    repeat true
done
while [ $SECONDS -lt $end ]; do
    status_shows "not s['link_faults'] and 'clock' not in warnings" || fail "$(cat "$work/status")"
    n_checks=$((n_checks + 1))
    sleep 2 # the sampling interval
done
end_loads
! grep -E "faulty network link|slow network link|slow disk|better links|clock is wrong|clocks agree:" \
    "$work"/cluster/{node*/log,mount.log} || fail "a program has logged a false warning"
echo "no warning in $seconds s and $n_checks reports"
