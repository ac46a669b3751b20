#!/bin/bash
# A full backup and five increments in a folder. After the cluster is gone, they are
# extracted locally, and then restored into a new cluster with other shards.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh"

store=$work/store

offline() {
    env -u GABION_CLUSTER "$build/ctl/gabion" "$@"
}

# refused TEXT COMMAND...: as expect_error, without the progress of a slow machine
refused() {
    expect_error "$@" --json
}

# same ORIGINAL COPY
same() {
    local slash='' differences
    [ ! -d "$1" ] || slash=/
    differences=$(rsync -aHAXcni --modify-window=-1 --delete "$1$slash" "$2")
    [ -z "$differences" ] || fail "$2 differs from $1: $differences"
}

overwrite() {
    head -c 4096 /dev/urandom | dd of="$1" bs=4096 seek="$2" conv=notrunc status=none
}

step0() {
    mkdir -p a/b/c x/y gone/deep
    head -c 3M /dev/urandom >a/large
    truncate -s 64M x/sparse
    overwrite x/sparse 9000
    for name in a/b/c/{1..20} x/y/{1..5} gone/deep/file $'odd \n\xff'; do
        echo "$name" >"$name"
    done
    ln a/b/c/1 x/link
    ln -s ../nowhere a/symlink
    mkfifo a/fifo
    setfacl -m u:1234:rw a/large a/fifo
    setfacl -d -m g:77:rx a/b
    setfattr -n user.old -v 1 . a/large
    touch -d '1960-01-01 00:00:00.5' x/y/1
    if chown -h 2001:2002 a/symlink x/y/2 2>/dev/null; then
        chmod 6755 x/y/2
    fi
    if mknod "$work/device" c 240 300 2>/dev/null; then
        mknod x/device c 240 300
    fi
}

step1() {
    overwrite a/large 100
    mv a swap && mv x a && mv swap x
    rm -r gone
}

step2() {
    mv x/b b && mv x b/c/x
    fallocate -p -o 1M -l 1M b/c/x/large
    setfattr -x user.old b/c/x/large
}

step3() {
    truncate -s 2500000 b/c/x/large
    mv b/c/2 b/c/1
    ln a/link b/link && ln a/link b/c/link
    rm b/c/3 && mkdir b/c/3
}

step4() {
    truncate -s 4M b/c/x/large
    mv a/sparse b/c/3/
    echo more >>a/link
    setfacl -k b
}

step5() {
    overwrite b/c/x/large 900
    setfattr -n user.new -v 2 b/c/4
    chmod 400 b/c/4
    echo new >b/new
}

# back_up NAME [OPTION...]
back_up() {
    gabion snapshot create /data "$1" >/dev/null
    gabion send "/data@$1" --to "$store" "${@:2}"
}

# expect_stored 'KIND NAME ...'
expect_stored() {
    local found
    found=$(offline verify "$store" | sed -nE 's/.* ok .* (full|inc).*@(\w+).*/\1 \2/p' | xargs)
    [ "$found" = "$1" ] || fail "the backups are '$found', not '$1'"
}

# check_paths DIRECTORY COMMAND...: restore parts of the tree there
check_paths() {
    "${@:2}" "$1/subtree" --from "$store" --path b
    same "$work/s5/b" "$1/subtree"
    [ "$(stat -c %b "$1/subtree/c/3/sparse")" -lt 4096 ] || fail "a hole was filled"
    "${@:2}" "$1/file" --from "$store" --path /data/b/c/x/large
    same "$work/s5/b/c/x/large" "$1/file"
    "${@:2}" "$1/removed" --from "$store" --path gone/deep/file --snapshot s0
    same "$work/s0/gone/deep/file" "$1/removed"
    refused "does not contain 'gone'" "${@:2}" "$1/none" --from "$store" --path gone
    refused "already exists" "${@:2}" "$1/file" --from "$store" --path b/new
    [ "$(find "$1" -mindepth 1 -maxdepth 1 | wc -l)" = 3 ] || fail "left over: $(ls -A "$1")"
}

short_form_cluster 3 4
up_and_mount
mkdir "$mnt/data" "$mnt/other"
for i in {0..5}; do
    (cd "$mnt/data" && "step$i")
    back_up "s$i" --part-size 256K
    cp -a "$mnt/data" "$work/s$i"
done
gabion send /data@s5 --to "$store" | grep '^already stored'
expect_stored "full s0 inc s1 inc s2 inc s3 inc s4 inc s5"
[ "$(cat "$store"/0000000[2-6]*/* | wc -c)" -lt 65536 ] || fail "the increments are too large"
[ -z "$(find "$store" -perm /077)" ] || fail "other users can read the backups"
refused "newer snapshot s5" gabion send /data@s4 --to "$store"
refused backup- gabion snapshot delete /data@s5
gabion snapshot delete /data@s4
gabion snapshot create /other s
refused "has the backups of /data" gabion send /other@s --to "$store" --full --keep 1
refused "--keep needs --to" gabion send /data@s5 --keep 1
cluster down >/dev/null
rm -r "$work/cluster"

echo "without a cluster"
mkdir "$work/paths" "$work/copy0"
setfacl -d -m u:99:rwx "$work/paths" "$work/copy0"
for i in {0..5}; do
    offline receive --local "$work/copy$i" --from "$store" --snapshot "s$i"
    same "$work/s$i" "$work/copy$i"
done
check_paths "$work/paths" offline receive --local
cat "$store"/00000001-*/* | offline receive --local "$work/piped"
same "$work/s0" "$work/piped"

echo "damage"
cp -a "$store" "$work/damaged"
parts=("$work"/damaged/00000001-*/*)
overwrite "${parts[1]}" 1
refused "6 of 6 backups cannot be restored" offline verify "$work/damaged"
offline receive --local "$work/rest" --from "$work/damaged" 2>"$work/said" && fail "the damage is not reported"
grep checksum "$work/said"
grep 'cannot restore the ' "$work/said"
rm "${parts[1]}"
refused "are missing" offline verify "$work/damaged" --list

echo "a new cluster"
short_form_cluster 1 2
up_and_mount
mkdir "$mnt/data"
refused "another cluster's" gabion send /data --to "$store" --keep 1
gabion receive /data --from "$store" --snapshot s2 2>&1 | contains "no snapshot schedules" || fail "what is left behind is not named"
same "$work/s2" "$mnt/data"
gabion receive /data --from "$store" --json | grep '"received_backups": *3'
gabion receive /data --from "$store" --json | grep '"received_backups": *0'
refused rollback gabion receive /data --from "$store" --force
same "$work/s5" "$mnt/data"
same "$work/s3" "$mnt/data/.snapshots/s3"
mkdir "$mnt/paths"
setfacl -d -m u:99:rwx "$mnt/paths"
check_paths "$mnt/paths" gabion receive

echo "it continues the chain; retention"
mv "$mnt/data/b/c" "$mnt/data/moved"
back_up s6 | grep 'incremental since s5'
offline receive --local "$work/copy6" --from "$store"
same "$mnt/data" "$work/copy6"
back_up s7 --keep 2
expect_stored "full s0 inc s1 inc s2 inc s3 inc s4 inc s5 inc s6 full s7"
back_up s8 --keep 2 2>&1 | contains "will delete 7 older backups" || fail "a new retention has no grace"
gabion send /data@s8 --to "$store" --keep 2 --no-grace
expect_stored "full s7 inc s8"
rm "$store"/00000008-*/*
back_up s9 --keep 1 --no-grace
expect_stored "full s9"

echo "a chain that repeats the names of its snapshots"
n_days=$(sized 3 103)
mkdir "$mnt/daily"
for i in $(seq "$n_days"); do
    echo "$i" >"$mnt/daily/file"
    [ "$i" -le 2 ] || gabion snapshot delete "/daily@day$((i % 2))"
    gabion snapshot create /daily "day$((i % 2))"
    gabion send "/daily@day$((i % 2))" --to "$work/daily"
done >/dev/null
gabion receive /days --from "$work/daily"
same "$mnt/daily" "$mnt/days/.snapshots/day1"
restored=("$mnt"/days/.snapshots/*)
[ ${#restored[@]} = $((n_days < 100 ? n_days : 100)) ] || fail "${#restored[@]} snapshots were restored"

echo "a job that takes its own snapshots"
job() {
    gabion send /job --to "$work/job" --keep 2 "$@"
}
status_has() {
    { gabion status || true; } | contains "$1"
}
expect_status() {
    wait_until 60 status_has "$1" || fail "the status lacks '$1': $(gabion status)"
}
mkdir "$mnt/job"
for i in 1 2 3; do
    echo "$i" >"$mnt/job/file"
    job
done
offline receive --local "$work/job-copy" --from "$work/job"
own=("$mnt"/job/.snapshots/backup-*)
[ ${#own[@]} = 1 ] || fail "the job has left ${own[*]}"
same "$mnt/job" "$work/job-copy"
gabion verify "$work/job" --list
expect_status "backup of /job in .* old, never verified"
gabion verify "$work/job" --max-age 1s
expect_status "backup of /job in .* old, verified .* ago"
expect_status "verification of /job .* is late"
refused "nothing new was stored" gabion send "/job@${own[0]##*/}" --to "$work/job" --max-age 1s
rm "$work"/job/00000003-*/*
refused "are missing" gabion verify "$work/job"
expect_status "verification of /job .* has failed: parts"
rm -r "$work/job"
refused "have vanished" job
mkdir "$work/job"
refused "have vanished" job
expect_status "backup of /job .* has failed: .* vanished"
job --adopt
expect_status "backup of /job .* is late"
mv "$mnt/job" "$mnt/job.old" && mkdir "$mnt/job"
refused "a replaced /job" job
job --adopt
gabion volume convert /job
head -c 1M /dev/urandom >"$mnt/job/file"
(trap '' XFSZ && ulimit -f 64 && ! job) 2>&1 | contains "File too large"
job
job --forget
refused "records no backups" job --forget
! gabion snapshot list | contains /job || fail "snapshots are left: $(gabion snapshot list)"

echo "a half-received directory"
mkdir "$mnt/job/sub"
head -c 4M /dev/urandom >"$mnt/job/sub/large"
gabion snapshot create /job whole
gabion send /job@whole >"$work/stream"
! head -c 3M "$work/stream" | gabion receive /half || fail "half a stream is accepted"
gabion snapshot create /half torn
refused "half received" gabion send /half@torn --to "$work/half"
refused "half received" gabion send /half/sub@torn --to "$work/half"
rm -r "$mnt/half" "$mnt/job"

echo "random changes"
python3 "$here/stored_random.py" "$build/ctl/gabion" "$seed" "$(sized 4 40)" "$mnt" "$work"
check_metadata
