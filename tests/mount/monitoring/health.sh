#!/bin/bash
# Status, the metrics and gabion repair agree on what the cluster survives: with data in an old
# coding, a missing key, two spellings of a host, and a cloned node. PARTS selects some of these.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2

metrics_show() {
    [ "$(python3 "$helpers/metrics.py" $((port + 10001)) |
        awk '/^gabion_cluster_(health|losable_nodes) / {print $2}' | xargs)" = "$1" ]
}

# await_health NAME NUMBER LOSABLE-NODES
await_health() {
    await_status "s['health'] == '$1' and s['repair']['losable_nodes'] == $3"
    wait_until 60 metrics_show "$2 $3" || fail "the metrics do not show $1"
}

has_policy() {
    [ "$(gabion policy "$1")" = "$2" ]
}

set_default() {
    gabion config set policy "$1" --yes
    wait_until 60 has_policy "$mnt" "$1" || fail "the mount keeps the old default"
}

check_coding() {
    local path
    set_default copies:1
    mkdir -p "$mnt"/old/{a,b}
    head -c 100K /dev/urandom | tee "$mnt"/old/{a,b}/file >"$work/data"
    touch "$mnt"/old/a/{1..70}
    sync "$mnt"/old/{a,b}/file
    set_default copies:3
    for path in {"$mnt",}/old/a/file; do
        has_policy "$path" "copies:1 (new data: copies:3)" || fail "$path has $(gabion policy "$path")"
    done
    await_health "at risk" 3 0
    expect_error "still stored as copies:1" gabion repair --json

    expect_error "needs 6 nodes" gabion policy /old ec:4+2 -R
    expect_error "no such path" gabion policy /none copies:2
    gabion policy /old/a copies:2 -R
    has_policy "$mnt/old/a/70" copies:2 || fail "-R has skipped a file"
    gabion policy /old/b default -R
    await_health healthy 0 1
    has_policy "$mnt/old/b/file" copies:3 || fail "the file is not converted"
    cmp "$work/data" "$mnt/old/b/file"
}

check_recursion() {
    local path
    mkdir -p "$mnt/tree/secret"
    gabion trash set /tree --keep 1d
    gabion policy "$mnt/tree/secret" copies:2,encrypted
    echo text | tee "$mnt"/tree/{plain,secret/file,secret/removed} >/dev/null
    mv "$mnt"/tree/{secret/,}removed
    sync "$mnt"/tree/removed
    rm "$mnt/tree/removed"
    sync "$mnt"/tree{,/secret}
    set_default copies:3
    gabion policy /tree default -R
    gabion trash restore /tree/removed
    for path in /tree/{secret,secret/file,removed}; do
        has_policy "$path" copies:3,encrypted || fail "$path has $(gabion policy "$path")"
    done
    has_policy /tree/plain copies:3 || fail "a plain file has become encrypted"
    gabion policy /tree/removed default -R --decrypt
    wait_until 60 has_policy "$mnt/tree/removed" copies:3 || fail "--decrypt keeps the encryption"
    gabion policy "$mnt/tree" copies:2 --cold copies:3 -R 2>&1 | contains "2 files or directories stay encrypted" ||
        fail "the command does not say what stays encrypted"
    for path in /tree/secret/file "$mnt/tree/secret/file"; do
        gabion policy "$path" copies:3
        has_policy "$path" copies:3,encrypted || fail "$path has $(gabion policy "$path")"
    done
    gabion policy "$mnt/tree" default -R --decrypt
    wait_until 60 has_policy /tree/secret/file copies:3 || fail "--decrypt on a mount keeps the encryption"
}

check_keys() {
    mkdir "$mnt/secret"
    gabion policy "$mnt/secret" default,encrypted
    echo "2 $(openssl rand -hex 32)" | tee -a "$work/key1" >>"$work/key2"
    gabion policy "$mnt/secret" default,encrypted
    await_status "code == 1 and 'node 3 lacks data key 2' in warnings"
    await_health degraded 2 1
    cp "$work/key1" "$work/key3"
    await_health healthy 0 1
}

# The node replies at both addresses, and must not be taken for its own clone.
check_spelling() {
    expect_error "are on one host" gabion node add "localhost:$((port + 8))"
    expect_error "are on one host" "$build/ctl/gabion" cluster create "$work/aliases" 127.0.0.1:7701 localhost:7702
    cluster stop 2
    sed -i "s/127.0.0.1:$((port + 2))/localhost:$((port + 2))/" "$work/cluster/cluster.conf"
    cluster start 2
    await_status "code == 0 and 'localhost' in s['nodes'][1]['address']"
    status_shows "s['hosts'] == 1 and 'are on one host' in warnings" || fail "$(gabion status)"
}

start_clone() {
    "$build/storaged/gabion-storaged" --config "$work/clone.conf" >"$work/clone.log" 2>&1 &
    loads+=($!)
}

check_clone() {
    cluster stop 3
    cp -a "$work/cluster/node3/data" "$work/clone"
    cluster start 3
    wait_healthy "before the clone starts"
    sed "s/:$((port + 3))\$/:$((port + 9))/" "$work/cluster/cluster.conf" >"$work/cluster.conf"
    sed "s,^data = .*,data = $work/clone,; s,^cluster = .*,cluster = $work/cluster.conf," \
        "$work/cluster/node3/storaged.conf" >"$work/clone.conf"
    start_clone
    wait_until 60 grep -q "stop the copy\|announced to" "$work/clone.log" || fail "$(cat "$work/clone.log")"
    cluster stop 3
    cluster start 3
    wait_healthy "beside the clone"
    ! grep "node registered.*:$((port + 9))" "$work"/cluster/node*/log || fail "the clone has taken over"

    echo "the original returns after the clone has stood in for it"
    kill -9 "${loads[-1]}"
    wait "${loads[-1]}" || true
    cluster stop 3
    start_clone
    await_status "code == 0 and s['nodes'][2]['address'].endswith(':$((port + 9))')"
    dd if=/dev/urandom of="$mnt/on-clone" bs=100K count=1 conv=fsync status=none
    gabion repair >/dev/null
    kill -9 "${loads[-1]}"
    cluster start 3
    wait_healthy "after the original has returned"
    gabion fsck >"$work/fsck" || fail "healthy, but: $(cat "$work/fsck")"
}

cluster init --set rewrite_after=1 >/dev/null
drop_keys
key="1 $(openssl rand -hex 32)"
for id in $(node_ids); do
    (umask 077 && echo "$key" >"$work/key$id")
    echo "keys = $work/key$id" >>"$work/cluster/node$id/storaged.conf"
done
up_and_mount
for part in ${PARTS:-coding recursion keys spelling clone}; do
    echo "$part"
    "check_$part"
done
