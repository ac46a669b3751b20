#!/bin/bash
# Joining, a backup and a restore are killed at many moments: what is left is what
# there was, or all of the new, and the next attempt needs nobody to clean up.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 2
PATH=$build/storaged:$PATH # for what gabion hands over to it
etc=$work/etc
moments=$(sized 2 8)

# took COMMAND...: how many milliseconds
took() {
    local begin
    begin=$(date +%s%N)
    "$@" >"$work/said" 2>&1 || fail "'$*' failed: $(cat "$work/said")"
    echo $((($(date +%s%N) - begin) / 1000000))
}

# rest MILLISECONDS
rest() {
    sleep "$(printf %d.%03d $(($1 / 1000)) $(($1 % 1000)))"
}

# cut_short MILLISECONDS PROGRAM...: kill it after so long, if it is not over
cut_short() {
    local pid
    "${@:2}" >"$work/said" 2>&1 &
    pid=$!
    rest "$1"
    kill -9 $pid 2>/dev/null || true
    wait $pid 2>/dev/null || true
}

names() {
    (cd "$1" && find . -type f | LC_ALL=C sort)
}

# all_or_nothing DIR NAMES WHAT: it has all these files, or is not there; then it goes
all_or_nothing() {
    [ ! -e "$1" ] || [ "$(names "$1")" = "$2" ] || fail "$3 is half there: $(names "$1")"
    rm -rf "$1"
}

# ------------------------------------------------------------------ joining

make_token() {
    "$build/ctl/gabion" node token "$1" --authority "$etc/authority.pem"
}

# join TOKEN: the command, in an array
join() {
    join=("$build/ctl/gabion" node join "$1" "127.0.0.1:$((port + 1))" --dir "$etc")
}

# The node that has just joined is one of dev-cluster's.
adopt() {
    mkdir -p "$work/cluster/node$1/data"
    sed "s,^data = .*,data = $work/cluster/node$1/data," "$etc/storaged-$1.conf" >"$work/cluster/node$1/storaged.conf"
}

# kill_first ID: the node with the authority dies while node ID joins. A token that
# has been good for an identity is never good for another one.
kill_first() {
    local i has_joined ms
    join "$(make_token "$1")"
    ms=$(took "${join[@]}")
    for ((i = 0; i < moments; i++)); do
        join "$(make_token "$1")"
        "${join[@]}" >"$work/said" 2>&1 &
        rest $((ms * i / moments))
        cluster kill 1
        has_joined=
        ! wait $! || has_joined=1
        cluster start 1
        if [ -z "$has_joined" ] && "${join[@]}" >"$work/said" 2>&1; then
            has_joined=1
        fi
        [ -n "$has_joined" ] || grep -q "has been used" "$work/said" || fail "node $1, moment $i: $(cat "$work/said")"
        expect_error "the join token has been used" "${join[@]}"
    done
    join "$(make_token "$1")"
    "${join[@]}" >/dev/null || fail "node $1 cannot join any more"
}

echo "joining before the cluster is founded"
"$build/ctl/gabion" cluster create "$etc" "127.0.0.1:$((port + 1))" "127.0.0.1:$((port + 2))" "127.0.0.1:$((port + 3))" >/dev/null
sed -i "/^\[cluster\]/a shards = $N_SHARDS" "$etc/cluster.conf"
export GABION_IDENTITY=$etc/admin.pem
adopt 1
cp "$etc/cluster.conf" "$work/cluster/"
cluster start 1
for id in 2 3; do
    kill_first $id
    adopt $id
done
start_nodes 2 3
cluster mount "$mnt" >/dev/null

echo "joining later"
gabion node add "127.0.0.1:$((port + 4))" >/dev/null
kill_first 4
join "$(make_token 4)"
ms=$(took "${join[@]}")
for ((i = 0; i < moments; i++)); do
    join "$(make_token 4)"
    cut_short $((ms * i / moments)) "${join[@]}"
    GABION_IDENTITY=$etc/node-4.pem gabion node list >"$work/said" 2>&1 || fail "moment $i has left no identity: $(cat "$work/said")"
done
adopt 4
cluster start 4
is_there() {
    [ "$(node_state 4)" = up ]
}
wait_until 60 is_there || fail "node 4: $(gabion node list)"

# ------------------------------------------------------------------- backup

echo "backup"
cp -r "$top/cluster" "$mnt/"
! is_long_form || cp -r "$top/common" "$mnt/"
sync "$mnt/cluster/meta/ino.h"
tree=$(fingerprint "$mnt/cluster")
nodes=127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))
ms=$(took "$build/ctl/gabion" backup "$work/whole" --cluster "$nodes")
for ((i = 0; i < moments; i++)); do
    cut_short $((ms * i / moments)) "$build/ctl/gabion" backup "$work/copy" --cluster "$nodes"
    all_or_nothing "$work/copy" "$(names "$work/whole")" "moment $i: a backup"
    cp "$top/README.md" "$mnt/written-$i"
    timeout 60 sync "$mnt/written-$i" || fail "moment $i: the shards still pause"
    rm "$mnt/written-$i"
done
gabion backup "$work/copy" >/dev/null || fail "no backup after those that were killed"
[ ! -e "$work/copy.partial" ] || fail "the rest of a backup was left"

# ------------------------------------------------------------------ restore

echo "restore"
cluster umount "$mnt"
cluster down
rm -rf "$work"/cluster/node*/data/meta
restore=("$build/ctl/gabion" restore --config "$work/cluster/node2/storaged.conf" "$work/copy")
ms=$(took "${restore[@]}")
whole=$(names "$work/cluster/node2/data/meta")
rm -rf "$work/cluster/node2/data/meta"
for ((i = 0; i < moments; i++)); do
    cut_short $((ms * i / moments)) "${restore[@]}"
    all_or_nothing "$work/cluster/node2/data/meta" "$whole" "moment $i: metadata"
done
mkdir -p "$work/cluster/node2/data/restoring/meta"
touch "$work/cluster/node2/data/restoring/meta/raft.db.new" # any temporary file may be left
"${restore[@]}" >"$work/said" || fail "not restored after attempts that were killed: $(cat "$work/said")"
start_nodes 1 2 3 4
cluster mount "$mnt" >/dev/null
[ "$(fingerprint "$mnt/cluster")" = "$tree" ] || fail "files are not what they were"
check_metadata
echo "what was killed has left nothing half done"
