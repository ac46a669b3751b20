#!/bin/bash
# On a client's machine, root and another user move files into their mounts, whose options change
# nothing once they are mounted. A fault follows at once. Every file must then be at its source or in the cluster.
#
#   [SEED=1] moves.sh BUILD-FOLDER [ROUNDS [LINUX]]
#
# LINUX is a kernel of kernels.bash, whose guest really loses power. Without it, the machine is a network
# namespace and an ext4 that is shut down. The rounds take these faults in turn, which moves_client.sh makes:
#
#   kill        of the clients, or of all processes of the mounts
#   unmount     also during an outage
#   shutdown    during an outage
#   pause       for longer than a session lasts, also while another mount takes the leases
#   power       after sync(1), also during an outage
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "${1:?usage: moves.sh BUILD-FOLDER [ROUNDS [LINUX]]}")
n_rounds=${2:-5} GABION_TEST_LINUX=${3:-}
work=${GABION_MOVES_WORK:-$(mktemp -d /var/tmp/gabion-test.XXXXXX)}
root=$work/root
tap=client
faults=(kill unmount shutdown pause power)
users=(0 65534)
# shellcheck source=tests/install/machine.sh
. "$top/tests/install/machine.sh"

# No process or mount of the rest outlives it.
if [ -z "${GABION_MOVES_WORK:-}" ]; then
    GABION_MOVES_WORK=$work unshare --mount --net --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi
trap - EXIT # the first process cleans up
RANDOM=${SEED:-1}

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

cluster() {
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" "$@" >/dev/null
}

if [ -n "$GABION_TEST_LINUX" ]; then
    local_disk=/run/disk
    connect() {
        ip tuntap add $tap mode tap
    }
    switch_on() {
        power_on
        inside sh -c 'ip address add 192.0.2.2/24 dev eth0; ip link set eth0 up'
    }
    switch_off() {
        end_container
    }
else
    local_disk=$work/local
    connect() {
        mount -t tmpfs tmpfs /run
        ip netns add machine
        ip link add $tap type veth peer eth0 netns machine
        inside sh -c 'ip address add 192.0.2.2/24 dev eth0; ip link set eth0 up; ip link set lo up'
        mknod -m 666 "$work/fuse" c 10 229 # as udev makes it
        mount --bind "$work/fuse" /dev/fuse
        mke2fs -q -t ext4 "$work/disk" 2G >/dev/null
    }
    inside() {
        nsenter --net=/run/netns/machine "$@"
    }
    switch_on() {
        mount --mkdir -o loop "$work/disk" "$local_disk"
    }
    switch_off() {
        timeout $patience sh -c 'until umount "$0" 2>/dev/null; do sleep 0.2; done' "$local_disk" || fail "the disk stays in use"
    }
fi

# client COMMAND...: of moves_client.sh
client() {
    inside bash "$top/tests/install/moves_client.sh" "$work/given" "$local_disk" "$@"
}

# The other user may be unable to reach the build. The small files come first, because they need no node.
give_files() {
    mkdir -p "$work"/given/files
    cp "$build/fusefs/gabion-fusefs" "$work/cluster/identities/admin.pem" "$work/given"
    for i in {10..29}; do
        head -c $((i < 26 ? RANDOM % 16000 + 1 : RANDOM * 20 + 20000)) /dev/urandom >"$work/given/files/$i"
    done
    chmod -R a+rX "$work/given"
    chmod a+x "$work"
    (cd "$work/given/files" && md5sum -- * | sort) >"$work/sums"
}

# check ROUND USER: adds to $n_moved
check() {
    local lost
    client list "$1" "$2" | sort >"$work/left"
    (cd "$work/mnt/$2/$1" && find . -type f -printf '%P\0' | xargs -0r md5sum) | sort >"$work/arrived" || true
    lost=$(sort -u "$work/left" "$work/arrived" | comm -23 "$work/sums" - | cut -c35- | paste -sd' ')
    [ -z "$lost" ] || fail "round $1 has lost the files $lost of user $2: $(ls -l "$work/mnt/$2/$1"; client log)"
    ! grep conflict "$work/arrived" || fail "round $1 has left a copy without a conflict"
    n_moved[index]=$((${n_moved[index]:-0} + $(comm -23 "$work/sums" "$work/left" | wc -l)))
}

mkdir -p "$root" "$work/cluster"
mount -t tmpfs tmpfs "$work/cluster"
ip link set lo up
connect
ip address add 192.0.2.1/24 dev $tap
ip link set $tap up
cluster init --nodes 3 --shards 2 --tls
sed -i 's/127.0.0.1/192.0.2.1/' "$work/cluster/cluster.conf"
cluster up
cluster mount "$work/mnt" syncfs=no
for user in "${users[@]}"; do
    install -d -o "$user" "$work/mnt/$user"
done
give_files
switch_on
inside uname -sr
client mount

n_moved=()
for ((round = 0; round < n_rounds; round++)); do
    index=$((round % ${#faults[@]})) tools=(mv rsync)
    variant=$((round / ${#faults[@]} % 2)) status=0
    client move $round "${tools[RANDOM % 2]}" "${faults[index]}" $variant 2>"$work/said" || status=$?
    case ${faults[index]} in
    shutdown | power)
        [[ $status == @(0|124) ]] || fail "round $round: $(cat "$work/said")" # a guest without power does not reply
        switch_off
        switch_on
        ;;
    *) [ $status -eq 0 ] || fail "round $round: $(cat "$work/said")" ;;
    esac
    if [ "${faults[index]}" = pause ]; then
        [ $variant -eq 0 ] || ls "$work"/mnt/*/$round >/dev/null
        client wake $round
    fi
    client mount
    for user in "${users[@]}"; do
        check $round "$user"
    done
done

for index in "${!n_moved[@]}"; do
    echo "${faults[index]}: ${n_moved[index]} files had left their source, and none is lost"
    [ "${n_moved[index]}" -gt 0 ] || fail "no file was at stake"
done
