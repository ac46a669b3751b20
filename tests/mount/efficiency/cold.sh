#!/bin/bash
# How much a mount that knows nothing yet asks for, counted by its metrics: RPCs
# by method, and the CPU time of the mount and of the nodes.
#
#   DIRS=n FILES=n      directories, and files in each
#
# And what was fetched ahead does not hide what another mount has done from who must know.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread
n_dirs=${DIRS:-$(sized 10 20)}
n_files=${FILES:-50}
total=$((n_dirs * n_files))
own=$((port + 10007))
MOUNT_OPTIONS=metrics=127.0.0.1:$own

# RPCs that ask for the tree. Others tell each shard of the session, once; are about
# statfs(2); or go on by themselves, however idle the mount is.
questions='Lookup|GetAttr|ReadDir|GetLayout|GetBlock'

scrape() {
    python3 "$helpers/metrics.py" "$own" |
        sed -n 's/^gabion_rpc_sent_seconds_count{method="\(.*\)"} /\1 /p' | sort
}

# Milliseconds of CPU that the processes have used whose pids are read.
cpu() {
    local pid
    while read -r pid; do
        sed 's/^.*) //' "/proc/$pid/stat"
    done | awk '{n += $12 + $13} END {print n * 10}'
}

nodes_cpu() {
    cat "$work"/cluster/node*/pid | cpu
}

# count NAME MOST COMMAND...: it asks at most MOST questions.
count() {
    local name=$1 most=$2 mount nodes n
    shift 2
    scrape >"$work/before"
    mount=$(mount_pid | cpu)
    nodes=$(nodes_cpu)
    "$@" >"$work/out" || fail "$name"
    mount=$(($(mount_pid | cpu) - mount))
    nodes=$(($(nodes_cpu) - nodes))
    scrape >"$work/after"
    join -a 2 -e 0 -o 0,1.2,2.2 "$work/before" "$work/after" |
        awk '$3 > $2 {print $1, $3 - $2}' >"$work/rpcs"
    n=$(awk -v wanted="^($questions)$" '$1 ~ wanted {n += $2} END {print n + 0}' "$work/rpcs")
    echo "$name: $n questions, CPU of mount and nodes $mount + $nodes ms: $(paste -sd, "$work/rpcs")"
    [ "$n" -le "$most" ] || fail "$name: $n questions, not $most at most"
}

# cold DO TREE SIZE
cold() {
    python3 "$helpers/cold.py" "$1" "$mnt/$2" "$n_dirs" "$n_files" "$3"
}

up_and_mount
mkdir "$mnt/tree" "$mnt/larger" "$work/copy"
cold make tree 4096
cold make larger 24576
rsync -a "$mnt/tree/" "$work/copy/"

# Alone on a machine it is one question for each directory, two to read its files,
# and none the second time. On a busy one leaders change, and leases end with that.
remount
count "find -ls" $((2 * n_dirs + 5)) find "$mnt/tree" -ls
count "find -ls again" $((n_dirs / 2)) find "$mnt/tree" -ls
remount
count "rsync, nothing to do" $((2 * n_dirs + 5)) rsync -a "$work/copy/" "$mnt/tree/"
remount
count "stat" $((total / 8)) cold stat tree 4096
remount
count "read" $((total / 4)) cold read tree 4096
count "read again" $((total / 8)) cold read tree 4096
remount
count "read in random order" $((total / 6)) cold shuffle tree 4096
remount
count "read larger ones" $((total * 3 / 4)) cold read larger 24576

# A walk within one shard fetches many directories, and their layouts, at a time.
mkdir -p "$mnt"/x/y/z/{1..10}/{1..10}
for dir in "$mnt"/x/y/z/*/*; do
    echo data | tee "$dir"/{1..4} >/dev/null
done
remount
count "find -ls, small directories" 35 find "$mnt/x" -ls
remount
count "tar, small directories" 90 tar -C "$mnt" -c x

# The mount stays ahead of a reader, which itself would need three requests for these files.
has_prefetched() {
    scrape | awk '$1 == "GetLayout" {n = $2} END {exit n < 5}'
}
mkdir "$mnt/flat"
echo data | tee "$mnt"/flat/{1..400} >/dev/null
remount
ls -l "$mnt/flat" >"$work/out"
cat "$mnt"/flat/{1..160} >"$work/out"
wait_until 30 has_prefetched || fail "no layouts are fetched in the background"

# It stays within the tree that is being read, also if it knows the names beside that.
mkdir -p "$mnt"/x/y/z/both/{read,unread}/{1..3}
echo data | tee "$mnt"/x/y/z/both/read/{1..3}/{1..60} >/dev/null
head -c 100000 /dev/zero | tee "$mnt"/x/y/z/both/unread/{1..3}/{1..5} >/dev/null
remount
stat "$mnt"/x/y/z/both/{read,unread}/{1..3}/1 >"$work/out"
questions=GetBlock count "read one of two trees" 0 cat "$mnt"/x/y/z/both/read/{1..3}/{1..60}

# What is changed goes to the shards in few messages, each of them a commit.
remount
questions=Submit count "cp -a" $((total / 4)) cp -a "$mnt/tree" "$mnt/tree2"
remount
[ "$(fingerprint "$mnt/tree")" = "$(fingerprint "$mnt/tree2")" ] || fail "cp -a has made something else"
mkdir -p "$mnt"/a/b/c/{1..100}/d # at one shard
remount
find "$mnt/a" >"$work/out"
questions=Submit count "rm -r" 80 rm -r "$mnt/a"

# take FILE: it is new.
take() {
    python3 -c 'import os, sys; os.open(sys.argv[1], os.O_CREAT | os.O_EXCL)' "$1"
}

other=$work/other
cluster mount "$other" >/dev/null
for _ in 1 2 3 4 5; do # the kernel may look it up once more, or not
    take "$other/tree/d00/lock"
    ls -l "$mnt/tree/d00" >"$work/out"
    grep -q lock "$work/out" || fail "the lock is not listed"
    rm "$other/tree/d00/lock"
    take "$mnt/tree/d00/lock" || fail "a lock that was given back is not free"
    rm "$mnt/tree/d00/lock"
done

# A change by another mount costs one RPC, not the directory's listing.
stat_while_adding() {
    local i
    for i in {1..10}; do
        take "$other/busy/new$i"
        stat "$mnt"/busy/{1..3000..50} "$mnt/busy/new$i"
    done
}
mkdir "$other/busy"
touch "$other"/busy/{1..3000}
ls -l "$mnt/busy" >"$work/out"
count "stat in a busy directory" 100 stat_while_adding

MOUNT_OPTIONS=attr_timeout=400
remount
touch "$other/tree/d00/new"
(
    cd "$mnt/tree/d00" # so that its own name is not looked up again
    ls -l >"$work/out"
    rm "$other/tree/d00/new"
    [ ! -e new ]
) || fail "a name is believed in that is gone"
cluster umount "$other"
