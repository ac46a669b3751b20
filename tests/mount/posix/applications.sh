#!/bin/bash
# Databases at work when their programs are killed, and when the mount is: what they
# have told to be saved is there, and nothing is damaged. Then overlayfs, by which
# containers keep on the mount what they change.
#
#   applications.sh BUILD-FOLDER [ROWS]    ROWS that each program saves before it is
#                                          killed
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$1"
short_form_cluster 1 1
n_rows=${2:-$(sized 3 10)}

# ------------------------------------------------------------ databases

nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups --)
programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
export PGHOST=$work/socket PGUSER=nobody PGDATABASE=postgres

start_postgres() {
    "${nobody[@]}" "$programs/postgres" -D "$mnt/postgres/data" -k "$PGHOST" -c listen_addresses= \
        </dev/null >>"$work/load.postgres" 2>&1 &
    postgres=$!
    loads+=("$postgres")
    wait_until 300 "$programs/pg_isready" -q || fail "PostgreSQL does not start: $(tail "$work/load.postgres")"
}

make_postgres() {
    install -d -o nobody -g nogroup "$mnt/postgres" "$PGHOST"
    if is_long_form; then
        "${nobody[@]}" "$programs/initdb" -D "$mnt/postgres/data" --auth=trust >/dev/null
    else # copying its result costs a fraction of running it on the mount
        install -d -o nobody -g nogroup "$work/data"
        "${nobody[@]}" "$programs/initdb" -D "$work/data" --auth=trust --no-sync --wal-segsize=1 >/dev/null
        cp -a "$work/data" "$mnt/postgres/"
        sync "$mnt"
    fi
    start_postgres
    "$programs/pgbench" --initialize --quiet --no-vacuum 2>/dev/null
    "$programs/psql" -qc "CREATE TABLE saved(row text PRIMARY KEY)"
}

# write_postgres ROUND: what psql has committed it tells
write_postgres() {
    seq 1000000 | sed "s/.*/INSERT INTO saved VALUES ('$1-&');\n\\\\echo $1-&/" |
        "$programs/psql" -qX -v ON_ERROR_STOP=1 >"$work/saved.postgres.$1" 2>/dev/null
}

# What pgbench does adds up to the same in three tables.
check_postgres() {
    local sums
    "$programs/psql" -qAtc "SELECT row FROM saved" | sort >"$work/rows"
    [ -z "$(sort "$work"/saved.postgres.* | comm -23 - "$work/rows")" ] ||
        fail "PostgreSQL has lost what it had committed"
    sums=$("$programs/psql" -qAtc "SELECT (SELECT sum(abalance) FROM pgbench_accounts),
        (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(delta) FROM pgbench_history)")
    [ "$(tr '|' '\n' <<<"$sums" | sort -u | wc -l)" -eq 1 ] || fail "PostgreSQL: $sums"
    "$programs/pg_amcheck" --install-missing --heapallindexed --table='pgbench_*' --table=saved 2>/dev/null ||
        fail "PostgreSQL: an index is damaged"
    echo "postgres: $(cat "$work"/saved.postgres.* | wc -l) rows were saved"
}

# Debian's python3, which has lmdb.
databases() {
    /usr/bin/python3 "$helpers/applications.py" "$@"
}

# Two at once could not: SQLite does not wait when it changes the journal mode.
make_databases() {
    local kind
    for kind in wal delete lmdb; do
        databases make $kind "$mnt/$kind"
    done
}

# start ROUND: two programs for each database, and pgbench
start() {
    local kind i
    for kind in wal delete lmdb; do
        for i in 1 2; do
            /usr/bin/python3 "$helpers/applications.py" write $kind "$mnt/$kind" \
                >"$work/saved.$kind.$1.$i" 2>>"$work/load.$kind" &
            loads+=($!)
        done
    done
    write_postgres "$1" &
    clients=($!)
    "$programs/pgbench" --no-vacuum --client=4 --time=10000 >/dev/null 2>&1 &
    clients+=($!)
}

# Every program has saved what it should.
is_under_way() {
    local file
    kill -0 "${loads[@]}" || fail "a program has ended: $(cat "$work"/load.*)"
    for file in "$work"/saved.*; do
        [ "$(wc -l <"$file")" -ge "$n_rows" ] || return 1
    done
    [ "$("$programs/psql" -qAtc "SELECT count(*) FROM pgbench_history")" -ge "$n_rows" ]
}

# All at once; the clients of PostgreSQL then end by themselves.
kill_programs() {
    local pids
    mapfile -t pids < <(ps -o pid= --ppid $postgres | tr -d ' ')
    kill -9 "${loads[@]}" "${pids[@]}" 2>/dev/null || true
    wait "${loads[@]}" "${clients[@]}" 2>/dev/null || true
    wait_until 60 is_over "${pids[@]}" || fail "a process of PostgreSQL does not end"
    loads=()
}

is_over() {
    ! kill -0 "$@" 2>/dev/null
}

check() {
    local kind
    start_postgres
    check_postgres
    for kind in wal delete lmdb; do
        databases check $kind "$mnt/$kind" "$work"/saved.$kind.* || fail "$kind: see above"
    done
}

up_and_mount
make_postgres
make_databases

echo "the programs are killed"
start 1
wait_until 300 is_under_way || fail "the programs do not get on: $(wc -l "$work"/saved.*)"
kill_programs
check

echo "the mount is killed"
start 2
wait_until 300 is_under_way || fail "the programs do not get on: $(wc -l "$work"/saved.*)"
crash_machine "$mnt"
kill_programs
cluster mount "$mnt" "${MOUNT_OPTIONS:-}" >/dev/null 2>&1
check
kill -INT $postgres
end_loads

# ------------------------------------------------------------ overlayfs

# change DIR: what installing, upgrading and removing programs does
change() {
    (
        cd "$1"
        echo more >>changed
        mv moved new-name
        mv replacing replaced
        rm removed
        rm -r directory
        mkdir directory
        echo new >directory/new
        chmod 600 mode
        ln linked link
        setfattr -n user.name -v value attribute
    )
}

show() {
    (cd "$1" && find . -type f -printf '%P %m %n ' -exec cat {} \; && getfattr -d attribute && find . | LC_ALL=C sort) |
        LC_ALL=C sort
}

over=$work/over
overlay() {
    mount -t overlay overlay -o "lowerdir=$work/lower,upperdir=$mnt/upper,workdir=$mnt/work" "$over"
}

echo "a container's changes"
mkdir -p "$work/lower/directory" "$over" "$mnt/upper" "$mnt/work"
for name in changed moved replacing replaced removed directory/old mode linked attribute; do
    echo "$name" >"$work/lower/$name"
done
cp -a "$work/lower" "$work/expected"
change "$work/expected"
overlay || fail "overlayfs does not take the mount: $(dmesg | grep overlayfs | tail -3)"
change "$over"
[ "$(show "$over")" = "$(show "$work/expected")" ] || fail "overlay: $(diff <(show "$over") <(show "$work/expected"))"
umount "$over"
remount
overlay
[ "$(show "$over")" = "$(show "$work/expected")" ] || fail "overlay, mounted again: $(diff <(show "$over") <(show "$work/expected"))"
umount "$over"
check_metadata
