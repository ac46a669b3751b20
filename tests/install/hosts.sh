#!/bin/bash
# The commands of docs/hosts.md build three hosts with four disks each. Under a verified
# load the cluster then loses a host, has a disk replaced, grows by a host and a disk, has
# a host rebooted in maintenance and another renamed. No call fails, nothing is rebuilt
# needlessly, and `gabion status` is right at each step.
#
#   hosts.sh BUILD-FOLDER
#
# A host is a network and a mount namespace. Its disks are tmpfs, and its systemd is the
# script `systemctl` beside this one.
if [ -z "${GABION_TEST_NAMESPACE:-}" ]; then
    unshare --mount --pid --fork true 2>/dev/null || {
        echo "SKIP: needs namespaces of its own"
        exit 77
    }
    # No process or mount outlives these.
    GABION_TEST_NAMESPACE=1 exec unshare --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
client=9
hosts="1 2 3 4 $client"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"
PATIENCE_S=180
DEAD_AFTER_S=10
inits=() # by host: a process in its namespaces

# ------------------------------------------------------------------ the hosts

# on HOST COMMAND...
on() {
    nsenter --net="$(network_of "$1")" --mount="/proc/${inits[$1]}/ns/mnt" \
        env -C /srv PATH="$work/programs:$PATH" LOGS="$work/cluster" "${@:2}"
}

# new_disk HOST NAME SIZE
new_disk() {
    on "$1" sh -euc 'umount "$0" 2>/dev/null || mkdir "$0"; mount -t tmpfs -o "size=$1,mode=755" disk "$0"' "/srv/$2" "$3"
}

# new_host HOST [DISK-SIZE]: a machine on which only the packages are installed
new_host() {
    local disk
    unshare --mount sleep infinity &
    inits[$1]=$!
    disown
    wait_until 60 grep -qx sleep "/proc/$!/comm"
    nsenter --mount="/proc/$!/ns/mnt" bash -euc '
        for dir in /srv /run /mnt /var/lib; do mount -t tmpfs -o mode=755 tmpfs $dir; done
        for dir in /etc $(realpath /sbin); do
            mkdir -p /run/upper$dir /run/work$dir
            mount -t overlay -o lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir overlay $dir
        done
        rm -rf /etc/gabion /etc/systemd/system /etc/hosts /etc/fstab
        mkdir -p /etc/gabion /etc/systemd/system /run/systemd/system
        ln -sf "$0/programs/gabion-fusefs" /sbin/mount.gabion
        id gabion >/dev/null 2>&1 || {
            echo gabion:x:64990:64990::/:/bin/false >>/etc/passwd
            echo gabion:x:64990: >>/etc/group
        }
        printf "10.77.0.%d host%d store%d\n" {1,1,1} {2,2,2} {3,3,3} {4,4,4} >/etc/hosts' "$work"
    for disk in ${2:+disk1 disk2 disk3 disk4 ssd}; do
        new_disk "$1" "$disk" "$2"
    done
}

# manual HOST PAGE HEADING NUMBER [TOKEN]: run that code block of the section. Its output is in $work/said.
manual() {
    local commands
    commands=$(awk -v heading="$3" -v wanted="$4" '
        /^#/ { in_section = substr($0, index($0, " ") + 1) == heading }
        in_section && /^    / { n += !in_block; if (n == wanted) print }
        { in_block = /^    / }' "$top/docs/$2.md" | sed "/^ *apt install/d; s/TOKEN/${5:-}/")
    [ -n "$commands" ] || fail "docs/$2.md has no block $4 under '$3'"
    on "$1" timeout $PATIENCE_S bash -euc "$commands" >"$work/said" 2>&1 ||
        fail "on host$1: $commands: $(tail -n 20 "$work/said"; on 1 gabion status)"
}

printed_tokens() {
    grep -oE '[A-Za-z0-9_-]{88}' "$work/said"
}

# ----------------------------------------------------------------- the checks

# status_is PYTHON-EXPRESSION: of the status `s`, its exit status `code`, and the
# function `ids` from a state to the nodes that are in it
status_is() {
    local code=0
    on 1 gabion status --json >"$work/status" || code=$?
    python3 -c 'import json, sys
s, code = json.load(sys.stdin), int(sys.argv[2])
def ids(state): return [n["id"] for n in s["nodes"] if n["state"] == state]
sys.exit(not eval(sys.argv[1]))' "$1" "$code" <"$work/status"
}

# expect_status WHEN PYTHON-EXPRESSION
expect_status() {
    wait_until $PATIENCE_S status_is "$2" || fail "$1: status is not $2: $(on 1 gabion status)"
    check_loads "$1"
    echo "$SECONDS s: $1"
}

# expect_whole WHEN HOSTS NODES
expect_whole() {
    expect_status "$1" "code == 0 and (s['hosts'], s['losable_hosts'], len(ids('up'))) == ($2, 1, $3) \
        and s['repair']['losable_nodes'] == 2 and not s['warnings']"
}

# expect_host_away WHEN STATE NODES
expect_host_away() {
    expect_status "$1" "code == 2 and ids('$2') == [$3] and len(ids('up')) == len(s['nodes']) - 4 \
        and (s['losable_hosts'], s['repair']['losable_nodes']) == (0, 0) \
        and all('leader' in shard for shard in s['shards'])"
}

has_more_than() {
    check_loads "waiting for the load"
    [ "$(wc -l <"$1")" -gt "$2" ]
}

# Each load completes more operations, and a mount without a cache reads the first files.
expect_service() {
    local journal
    for journal in "$work"/journal/*; do
        wait_until $PATIENCE_S has_more_than "$journal" $(($(wc -l <"$journal") + 8)) || fail "$1: the load is stuck"
    done
    on $client mount -t gabion host1:/files /mnt/fresh -o identity=/etc/gabion/web.pem,nosharecache
    on $client diff -r "$work/files" /mnt/fresh || fail "$1: files differ"
    on $client umount /mnt/fresh
}

# restored HOST...: the bytes that their nodes have rebuilt or received in a move
restored() {
    local host
    for host in "$@"; do
        on "$host" sh -c 'for port in $(ss -Hltn "sport >= :17700 and sport < :17800" | grep -o ":177.."); do
            curl -sf "http://127.0.0.1$port/metrics"; done'
    done | awk '/^gabion_repair_restored_bytes_total/ { n += $2; found = 1 } END { printf "%d\n", n; exit !found }'
}

# expect_no_rebuild WHEN BYTES-BEFORE HOST...: a node that is slow for a moment may miss a
# few blocks of the load. A rebuild of one disk would move more than twice this limit.
expect_no_rebuild() {
    local bytes=$(($(restored "${@:3}") - $2))
    [ $bytes -lt $((1 << 20)) ] || fail "$1: $bytes bytes were rebuilt on the hosts ${*:3}"
}

# ------------------------------------------------------------------- the test

mkdir "$work/programs" "$work/build" "$work/cluster" "$work/files" "$work/journal"
mount --bind -o ro "$build" "$work/build" # where the user gabion can reach it
ln -s "$work"/build/{ctl/gabion,storaged/gabion-storaged,fusefs/gabion-fusefs} "$work/programs/"
cp "$top/tests/install/systemctl" "$work/programs/"
make_network
for host in 1 2 3; do
    new_host $host 1G
done
new_host $client

manual 1 hosts "Create the cluster" 1
grep -qx 'survives: the loss of any 2 disks, or any 1 host' "$work/said" &&
    grep -qE '^capacity: about (7.9.|8.00) GiB ' "$work/said" || fail "cluster create says: $(cat "$work/said")"
grep -q 'gabion node join .* --metadata /srv/ssd$' "$work/said" || fail "the join command lacks --metadata"
mapfile -t tokens < <(printed_tokens)
manual 2 hosts "Create the cluster" 3 "${tokens[0]}"
manual 3 hosts "Create the cluster" 3 "${tokens[1]}"
expect_whole "three hosts" 3 12
on 2 sh -c 'ls /srv/ssd/node-[5-8]-*/raft.db' | wc -l | grep -qx 4 || fail "the metadata is not on the SSD"

manual 1 install Mount 1
on 1 cat web.pem | on $client tee web.pem >/dev/null
manual $client install Mount 2
client_root=/proc/${inits[client]}/root # the files as the client host sees them
mnt=$client_root/mnt/gabion
on $client mkdir /mnt/fresh /mnt/gabion/{files,load,load/shared}
for i in $(seq "$(sized 40 200)"); do
    head -c 500k /dev/urandom >"$work/files/$i"
    dd if="$work/files/$i" of="$mnt/files/$i" bs=1M conv=fsync status=none
done
for name in meta bulk; do
    python3 -B "$helpers/failover_load.py" "$mnt/load" $name "$work/journal/$name" "$seed" $name 2>"$work/load.$name" &
    loads+=($!)
done

# A host burns down. Until it is declared dead, nothing is rebuilt.
before=$(restored 1 3)
inside 2 ip link set eth0 down
on 2 sh -c 'kill -9 $(cat /run/gabion-*.pid)'
expect_host_away "without host2" down "5, 6, 7, 8"
expect_service "without host2"
expect_no_rebuild "without host2" "$before" 1 3
kill "${inits[2]}"
new_host 2 1G
inside 2 ip link set eth0 up
manual 1 hosts "Replace a host" 1
manual 2 hosts "Replace a host" 2 "$(printed_tokens)"
expect_whole "with a new host2" 3 12

# Only the new disk receives blocks.
before=$(restored 1 2)
manual 3 hosts "Replace a disk" 1
expect_status "without a disk" "code == 1 and ids('down') == [10] and s['repair']['losable_nodes'] == 1"
expect_service "without a disk"
new_disk 3 disk2 1G
manual 3 hosts "Replace a disk" 2
expect_whole "with a new disk" 3 12
expect_status "the new disk has blocks" "s['nodes'][9].get('blocks', 0) > 0"
expect_no_rebuild "with a new disk" "$before" 1 2

new_host 4 2G
manual 1 hosts "Add a host" 1
on 4 touch /run/gabion-slow-start
manual 4 hosts "Add a host" 2 "$(printed_tokens)"
on 4 rm /run/gabion-slow-start
on 4 gabion node list | awk '/host4/ { n += $4 == 200 && $NF == 4 } END { exit n != 4 }' ||
    fail "the new nodes lack their weights or replicas: $(on 4 gabion node list)"
new_disk 2 disk5 512M
manual 2 hosts "Add a disk" 1
has_weights() {
    [ "$(on 4 gabion node list | awk 'NR > 1 { print $4 }' | uniq -c | xargs)" = "12 100 4 200 1 50" ]
}
wait_until $PATIENCE_S has_weights || fail "the weights do not follow the disks: $(on 4 gabion node list)"
expect_whole "four hosts" 4 17
expect_status "host4 has blocks" "all(n.get('blocks', 0) > 0 for n in s['nodes'][12:16])"

# A reboot that takes longer than dead_after.
on 1 gabion config set dead_after ${DEAD_AFTER_S}s >/dev/null
before=$(restored 1 2)
manual 3 hosts "Reboot a host" 1
back=$((SECONDS + 2 * DEAD_AFTER_S))
expect_host_away "host3 reboots" maintenance "9, 10, 11, 12"
expect_service "host3 reboots"
sleep $((back > SECONDS ? back - SECONDS : 0))
status_is "ids('maintenance') == [9, 10, 11, 12]" || fail "in maintenance: $(on 1 gabion status)"
on 1 gabion config set dead_after 10min >/dev/null
on 3 systemctl default
manual 3 hosts "Reboot a host" 2
expect_whole "host3 is back" 4 17

manual 4 hosts "Change an address" 1
expect_status "host4 is renamed" "[n['host'] for n in s['nodes'][12:16]] == ['store4'] * 4"
expect_whole "store4" 4 17
expect_no_rebuild "after a reboot and a new address" "$before" 1 2
! is_logged "node declared dead" || fail "a node was declared dead"

expect_service "at the end"
touch "$work"/journal/{meta,bulk}.stop
end_loads
on $client sh -c 'umount /mnt/gabion && mount /mnt/gabion'
python3 -B "$helpers/failover_check.py" "$mnt/load" "$work/journal" || fail "acknowledged changes are lost"
on 3 gabion fsck >"$work/fsck" 2>&1 || fail "fsck: $(cat "$work/fsck")"
