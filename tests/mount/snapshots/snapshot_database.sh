#!/bin/bash
# Snapshots are taken while PostgreSQL runs on one mount and rsync on another. PostgreSQL starts
# from a restored copy of each, with all that it had committed before the command.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
[ -x "$programs/postgres" ] && [ "$(id -u)" -eq 0 ] || {
    echo "SKIP: needs root and PostgreSQL"
    exit 77
}
nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups --)
export PGHOST=$work/local PGUSER=nobody PGDATABASE=postgres
n_snapshots=$(sized 3 20)
cd "$work"

start_postgres() {
    "${nobody[@]}" "$programs/postgres" -D "$1" -k "$PGHOST" -c listen_addresses= -c max_wal_size=2MB \
        -c min_wal_size=2MB </dev/null >>"$work/load.postgres" 2>&1 &
    postgres=$!
    loads+=("$postgres")
    wait_until 300 "$programs/pg_isready" -q || fail "PostgreSQL does not start: $(tail "$work/load.postgres")"
}

sql() {
    "$programs/psql" -qXAt -v ON_ERROR_STOP=1 "$@"
}

# Each transaction changes two tables, and its number is printed once it is committed.
write_rows() {
    seq 10000000 | sed "s/.*/BEGIN; INSERT INTO saved VALUES (&, repeat('x', 1500)); UPDATE total SET n = &; COMMIT;\n\\\\echo &/" |
        sql >>"$work/committed" 2>/dev/null || [ -e "$work/stop" ]
}

copy_trees() {
    local n=0
    until [ -e "$work/stop" ]; do
        rsync -a "$top/client/" "$work/other/site/copy$((++n))"
        echo $n >>"$work/copied"
    done
}

has_progress() {
    [ "$(tail -1 "$work/committed")" -gt $(($1 + 50)) ] && [ -s "$work/copied" ]
}

up_and_mount
cluster mount "$work/other" >/dev/null
install -d -o nobody -g nogroup "$PGHOST" "$mnt/site"
"${nobody[@]}" "$programs/initdb" -D "$PGHOST/data" --auth=trust --no-sync --data-checksums --wal-segsize=1 >/dev/null
cp -a "$PGHOST/data" "$mnt/site/"
start_postgres "$mnt/site/data"
sql -c "CREATE TABLE saved(n int PRIMARY KEY, filler text); CREATE TABLE total AS SELECT 0 AS n"
echo 0 >"$work/committed"
write_rows &
loads+=($!)
copy_trees 2>"$work/load.rsync" &
loads+=($!)

committed=(0)
copied=(0)
for i in $(seq "$n_snapshots"); do
    wait_until 300 has_progress "${committed[-1]}" || fail "the programs make no progress: $(tail "$work"/load.*)"
    committed+=("$(tail -1 "$work/committed")")
    copied+=("$(tail -1 "$work/copied")")
    gabion snapshot create /site "s$i" >/dev/null
done
check_loads "during the snapshots"
touch "$work/stop"
kill -INT "$postgres"
end_loads

for i in $(seq "$n_snapshots"); do
    diff -r "$top/client" "$mnt/site/.snapshots/s$i/copy${copied[i]}" || fail "s$i lacks what rsync had copied"
    gabion snapshot restore "/site/data@s$i" "/restored$i" >/dev/null
    gabion snapshot delete "/site@s$i" >/dev/null
    rm "$mnt/restored$i/postmaster.pid"
    start_postgres "$mnt/restored$i"
    IFS='|' read -r count highest total < <(sql -c "SELECT count(*), max(n), (SELECT n FROM total) FROM saved")
    echo "s$i: $count rows, of which ${committed[i]} were committed before the command"
    [ "$count" -ge "${committed[i]}" ] && [ "$count" = "$highest" ] && [ "$count" = "$total" ] ||
        fail "s$i has $count rows up to $highest, and a total of $total"
    "$programs/pg_amcheck" --install-missing --heapallindexed --table=saved || fail "s$i: an index is damaged"
    kill -INT "$postgres"
    end_loads
done
check_metadata
