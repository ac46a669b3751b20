#!/bin/bash
# Settings change while the cluster runs, edits of cluster.conf get a warning, a node in
# maintenance is not rebuilt, and gabion finds the cluster in a node's directory.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=5 N_SHARDS=2

# json EXPRESSION: of the JSON object `o` on standard input
json() {
    python3 -c "import json, sys; o = json.load(sys.stdin); print($1)"
}

is_setting() {
    [ "$(gabion config get "$1")" = "$2" ]
}

has_warning() {
    [[ $(gabion status) == *"warning: "*"$1"* ]]
}

has_no_warning() {
    ! has_warning cluster.conf
}

is_state() {
    [ "$(node_state "$1")" = "$2" ]
}

n_blocks() {
    gabion status --json | json 'sum(n["blocks"] for n in o["nodes"])'
}

# blocks_of FILE: how many blocks one stripe of a new file adds
blocks_of() {
    local before
    before=$(n_blocks)
    dd if=/dev/urandom of="$mnt/$1" bs=200K count=1 conv=fsync status=none
    echo $(($(n_blocks) - before))
}

has_policy() {
    [[ $("$build/ctl/gabion" policy "$1") == *"$2"* ]]
}

has_blocks() {
    [ "$(n_blocks)" -eq "$1" ]
}

# expect_warning TEXT ARGUMENT...: gabion warns, and succeeds
expect_warning() {
    gabion "${@:2}" >/dev/null 2>"$work/said" && grep -q "warning: .*$1" "$work/said" ||
        fail "'${*:2}' says: $(cat "$work/said")"
}

# answer TEXT ARGUMENT...: gabion on a terminal, where TEXT is typed
answer() {
    script -qec "$build/ctl/gabion ${*:2} --cluster 127.0.0.1:$((port + 1))" /dev/null <<<"$1" >"$work/said"
}

up_and_mount --set rewrite_after=1s
mkdir "$mnt/early"
"$build/ctl/gabion" policy "$mnt/early" default,zstd || fail "a new cluster refuses compression"
gabion config set dead_after never >/dev/null
wait_healthy "at first"

echo "what config prints can be typed back"
gabion config set scrub-period=2 weeks >/dev/null
gabion config set repair_limit 1.5 GiB/s >/dev/null
is_setting scrub_period 14d || fail "scrub_period: $(gabion config get)"
is_setting repair_limit 1536MiB/s || fail "repair_limit: $(gabion config get)"
gabion config get >"$work/settings"
while read -r line; do
    [ "$(gabion config set "$line")" = "$line" ] || fail "'$line' is not typed back"
done <"$work/settings"
[ "$(gabion config get --json | json 'o["scrub_period"], o["policy"]')" = "1209600 copies:3" ] ||
    fail "JSON: $(gabion config get --json)"
expect_error "did you mean 'dead_after'" gabion config set dead_afer 1h
expect_error "'1 fortnight' is not a time" gabion config set dead_after 1 fortnight
expect_error "needs 6 nodes" gabion config set policy 4+2
add_client ann >/dev/null
expect_error "administrator" gabion config set dead_after 1h --identity "$work/ann.pem"
expect_error "administrator" gabion mounts --identity "$work/ann.pem"

echo "a running mount follows the default policy"
[ "$(blocks_of old)" -eq 3 ] || fail "copies:3 does not store three blocks"
gabion config set policy copies:2 >/dev/null
wait_until 60 has_policy "$mnt" copies:2 || fail "the mount keeps the old policy"
[ "$(blocks_of new)" -eq 2 ] || fail "copies:2 does not store two blocks"
"$build/ctl/gabion" policy "$mnt/old" copies:2
wait_until 120 has_blocks 4 || fail "the old file is not converted: $(n_blocks) blocks"

echo "dangerous commands warn, and ask on a terminal"
expect_warning "declared dead" config set dead_after 100
gabion config set dead_after never >/dev/null
expect_warning "no redundancy" config set policy copies:1
answer y config set policy copies:1 || fail "yes is refused: $(cat "$work/said")"
answer n config set policy copies:1 --yes || fail "--yes is ignored: $(cat "$work/said")"
gabion config set policy copies:2 >/dev/null
! answer n config set policy copies:1 && is_setting policy copies:2 || fail "no is ignored"
! answer n backup "$mnt/backup" && grep -q "its own cluster" "$work/said" || fail "backup says: $(cat "$work/said")"

wait_until 60 has_policy "$mnt" copies:2 || fail "the mount keeps copies:1"

echo "an edit of cluster.conf gets a warning until it takes effect"
has_no_warning || fail "a command has caused a warning: $(gabion status)"
sed -i 's/^\[cluster\]$/&\norphan_after = 2h/' "$work/cluster/cluster.conf"
wait_until 60 has_warning "run gabion config set orphan_after 2h" || fail "no warning: $(gabion status)"
must_log "orphan_after = 2h in cluster.conf has no effect"
gabion config set orphan_after 2h >/dev/null
wait_until 60 has_no_warning || fail "the warning stays: $(gabion status)"

echo "maintenance of a host"
expect_error "no node" gabion node maintenance elsewhere
[ "$(gabion node maintenance 127.0.0.1 --json | json 'o["nodes"]')" = "[1, 2, 3, 4, 5]" ] ||
    fail "a host does not stand for its nodes"
gabion node maintenance 1 2 3 5 --cancel >/dev/null

echo "on a node, gabion needs no options"
mkdir "$work/etc"
cp "$work/cluster/cluster.conf" "$identities/node-2.pem" "$work/etc"
[ "$(GABION_IDENTITY='' GABION_CONFIG_DIR=$work/etc "$build/ctl/gabion" config set dead_after 3s)" = "dead_after = 3s" ] ||
    fail "the node's files are not used"

echo "a node in maintenance is declared dead only after the time limit"
cluster kill 4
cluster kill 5
wait_until 120 is_state 5 dead || fail "node 5 is not declared dead: $(gabion status)"
is_state 4 maintenance || fail "node 4 is $(node_state 4)"
shows_maintenance() {
    gabion status >"$work/status" || true
    grep -q "1 node down for maintenance" "$work/status" && grep -q "^maintenance: node 4 for another" "$work/status"
}
wait_until 120 shows_maintenance || fail "status does not show the maintenance: $(cat "$work/status")"
expect_error "already declared dead" gabion node maintenance 5
gabion node maintenance 4 --for 1s >/dev/null
wait_until 120 is_state 4 dead || fail "the maintenance does not end: $(gabion status)"
