#!/bin/bash
# What spreading costs a bucket: three nodes with one shard and with 16, in turn.
#
#   tests/bench/spread_bucket.sh BUILD-FOLDER [ROUNDS [REQUESTS]]
#
# Each figure is the median time of a request on one connection, in milliseconds. The small
# bucket has 16 prefixes. The busy one has 10 groups of 16, and a listing covers one group.
# Each prefix has 4 keys.
#
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
N_NODES=3

n_requests=${3:-200}

# latency PATH CURL-OPTION...: curl expands the ranges in PATH
latency() {
    s3 -w '%{stderr}%{time_total}\n' "${@:2}" "$AWS_ENDPOINT_URL/$1" >"$work/replies" 2>"$work/times" ||
        fail "a request for $1 has failed: $(tail -n 2 "$work/times")"
    sort -n "$work/times" | awk '{ times[NR] = $1 } END { printf "%.3f ", 1000 * times[int((NR + 1) / 2)] }'
}

# listing PATH REPEATS ELEMENT COUNT: each reply must have COUNT such elements
listing() {
    latency "$1#[1-$2]"
    [ "$(grep -o "<$3>" "$work/replies" | wc -l)" -eq $(($(wc -l <"$work/times") * $4)) ] || fail "wrong listing of $1"
}

# The busy bucket is filled first, so that no figure includes the start of the cluster.
measure() {
    s3 --parallel --parallel-max 8 -X PUT -d x "$AWS_ENDPOINT_URL/busy/first/[1-256]"
    s3 --parallel --parallel-max 8 -X PUT -d x "$AWS_ENDPOINT_URL/busy/[0-9][10-25]/[1-4]"
    latency 'small/[10-25]/[1-4]' -X PUT -d x
    latency 'small/[10-25]/[1-4]'
    listing small $((1 + n_requests / 5)) Key 64
    listing 'small?delimiter=%2F' "$n_requests" CommonPrefixes 16
    listing 'busy?prefix=0' $((1 + n_requests / 5)) Key 64
    listing 'busy?delimiter=%2F&prefix=[0-9]' 1 CommonPrefixes 16
    listing 'busy?delimiter=%2F&prefix=0' "$n_requests" CommonPrefixes 16
    eval "$(cluster --gateway 2 s3)"
    s3 "$AWS_ENDPOINT_URL/busy" >/dev/null # opens its sessions, but caches no prefix
    listing 'busy?delimiter=%2F&prefix=[0-9]' 1 CommonPrefixes 16
}

for ((round = 0; round < ${2:-3}; round++)); do
    for N_SHARDS in 1 16; do
        cluster up >/dev/null
        wait_healthy "at the start"
        eval "$(cluster s3)"
        s3 -X PUT "$AWS_ENDPOINT_URL/{small,busy}"
        measure >"$work/row"
        n_used=$(gabion shards --json | jq '[.slots[] | select(.inodes > 0) | .shard] | unique | length')
        [ "$n_used" -gt $((N_SHARDS / 2)) ] || fail "only $n_used shards are used"
        note "shards=$N_SHARDS" "$(cat "$work/row")"
        cluster down --wipe
    done
done
compare 'small, '{PUT,GET,'flat listing','delimited listing'} 'busy, '{flat,'first delimited','repeated delimited'}' listing' \
    'busy, first delimited listing by another gateway'
