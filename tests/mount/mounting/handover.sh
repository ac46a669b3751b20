#!/bin/bash
# A mount outlives its process: upgrades, new programs that fail, crashes, and a mount by descriptor.
# In the long form, PostgreSQL and rsync also run through ten upgrades.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2
real=$build/fusefs/gabion-fusefs
source=127.0.0.1:$((port + 1)):/
pid_file=cluster/mounts/${mnt//\//%2F}
options=$own_client,log_file=cluster/mount.log,pid_file=$pid_file,conf=client.conf,dir_placement=spread
cd "$work"

upgrade() {
    "$real" --upgrade "$mnt"
}

note_parent() {
    parent=$(ps -o ppid= -p "$(cat "$pid_file")" | xargs)
}

# expect_end PID: of the mount's last process
expect_end() {
    wait_until 60 has_ended "$1" || fail "process $1 does not end"
    ! grep " $mnt " /proc/self/mountinfo || fail "still mounted"
}

# is_listed_as ID: by the process that serves now
is_listed_as() {
    gabion mounts --json | python3 -c 'import json, sys
mounts = json.load(sys.stdin)["mounts"]
sys.exit(sys.argv[1:] not in [[str(m["id"]), str(m.get("pid"))] for m in mounts])' "$1" "$(cat "$pid_file")"
}

# check EVENT NAME
check() {
    mkdir "$mnt/$2"
    python3 "$here/handover.py" "$1" "$mnt/$2" "$work/other/$2" "$work/$pid_file"
}

# fails_to_upgrade TEXT [SCRIPT]: the script, which is installed as the program, has its socket in $peer
fails_to_upgrade() {
    local before
    before=$(cat "$pid_file")
    if [ $# = 2 ]; then
        rm program
        printf '#!/bin/bash\npeer=$(cut -d, -f5 <<<"$1")\n%s\n' "$2" >program
        chmod +x program
    fi
    expect_error "$1" upgrade
    echo "$1" >&3
    sync "$mnt/open"
    [ "$(tail -1 other/moved/open)" = "$1" ] && [ "$(cat "$pid_file")" = "$before" ] || fail "'$1' has harmed the mount"
    ln -sf "$real" program
}

copy_trees() {
    until [ -e stop ]; do
        rsync -a "$top/client/" "$mnt/copy"
        diff -r "$top/client" "$mnt/copy"
        rm -r "$mnt/copy"
        echo >>copied
    done
}

# run_transactions FOLDER-OF-PROGRAMS
run_transactions() {
    until [ -e stop ]; do
        "$1/pgbench" -n -c 4 -t 25
        echo >>committed
    done
}

has_committed() {
    check_loads "during the upgrades"
    [ "$(wc -l <committed)" -gt "$1" ]
}

run_applications() {
    local programs postgres nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups --)
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -1)
    export PGHOST=$work/local PGUSER=nobody PGDATABASE=postgres
    install -d -o nobody -g nogroup "$PGHOST"
    "${nobody[@]}" "$programs/initdb" -D "$PGHOST/data" --auth=trust --no-sync --data-checksums --wal-segsize=1 >/dev/null
    cp -a "$PGHOST/data" "$mnt/"
    "${nobody[@]}" "$programs/postgres" -D "$mnt/data" -k "$PGHOST" -c listen_addresses= -c max_wal_size=4MB \
        -c min_wal_size=2MB -c shared_buffers=1MB </dev/null >load.postgres 2>&1 &
    postgres=$!
    loads=("$postgres")
    wait_until 300 "$programs/pg_isready" -q || fail "PostgreSQL does not start: $(tail load.postgres)"
    "$programs/pgbench" -qi 2>load.pgbench
    touch committed
    run_transactions "$programs" >load.pgbench 2>&1 &
    loads+=($!)
    copy_trees >load.rsync 2>&1 &
    loads+=($!)
    for _ in {1..10}; do
        wait_until 300 has_committed "$(wc -l <committed)" || fail "PostgreSQL makes no progress"
        upgrade
    done
    touch stop
    wait "${loads[1]}" && wait "${loads[2]}" || fail "a call failed: $(tail load.*)"
    [ "$("$programs/psql" -XAtc "SELECT count(*), sum(delta) = (SELECT sum(abalance) FROM pgbench_accounts)
        FROM pgbench_history")" = "$(($(wc -l <committed) * 100))|t" ] || fail "transactions are lost"
    "$programs/pg_amcheck" --install-missing --heapallindexed
    loads=("$postgres")
    kill "$postgres"
    end_loads
    "$programs/pg_checksums" -D other/data >/dev/null
    ! grep -E 'WARNING|ERROR|PANIC' load.postgres || fail "PostgreSQL has met an error"
    echo "$(wc -l <committed)00 transactions, $(wc -l <copied) copies"
}

start_cluster
cluster mount "$work/other" >/dev/null
mkdir other/top bound
echo kept >other/kept
sync other/kept
gabion snapshot create / first >/dev/null
ln -s "$real" program
touch client.conf

echo "upgrades and crashes"
./program "$source" mnt -o "$options,writeback_time=60s"
note_parent
mount --bind "$mnt/top" bound
wait_until 60 eval 'gabion mounts | contains " $mnt "' || fail "the mount is not listed"
id=$(gabion mounts | grep " $mnt " | cut -d' ' -f1)
check upgrade upgraded
wait_until 60 is_listed_as "$id" || fail "the mount has lost its id: $(gabion mounts)"
check crash crashed
touch bound/open
[ -e other/top/open ] || fail "a bind mount has not survived"
umount -i bound
expect_error "not the mount point" "$real" --upgrade "$mnt/top"
expect_error "not permitted" setpriv --reuid=nobody getfattr -n system.gabion.upgrade "$mnt"
for fate in lost delivered; do
    rm program
    printf '#!/bin/sh\nexec python3 "%s" %s "%s" "$@"\n' "$here/handover_kill.py" $fate "$real" >program
    chmod +x program
    upgrade >said 2>&1 &
    wait_until 60 has_ended $! || fail "no reply after the death of the old process, whose message was $fate"
    grep -q "$([ $fate = lost ] && echo Input/output || echo upgraded from)" said || fail "$fate: $(cat said)"
    touch "$mnt/$fate"
done
ln -sf /bin/false program
echo nonsense >client.conf
kill -9 "$(cat "$pid_file")"
wait_until 60 touch "$mnt/again" || fail "a crash needs the program or the client.conf that is installed"
: >client.conf
ln -sf "$real" program
upgrade
kill "$parent"
expect_end "$parent"

echo "in the foreground, with programs that fail"
./program "${source}top" mnt -f -o "$options" &
command=$!
wait_until 60 test -e "$mnt/open" || fail "no mount"
exec 3>>"$mnt/open"
mv other/top other/moved
upgrade
echo nonsense >client.conf
fails_to_upgrade client.conf
printf '[client]\ntimeout = %s\n' "$(sized 60s 5s)" >client.conf
upgrade
rm program
fails_to_upgrade "cannot start"
fails_to_upgrade "has exited" "exit 1"
fails_to_upgrade "has exited" 'printf "\0" >&$peer; head -c1 <&$peer >/dev/null'
fails_to_upgrade "did not respond" 'printf "\0" >&$peer; sleep 1000'
! is_long_form || fails_to_upgrade "did not respond" "sleep 1000"
exec 3>&-
: >client.conf
kill $command || fail "the command has ended with an upgrade"
wait $command
expect_end $command

echo "by descriptor"
expect_error "not an open descriptor" ./program "$source" /dev/fd/7 7</dev/null
exec 7<>/dev/fuse
expect_error "has not been mounted" ./program "$source" /dev/fd/7
mount -i -t fuse.gabion -o fd=7,rootmode=40000,user_id=0,group_id=0 gabion "$mnt"
./program "$source" /dev/fd/7 -o "$options,ro"
exec 7>&-
note_parent
upgrade
kill -9 "$(cat "$pid_file")"
wait_until 60 grep -qx kept "$mnt/kept" || fail "the descriptor is not served"
expect_error "Read-only" rm "$mnt/kept"
expect_error "Read-only" truncate -s 0 "$mnt/kept"
umount -i "$mnt"
expect_end "$parent"

if is_long_form; then
    echo "PostgreSQL and rsync"
    ./program "$source" mnt -o "$options"
    run_applications
fi
check_metadata
