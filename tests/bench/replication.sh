#!/bin/bash
# gabion send and receive between two clusters, beside rsync -aHAX and sync between cold mounts
# of them. Prints a table. Needs root.
#
#   replication.sh BUILD-FOLDER [MIB [FILES [HUGE-MIB]]]
#
#   MIB        of the large files (256)
#   FILES      in the tree for 100 changes, and for the memory (10000)
#   HUGE-MIB   of the file in which 4 KiB change; it consists of clones (1024)
#   ROWS='large tree delay many huge slow recovery'   what to measure; delay repeats the first two
#   TREE=/usr/include   the ordinary tree
#   NODES=6 SHARDS=16   of each cluster
#   on_disk=1           the nodes keep their data on the disk, not in memory
#
# The full sizes are 1024 100000 10240, and for the memory also ROWS=many with 300000 files.
if [ -z "${GABION_BENCH_NETNS:-}" ]; then
    GABION_BENCH_NETNS=1 exec unshare --net --mount "$0" "$@"
fi
ip link set lo up
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../mount/lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
# shellcheck source=tests/bench/far_host.sh
. "$top/tests/bench/far_host.sh"
mib=${2:-256} n_files=${3:-10000} huge_mib=${4:-1024}
rows=${ROWS:-large tree delay many huge slow recovery}
N_NODES=${NODES:-6} N_SHARDS=${SHARDS:-16}
sender=("$build/ctl/gabion" send --cluster "127.0.0.1:$((port + 1))")
receiver=("$build/ctl/gabion" receive --cluster "127.0.0.1:$((port + 17))" --identity "$identities2/admin.pem")

# timed COMMAND...: sets $seconds
timed() {
    local begin=$EPOCHREALTIME
    "$@" >/dev/null
    seconds=$(awk -v begin="$begin" -v end="$EPOCHREALTIME" 'BEGIN { printf "%.2f", end - begin }')
}

# row MEASURE SECONDS OTHER OTHER-SECONDS
row() {
    echo "| $1 | $2 s | $3: $4 s | $(awk -v a="$2" -v b="$4" 'BEGIN { printf "%.2f", b / a }') |"
}

# with_peak FILE COMMAND...: write its peak memory in MiB to FILE
with_peak() {
    python3 -c 'import resource, subprocess, sys
subprocess.check_call(sys.argv[2:])
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10, file=open(sys.argv[1], "w"))' "$@"
}

# The ways of a first transfer: NAME TARGET
by_pipe() {
    with_peak "$work/sender" "${sender[@]}" "/$1@a" | with_peak "$work/receiver" "${receiver[@]}" "$2"
}

# The stream crosses the link in one connection, as with ssh.
by_stream() {
    "${sender[@]}" "/$1@a" | python3 -c 'import os, socket, sys
connection = socket.create_server(("127.0.0.1", int(sys.argv[1]))).accept()[0]
os.dup2(connection.fileno(), 1)
os.execvp("cat", ["cat"])' "$port" &
    remote timeout 3600 bash -c "until exec 3</dev/tcp/127.0.0.1/$port; do sleep 0.01; done 2>/dev/null; cat <&3" |
        "${receiver[@]}" "$2"
    wait $!
}

# Likewise, with a TCP send buffer that suffices for the link.
by_wide_stream() {
    local usual
    usual=$(sysctl -n net.ipv4.tcp_wmem)
    sysctl -qw net.ipv4.tcp_wmem="4096 16384 $((64 << 20))"
    by_stream "$@"
    sysctl -qw net.ipv4.tcp_wmem="$usual"
}

# The sender's requests cross the link, as those of a mirror do.
by_requests() {
    remote "${sender[@]}" "/$1@a" | "${receiver[@]}" "$2"
}

by_increment() {
    "${sender[@]}" "/$1@b" --since a | "${receiver[@]}" "/$1"
}

by_rsync() {
    rsync -aHAX --delete "$mnt/$1/" "$mnt2/rsync-$1/"
    sync -f "$mnt2"
}

# beside_rsync MEASURE WAY NAME
beside_rsync() {
    local own
    remount
    cluster2 umount "$mnt2"
    cluster2 mount "$mnt2" >/dev/null
    timed "$2" "$3" "/$3"
    own=$seconds
    timed by_rsync "$3"
    row "$1" "$own" rsync "$seconds"
}

# first_transfer NAME DESCRIPTION
first_transfer() {
    gabion snapshot create "/$1" a >/dev/null
    beside_rsync "first transfer, $2" by_pipe "$1"
    echo "| memory of sender and receiver | $(cat "$work/sender") and $(cat "$work/receiver") MiB | | |"
}

# discard NAME: a first transfer
discard() {
    gabion2 snapshot delete "/$1@a" >/dev/null
    rm -rf "${mnt2:?}/$1" "$mnt2/rsync-$1"
}

# with_delay NAME: check and discard its copy; then repeat the transfer over the link
with_delay() {
    local way delay near
    must_be_equal "$mnt/$1" "$mnt2/$1"
    discard "$1"
    [[ $rows == *delay* ]] || return 0
    for way in stream wide_stream requests; do
        for delay in 0 50; do
            near=$seconds
            link_up $delay
            timed "by_$way" "$1" "/$1"
            link_down
            discard "$1"
        done
        row "50 ms for the ${way/_/ }" "$seconds" "no delay" "$near"
    done
}

# stream_size MEASURE NAME OLDER NEWER
stream_size() {
    gabion snapshot create "/$2" "$4" >/dev/null
    echo "| stream after $1 | $("${sender[@]}" "/$2@$4" --since "$3" | wc -c) bytes | | |"
}

measure_large() {
    local i
    for i in 1 2 3 4; do
        head -c $((mib / 4))M /dev/urandom >"$mnt/large/$i"
    done
    first_transfer large "$mib MiB in large files"
    with_delay large
}

measure_tree() {
    cp -a "${TREE:-/usr/include}/." "$mnt/tree"
    first_transfer tree "a tree of $(find "$mnt/tree" | wc -l) files"
    with_delay tree
}

measure_many() {
    local i
    python3 -c 'import os, sys
for i in range(int(sys.argv[2])):
    if i % 100 == 0: os.makedirs(f"{sys.argv[1]}/{i // 100}")
    with open(f"{sys.argv[1]}/{i // 100}/{i}", "wb") as file: file.write(os.urandom(200))' "$mnt/many/top" "$n_files"
    first_transfer many "$n_files small files"
    for ((i = 0; i < n_files; i += n_files / 100)); do
        echo more >>"$mnt/many/top/$((i / 100))/$i"
    done
    gabion snapshot create /many b >/dev/null
    beside_rsync "100 changes among them" by_increment many
    mv "$mnt/many/top" "$mnt/many/renamed"
    stream_size "renaming their tree" many b c
}

measure_huge() {
    python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
size = os.write(fd, os.urandom(16 << 20))
while size < int(sys.argv[2]) << 20: size += os.copy_file_range(fd, fd, 16 << 20, 0, size)' "$mnt/huge/file" "$huge_mib"
    gabion snapshot create /huge a >/dev/null
    dd if=/dev/urandom of="$mnt/huge/file" bs=4k seek=$((huge_mib * 100 + 1)) count=1 conv=notrunc status=none
    stream_size "overwriting 4 KiB of $huge_mib MiB" huge a b
}

# A link of 10 Mbit/s, and a mirror's own limit.
measure_slow() {
    head -c 50M /dev/urandom >"$mnt/slow/file"
    gabion snapshot create /slow a >/dev/null
    link_up 50
    tc qdisc add dev near root tbf rate 10mbit burst 128k latency 100ms
    timed by_requests slow /slow
    link_down
    row "50 MiB over 10 Mbit/s" "$seconds" "that rate" 41.94
    add_mirror2 "127.0.0.1:$((port + 1)):/slow" /limited --bandwidth 5M >/dev/null
    timed gabion2 mirror run --once
    gabion2 mirror remove /limited >/dev/null
    row "50 MiB with --bandwidth 5M" "$seconds" "that rate" 10
}

# The greatest age of a mirror's recovery point, while 1 MiB is written each second.
measure_recovery() {
    local age worst=0 end=$((SECONDS + 150))
    gabion snapshot schedule /recovery --every 1m --last 3 >/dev/null
    add_mirror2 "127.0.0.1:$((port + 1)):/recovery" /recovery >/dev/null
    start_mirror $((port + 17))
    while [ $SECONDS -lt $end ]; do
        head -c 1M /dev/urandom >"$mnt/recovery/$SECONDS"
        age=$(gabion2 status --json | python3 -c 'import json, sys
print(json.load(sys.stdin)["mirrors"]["age_ms"])')
        worst=$((age > worst ? age : worst))
        sleep 1
    done
    stop_mirror
    echo "| oldest recovery point, with a snapshot every minute | $((worst / 1000)) s | | |"
}

up_and_mount --set-node metrics=no
up_and_mount2 --set-node metrics=no --nodes "$N_NODES" --shards "$N_SHARDS"
admit_mirrors
wait_healthy "at the start" # elections are not what is measured
wait_until 120 gabion2 status >/dev/null || fail "the second cluster is not healthy"
echo "| measure | result | compared with | times as fast |"
echo "|---|--:|--:|--:|"
for name in ${rows/delay/}; do
    mkdir "$mnt/$name"
    "measure_$name"
done
