# Sourced by stored_release.sh: makes the programs in $build write a cluster, and cuts its power.
#
# A shard's database is not synced when it applies an entry, but later, by a background task that only
# the trimming of the log waits for. A power cut can therefore take a database back to any state since
# its log's snapshot, while the synced log and blocks stay. Nodes 1 to 4 lose all that their databases
# have applied. Nodes 5 and 6 lose nothing, so they have the rows as the release has written them.
#
# Some ops depend on the timing of background jobs. If one is missing, no archive is written: try again.
#
# shellcheck shell=bash disable=SC2154

lagging_nodes=(1 2 3 4)
other=$work/other

gabion_here() {
    GABION_CLUSTER=127.0.0.1:$((port + 1)) "$build/ctl/gabion" "$@"
}

has_logged_ops() {
    python3 "$here/stored_logs.py" "$work/cluster" "$manifest/ops" --has "$@" 2>/dev/null
}

# await_ops OP...: the redo log may hide an entry for 10 s
await_ops() {
    wait_until 60 has_logged_ops "$@" || fail "the logs lack one of: $*"
}

# keep_databases SHARD NODE...: without the write-ahead log, which has not been synced yet
keep_databases() {
    local node db
    for node in "${@:2}"; do
        db=cluster/node$node/data/meta/shard-$1.db
        mkdir -p "$work/early/${db%/*}"
        [ ! -e "$work/$db" ] || cp "$work/$db" "$work/early/$db"
        [ ! -e "$work/$db-seal" ] || cp -p "$work/$db-seal" "$work/early/$db-seal"
    done
}

# The mounts lose it too.
cut_power() {
    local node pids
    mapfile -t pids < <(cluster pids)
    pause_processes "${pids[@]}"
    kill -KILL "${pids[@]}"
    for node in "${pids[@]}"; do
        wait_until 60 has_ended "$node"
    done
    for node in "${lagging_nodes[@]}"; do
        rm -f "$work/cluster/node$node"/data/meta/shard-*.db-{wal,shm}
    done
}

# A group that is idle for 3 s trims its log, so this keeps both shards busy.
append_lines() {
    local line dir
    for ((line = 1; ; line++)); do
        for dir in "$work"/load/load?; do
            echo $line >>"$dir/lines"
            sync "$dir/lines" "$dir"
            [ -e "$work/hurry" ] || sleep 0.4
        done
        echo $line >>"$work/acknowledged"
    done
}

# Only `gabion recover` makes a Leap. The other replicas of that shard are then replaced.
start_and_recover() {
    local node others=()
    (umask 077 && echo "1 $(openssl rand -hex 32)" >"$work/data.key")
    cluster up --set orphan_after=5 --set-node "keys=$work/data.key" >/dev/null
    [ "$level" -eq 0 ] || wait_until 120 shards_have_level "$level" || fail "the feature level does not rise"
    [ "$level" -gt 0 ] || wait_healthy "at first"
    cut_power
    for node in "${lagging_nodes[@]}"; do
        if [[ -z ${recovered:-} && -e $work/cluster/node$node/data/meta/shard-1.db ]]; then
            recovered=$node
        else
            others+=("$node")
        fi
    done
    gabion_here recover --config "$work/cluster/node$recovered/storaged.conf" --shards 1 >/dev/null
    keep_databases 0 "${lagging_nodes[@]}"
    keep_databases 1 "$recovered"
    start_nodes "${lagging_nodes[@]}" # no group is idle while a member is down
    [ "$level" -eq 0 ] || mounts_need dir_placement=spread
    cluster mount "$work/load" >/dev/null
    mkdir "$work"/load/load{1..4}
    append_lines 2>"$work/load.lines" &
    loads+=($!)
    start_nodes 5 6
    wait_healthy "after the recovery"
    keep_databases 1 "${others[@]}"
}

write_kept() {
    local dir size kept=$mnt/kept
    mkdir "$kept" "$kept"/{coded,copies,encrypted,compressed}
    gabion_here policy "$kept/copies" copies:3
    gabion_here policy "$kept/encrypted" default,encrypted
    [ "$level" -lt 2 ] || wait_until 60 gabion_here policy "$kept/compressed" default,zstd
    for dir in "$kept"/*; do
        for size in 100 20000; do
            make_file "$dir/$size" $size
        done
    done
    make_file "$kept/coded/large" 1100000
    sync "$kept"/*/*
    cp "$kept"/coded/{large,clone}
    echo overwritten | dd of="$kept/coded/large" bs=1 seek=500000 conv=notrunc status=none
    dd if="$kept/coded/20000" of="$kept/coded/sparse" bs=1M seek=3 status=none
    ln "$kept"/coded/100 "$kept"/copies/linked
    ln -s coded/100 "$kept/symlink"
    setfattr -n user.release -v "$release" "$kept/coded/100"
    sync "$kept"/*/*
}

# change_files DIR NEXT: some of the pairs are in different shards
change_files() {
    local dir=$1 next=$2 name=${1##*/}
    mkdir "$dir"/{moved,removed}
    mkfifo "$dir/fifo"
    make_file "$dir/small" 200
    make_file "$dir/large" 300000
    make_file "$dir/victim" 300000
    sync "$dir"/{small,large,victim}
    cp "$dir/large" "$next/$name.clone"
    cp "$dir/victim" "$next/$name.brief"
    ln "$dir/small" "$next/$name.link"
    mv "$dir/moved" "$next/$name.moved"
    echo new >"$dir/new"
    sync "$dir/new" "$next/$name".*
    exec 3<"$dir/victim"
    mv "$dir/new" "$dir/victim"
    sync "$dir"
    exec 3<&-
    mv "$dir/victim" "$next/$name.renamed"
    rm "$next/$name.brief"
    rmdir "$dir/removed"
    fallocate --punch-hole -o 4096 -l 8192 "$dir/large"
    fallocate -l 400000 "$dir/large"
    truncate -s 280000 "$next/$name.clone"
    chown 12:34 "$dir/small"
    setfacl -m u:56:r "$dir/large"
    setfattr -n user.kept -v "$name" "$dir/small"
    setfattr -n user.removed -v "$name" "$dir/small"
    sync "$dir/small"
    setfattr -x user.removed "$dir/small"
    sync "$dir" "$next"
}

# A mount with leases merges these ops into others, or refuses them itself.
use_mount_without_leases() {
    cluster mount "$other" leases=no >/dev/null
    flock -s "$mnt/a/small" flock -s "$other/a/small" cat "$mnt"/?/large >/dev/null
    fallocate --punch-hole -o 20000 -l 100 "$other/c/large"
    ! rmdir "$other"/{a..d} 2>/dev/null || fail "directories with entries were removed"
    cluster umount "$other"
}

# A mount dies with data that it has not committed.
leave_orphans() {
    local options=writeback_time=60s
    [ "$level" -lt 4 ] || options+=,syncfs=no
    cluster mount "$other" $options >/dev/null
    python3 -c 'import os, sys, time, crashes
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT), b"lost" * (3 << 18))
time.sleep(2)
crashes.crash_machine(int(sys.argv[2]))' "$other/b/orphan" "$(mount_pid "$other")"
    umount -l "$other"
    wait_until 90 has_refused_orphans || fail "no object is refused"
    rm -f "$mnt/b/orphan"
    [ "$level" -eq 0 ] || gabion config set orphan_after 1h >/dev/null
}

has_refused_orphans() {
    gabion scrub --now >/dev/null && gabion scrub --json | contains '"orphans": *[1-9]'
}

# A client that crashes loses the report of a close.
loses_a_close() {
    python3 -c 'import os, sys, time
with open(sys.argv[1], "ab", buffering=0) as file:
    file.write(b"line\n")
    os.fsync(file.fileno())
time.sleep(0.005)
os.kill(int(sys.argv[2]), 9)' "$other/a/unreported" "$(mount_pid "$other")"
    wait_until 20 has_logged_ops confirm_closes
}

use_feed() {
    gabion watch / --cursor "$work/cursor" --once
    echo closed >"$mnt/a/closed"
    sync "$mnt/a/closed"
    [ "$level" -ge 6 ] || return 0
    cluster mount "$other" respawn >/dev/null
    wait_until 100 loses_a_close || fail "no close is confirmed"
    cluster umount "$other"
}

move_data() {
    local down=(6)
    gabion_here policy "$mnt/b/large" copies:3
    if [ "$level" -ge 2 ]; then
        gabion config set rewrite_after 1s >/dev/null
        gabion shards move 100-199 1 >/dev/null
        gabion config set rewrite_after 10min >/dev/null
    fi
    [ "$level" -lt 6 ] || down+=(5) # for a narrow code
    signal_nodes KILL "${down[@]}"
    make_file "$mnt/c/degraded" 30000
    sync "$mnt/c/degraded"
    rm -r "$work/cluster/node6/data/blocks"
    start_nodes "${down[@]}"
    gabion node weight 1 30 >/dev/null
    await_ops claim_object move_extents settle_files set_layout mark_objects settle_objects
    wait_until 180 gabion repair >/dev/null || fail "the repair does not end"
}

# take_snapshot NAME [OLDER]: of /kept, with its stream and its stored backup
take_snapshot() {
    gabion snapshot create /kept "$1"
    fingerprint "$mnt/kept/.snapshots/$1" >"$manifest/$1.snapshot"
    gabion send "/kept@$1" ${2:+--since "$2"} --plaintext >"$work/backups/$1.stream"
    gabion send "/kept@$1" --to "$work/backups/stored" --key-file "$work/backups/key"
}

use_snapshots() {
    (umask 077 && openssl rand -hex 32 >"$work/backups/key")
    take_snapshot old
    rm "$mnt/kept/copies/20000"
    mv "$mnt"/kept/{compressed,renamed}
    echo appended | tee -a "$mnt"/kept/coded/{100,20000} >/dev/null
    take_snapshot new old
    gabion quota set /a --bytes 1G >/dev/null
    gabion trash set /d --keep 3650d >/dev/null
    rm "$mnt/d/large"
}

use_gateway() {
    cluster s3 >"$work/s3"
    grep _KEY "$work/s3" >"$manifest/s3.keys"
    # shellcheck disable=SC1091
    (. "$work/s3" && python3 "$here/record_s3.py" "$level" >"$manifest/s3")
    cluster stop s3
}

has_acknowledged() {
    [ "$(tail -n 1 "$work/acknowledged")" -ge "$1" ]
}

write_archive() {
    cp -a "$work/early/cluster" "$work"
    tail -n 1 "$work/acknowledged" >"$manifest/lines"
    python3 "$here/stored_logs.py" "$work/cluster" "$manifest/ops"
    sed -i "s,$work,WORK," "$work"/cluster/node*/storaged.conf
    find "$work"/cluster/node*/data/meta -type f -exec fallocate --dig-holes {} \;
    # Files of one name resemble each other, so they compress best side by side.
    (cd "$work" && find manifest backups data.key cluster/cluster.conf cluster/node*/{storaged.conf,data} \
        ! -name '*-shm' -printf '%y %f\t%p\n' | sort -s -k1,1 -k2,2 | cut -f2 | tar -cS --no-recursion -T -) |
        xz --lzma2=preset=6,dict=64MiB,mf=hc4,depth=24 >"$archive"
}

record() {
    local dir next=d
    mkdir "$manifest" "$work/backups"
    ops_in_git >"$manifest/ops"
    start_and_recover
    cluster mount "$mnt" >/dev/null
    write_kept
    mkdir "$mnt"/{a..d}
    for dir in {a..d}; do
        change_files "$mnt/$dir" "$mnt/$next"
        next=$dir
    done
    use_mount_without_leases
    [ "$level" -lt 3 ] || use_snapshots
    [ "$level" -lt 2 ] || use_gateway
    leave_orphans
    [ "$level" -lt 5 ] || use_feed
    move_data
    [ "$level" -lt 2 ] || await_ops end_loans
    cluster umount "$mnt"
    cluster mount "$mnt" ro,noatime >/dev/null
    list_files >"$manifest/files"
    cluster umount "$mnt"
    gabion backup "$work/backups/metadata" >/dev/null
    [ "$level" -lt 3 ] || await_ops change_hold
    check_loads "before the cut"
    touch "$work/hurry"
    wait_until 60 has_acknowledged $(($(tail -n 1 "$work/acknowledged") + 3)) || fail "the load has stopped"
    cut_power
    wait "${loads[0]}" || true
    write_archive
}
