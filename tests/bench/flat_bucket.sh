#!/bin/bash
# What a bucket costs whose keys are all in one directory, through a real gateway.
#
#   ninja -C BUILD-FOLDER tests/bench/run_sql
#   tests/bench/flat_bucket.sh BUILD-FOLDER [KEYS [REQUESTS]]
#
# One node gets a bucket of 10,000 keys in one shard, and one of KEYS in another. The
# default of ten million takes 4 GB. The keys are copies of the rows of an empty object,
# made while the node is down, so usage sums omit them. As with keys that are hashes, the
# order of the names is unrelated to that of the inodes.
#
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
N_NODES=1 N_SHARDS=2

STRIDE=15485863 # a prime, from the inode of one name to that of the next

n_keys=(10000 "${2:-10000000}") # by shard
n_requests=${3:-2000}
buckets=()

# inodes SHARD
inodes() {
    gabion shards --json | jq "[.slots[] | select(.shard == $1) | .inodes] | add"
}

# database SHARD
database() {
    echo "$work/cluster/node1/data/meta/shard-$1.db"
}

# The shard of a bucket depends on its name.
make_buckets() {
    local i before shard
    for ((i = 0; ${#buckets[@]} < 2; i++)); do
        before=$(inodes 1)
        s3 -X PUT "$AWS_ENDPOINT_URL/bucket$i"
        shard=$(($(inodes 1) - before))
        buckets[shard]=bucket$i
    done
}

# fill SHARD
fill() {
    local n=${n_keys[$1]} serial columns
    serial="WITH RECURSIVE serial(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM serial LIMIT $n)"
    columns=$(python3 -c 'import sqlite3, sys
db = sqlite3.connect(f"file:{sys.argv[1]}?immutable=1", uri=True)
print(*(row[1] for row in db.execute("PRAGMA table_info(inode)") if row[1] != "ino"), sep=",")' "$(database "$1")")
    "$build/tests/bench/run_sql" "$(database "$1")" "PRAGMA journal_mode = OFF; BEGIN;
        CREATE TEMP TABLE model AS SELECT inode.*, dentry.parent AS directory, type, version_offset, draft,
            annotation, (ino >> 53 << 53) + next_sequence AS base
            FROM dentry JOIN inode USING (ino) JOIN inode_extra USING (ino), counter
            WHERE name = CAST('model' AS BLOB);
        $serial INSERT INTO inode SELECT base + i, $columns FROM serial CROSS JOIN model;
        $serial INSERT INTO inode_extra(ino, version_offset, draft, annotation)
            SELECT base + i, version_offset, draft, annotation FROM serial CROSS JOIN model;
        $serial INSERT INTO dentry(parent, name, ino, type, cookie)
            SELECT directory, CAST(printf('%032d', i) AS BLOB), base + i * $STRIDE % $n, type, 100 + i
            FROM serial CROSS JOIN model;
        UPDATE inode SET size = size + $n, next_cookie = 100 + $n WHERE ino = (SELECT directory FROM model);
        UPDATE counter SET n_inodes = n_inodes + $n, next_sequence = next_sequence + $n;
        COMMIT; PRAGMA journal_mode = WAL"
    rm -f "$(database "$1")-seal"
    echo "$n keys: $(($(stat -c %s "$(database "$1")") / n)) bytes each in the database"
}

# rate SHARD COUNT FORMAT CURL-OPTION...: requests per second on eight connections. FORMAT
# turns the number of a key into a URL below the bucket. The numbers depend on $round.
rate() {
    local begin
    awk -v n="${n_keys[$1]}" -v count="$2" -v format="$AWS_ENDPOINT_URL/${buckets[$1]}$3" -v seed="$round" \
        'BEGIN { srand(seed); while (count--) printf "url=\"" format "\"\n", int(rand() * (n - 1000)), count }' >"$work/urls"
    begin=$EPOCHREALTIME
    s3 --parallel --parallel-max 8 -K "$work/urls" "${@:4}" >"$work/replies" || fail "a request for $3 has failed"
    awk -v n="$2" -v a="$begin" -v b="$EPOCHREALTIME" 'BEGIN { printf "%.1f", n / (b - a) }'
}

cluster up --set scrub_period=0 >/dev/null
eval "$(cluster s3)"
make_buckets
s3 -X PUT -d '' "$AWS_ENDPOINT_URL/{${buckets[0]},${buckets[1]}}/model"
cluster down
fill 0
fill 1
cluster up >/dev/null
eval "$(cluster s3)"

cat "$(database 0)" "$(database 1)" >/dev/null # into the page cache
for round in 1 2 3; do
    for shard in 0 1; do
        get=$(rate $shard "$n_requests" /%032d)
        list=$(rate $shard $((n_requests / 50)) '?marker=%032d')
        [ "$(grep -o '<Key>' "$work/replies" | wc -l)" -ge $((n_requests * 19)) ] || fail "pages are short"
        put=$(rate $shard "$n_requests" /%032d-%d -X PUT -d x)
        delete=$(rate $shard "$n_requests" /%032d-%d -X DELETE)
        note "${n_keys[shard]}" "$get" "$list" "$put" "$delete"
    done
done
compare GET/s pages/s PUT/s DELETE/s
echo "peak memory of the node: $(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$(cat "$work/cluster/node1/pid")/status") MiB"
echo "inodes of the large shard: $(inodes 1)"
