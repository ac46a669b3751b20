#!/bin/bash
# One host with exactly six disks, of which one is small, and an SSD for the metadata:
# the hint at the small disk, the refusals of `gabion disk`, a replaced disk, a
# replaced SSD and a reused port. tests/install/hosts.sh has several hosts.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
etc=$work/etc
export GABION_CONFIG_DIR=$etc
pids=()

gabion() {
    "$build/ctl/gabion" "$@"
}

# new_disk NAME SIZE
new_disk() {
    mkdir -p "$work/$1"
    mount -t tmpfs -o "size=$2" disk "$work/$1" 2>/dev/null || {
        echo "SKIP: needs to mount tmpfs"
        exit 77
    }
}

start_node() {
    mkdir -p "$work/cluster/node$1"
    "$build/storaged/gabion-storaged" --config "$etc/storaged-$1.conf" >>"$work/cluster/node$1/log" 2>&1 &
    pids[$1]=$!
    loads=("${pids[@]}")
}

stop_node() {
    kill "${pids[$1]}"
    wait "${pids[$1]}"
    unset "pids[$1]"
    loads=("${pids[@]}")
}

has_weights() {
    [ "$(gabion node list | awk 'NR > 1 { print $4 }' | xargs)" = "$1" ]
}

expect_weights() {
    wait_until 120 has_weights "$1" || fail "the weights are not $1: $(gabion node list)"
}

mount_cluster() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -o "identity=$etc/admin.pem"
}

# create OPTION...
create() {
    gabion cluster create "$etc" "127.0.0.1:$((port + 1))" "$@"
}

for id in 1 2 3 4 5; do
    new_disk "disk$id" 2G
done
new_disk disk6 200M
new_disk ssd 1G
new_disk ssd6 1G
data=("--data=$work/disk"{1..6})

expect_error "No such file" create --data "$work/disk1,$work/disk9"
expect_error "overlap" create --data "$work/disk1,$work/disk1/"
expect_error "ec:8+3 needs 11 disks, and the cluster has 6" create "${data[@]}" --policy ec:8+3
expect_error "already has the address" create "127.0.0.1:$((port + 3))" "${data[@]}"
touch "$work/disk3/precious"
expect_error "disk3 is not empty, it has 'precious'" create "${data[@]}"
rm "$work/disk3/precious"
mkdir "$work/single"
touch "$work/single/admin.pem"
expect_error "admin.pem" gabion cluster create "$work/single" 127.0.0.1
[ "$(ls "$work/single")" = admin.pem ] || fail "a failed creation leaves $(ls "$work/single")"
rm "$work/single/admin.pem"
gabion cluster create "$work/single" 127.0.0.1 | grep '^survives: NO failure' >/dev/null || fail "no word about copies:1"

create "${data[@]}" --metadata "$work/ssd" >"$work/said"
grep -q '^capacity: about 800 MiB' "$work/said" && grep -q 'any 2 disks, but NOT of a host' "$work/said" ||
    fail "cluster create says: $(cat "$work/said")"
grep -q "^warning:  the loss of $work/ssd alone" "$work/said" || fail "no word about the shared SSD: $(cat "$work/said")"
sed -i "s/^policy.*/&\nshards = $(sized 2 16)/" "$etc/cluster.conf"
sed -i "s,^metadata = .*,&6," "$etc/storaged-6.conf"
for id in 1 2 3 4 5 6; do
    start_node $id
done
wait_healthy "a new cluster"
expect_weights "100 100 100 100 100 10"
gabion status | grep '^warning: node 6 (200 MiB) limits the capacity: it is full at 800 MiB' >/dev/null ||
    fail "no hint at the small disk: $(gabion status)"
mount_cluster
head -c 4M /dev/urandom >"$work/file"
dd if="$work/file" of="$mnt/file" bs=1M conv=fsync status=none

# Once the identities in the configuration are old, a renewed one on a disk is used.
mkdir "$work/aged"
cp "$etc"/{cluster,storaged-1}.conf "$work/aged"
touch -d '400 days ago' "$work/aged/node-1.pem"
cp "$etc/node-1.pem" "$work/disk1/identity.pem"
GABION_CONFIG_DIR=$work/aged gabion node list >/dev/null || fail "the renewed identity is not found"
"$build/tests/cluster/expire_identity" "$etc/authority.pem" "$etc/node-1.pem" -60 "$work/aged/node-9.pem"
GABION_CONFIG_DIR=$work/aged gabion node list >/dev/null || fail "an expired identity hides a valid one"

# No disk is given up while the cluster needs it, or for one that is in use.
new_disk large 2G
expect_error "neither the id nor the data directory" gabion disk replace 7 --dir "$etc"
expect_error "disk6 is not empty, it has the data of a node" gabion disk replace 6 --dir "$etc"
expect_error "node 5 has its data in" gabion disk replace 6 "$work/disk5" --dir "$etc"
mkdir "$XDG_STATE_HOME/unmounted"
if [ "$(stat -c %d "$XDG_STATE_HOME/unmounted")" = "$(stat -c %d /)" ]; then
    ! gabion disk add "$XDG_STATE_HOME/unmounted" --dir "$etc" >"$work/said" 2>&1 &&
        grep -q "unlike the other disks" "$work/said" || fail "a disk that is not mounted: $(cat "$work/said")"
fi
expect_error "add a node first" gabion node drain 6
stop_node 4
stop_node 5
expect_error "cannot lose a disk now" gabion disk replace 6 "$work/large" --dir "$etc"
start_node 4
start_node 5
wait_healthy "with all nodes back"

stop_node 6
dd if="$work/file" of="$mnt/degraded" bs=1M conv=fsync status=none
gabion disk replace "$work/disk6/" "$work/large" --dir "$etc" >/dev/null
start_node 6
expect_weights "100 100 100 100 100 100"
wait_whole "a new disk"
must_log "metadata of an earlier data directory is unused.* directory=$work/ssd6/node-6-"
wait_until 120 eval '! gabion status | grep warning' || fail "a warning is left"

# Without its SSD a node stays down. With an empty one it keeps its blocks.
stop_node 6
umount "$work/ssd6"
expect_error "is not mounted" "$build/storaged/gabion-storaged" --config "$etc/storaged-6.conf"
new_disk ssd6 1G
start_node 6
must_log "the metadata of this node is lost"
wait_healthy "a new SSD"
wait_whole "a new SSD"
ls "$work"/ssd6/node-6-*/raft.db >/dev/null || fail "the metadata is not on the new SSD"
ls "$work"/ssd6/node-6-*/index.db >/dev/null || fail "the block index is not on the new SSD"

gabion node weight 2 4G >/dev/null
gabion node zone 1 2 Left >/dev/null
gabion node maintenance 3-4 --cancel | grep '^nodes 3, 4 are' >/dev/null || fail "a range of ids is misread"
expect_weights "100 200 100 100 100 100"
gabion node weight 2 auto >/dev/null
expect_weights "100 100 100 100 100 100"
[ "$(gabion node list | awk 'NR > 1 { print $3 }' | xargs)" = "left left none none none none" ] || fail "$(gabion node list)"
wait_whole "a zone"

# A node may take the address of one that was removed.
new_disk disk7 2G
new_disk disk8 2G
gabion disk add "$work/disk7" --dir "$etc" >/dev/null
gabion repair >/dev/null # does not wait for a node that has never started
"$build/ctl/gabion" rebalance >"$work/said" 2>&1 &
rebalance=$!
pids[0]=$rebalance loads+=("$rebalance")
wait_until 120 eval 'grep -q "node 7 to start" "$work/said" || has_ended $rebalance'
grep -q "node 7 to start" "$work/said" || fail "rebalance ignores a new node: $(cat "$work/said")"
start_node 7
wait "$rebalance" || fail "rebalance: $(cat "$work/said")"
unset "pids[0]"
has_weights "100 100 100 100 100 100 100" || fail "rebalance ends too early: $(gabion node list)"
wait_healthy "a seventh disk"
gabion node drain 4 >/dev/null
wait_until 240 is_empty 4 || fail "node 4 is not drained: $(gabion status)"
wait_until 60 gabion node remove 4 >/dev/null || fail "node 4 cannot be removed"
stop_node 4
token=$(gabion node add "127.0.0.1:$((port + 4))" | grep -oE '[A-Za-z0-9_-]{88}')
expect_error "is to have 1 disk, but --data lists 2" \
    gabion node join "$token" "127.0.0.1:$((port + 1))" --dir "$etc" --data "$work/disk8,$work/disk4"
gabion node join "$token" "127.0.0.1:$((port + 1))" --dir "$etc" --data "$work/disk8" >/dev/null
start_node 8
wait_until 120 eval '[ "$(node_state 8)" = up ]' || fail "node 8 has not joined: $(gabion node list)"
wait_healthy "an eighth disk"
wait_whole "an eighth disk"

# A new host is sent to the node that has the authority, which need not be node 1.
mkdir "$work/moved"
cp "$etc"/{cluster.conf,admin.pem,authority.pem,storaged-2.conf} "$work/moved"
echo "authority = $work/moved/authority.pem" >>"$work/moved/storaged-2.conf"
GABION_CONFIG_DIR=$work/moved gabion node add "127.0.0.1:$((port + 9))" >"$work/said"
grep -q "gabion node join .* 127.0.0.1:$((port + 2)) " "$work/said" || fail "node add says: $(cat "$work/said")"

umount "$mnt"
stop_node 2
stop_node 3
mount_cluster
cmp "$work/file" "$mnt/file" && cmp "$work/file" "$mnt/degraded" || fail "the new disk lacks blocks"
umount "$mnt"
for id in "${!pids[@]}"; do
    stop_node "$id"
done
