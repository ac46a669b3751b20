#!/bin/bash
# The flags of chattr and birth times: on two mounts, and in every kind of copy.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
[ "$(id -u)" -eq 0 ] || exit 77
N_NODES=1 N_SHARDS=2 MOUNT_OPTIONS=btime
other=$work/other data=$mnt/data

flags_in() {
    (cd "$1" && find . ! -type l -exec lsattr -d {} + | sort -k2 && find . -type f -exec cksum {} + | sort)
}

state_of() {
    flags_in "$1"
    (cd "$1" && find . -exec stat -c '%n %.9W' {} + | sort)
}

# must_match DIRECTORY [HOW]
must_match() {
    diff <("${2:-state_of}" "$data") <("${2:-state_of}" "$1") || fail "$1 differs"
}

# transfer SNAPSHOT [OPTION...]
transfer() {
    gabion snapshot create /data "$1" >/dev/null
    gabion send "/data@$1" "${@:2}" | gabion receive /copy >/dev/null
    gabion send "/data@$1" --to "$work/backups" >/dev/null
    gabion2 mirror run --once >/dev/null
    must_match "$data/.snapshots/$1"
    must_match "$mnt/copy"
    must_match "$mnt2/mirror"
}

up_and_mount
cluster2 up --nodes 1 --shards 2 >/dev/null
mkdir -p "$other" "$mnt2"
cluster mount "$other" btime >/dev/null
cluster2 mount "$mnt2" btime >/dev/null
python3 -B "$here/chattr.py" "$mnt" "$other"

mkdir -p "$data"/{closed,logs,gone}
before=$(date +%s)
for name in closed/file logs/log gone/file plain; do
    head -c 9000 /dev/urandom >"$data/$name"
done
ln "$data/closed/file" "$data/link"
ln -s plain "$data/symlink"
touch -d 2001-01-01 "$data/plain"
if has_linux 6.6; then
    [ "$(stat -c %W "$data/plain")" -ge "$before" ] || fail "no birth time: $(stat "$data/plain")"
fi
expect_error "not supported" chattr +S "$data/plain"
chattr +c +d "$data/plain" "$data/logs"
exec 3<>"$data/logs/log"
chattr -R +a "$data/logs"
expect_error "not permitted" sh -c 'echo early | cat >&3'
exec 3>&-
chattr -R +i "$data/closed" "$data/gone"
chattr +i "$data"
must_match "$other/data"

echo "a conversion, and a new client process"
before=$(state_of "$data")
gabion volume convert /data --yes >/dev/null
"$build/fusefs/gabion-fusefs" --upgrade "$mnt" >/dev/null
[ "$(state_of "$data")" = "$before" ] || fail "the volume differs"
expect_error "not permitted" rm "$data/logs/log"

echo "receivers change and remove protected files"
admit_mirrors
add_mirror2 "127.0.0.1:$((port + 1)):/data" /mirror >/dev/null
transfer one
chattr -i "$data" "$data/link"
chattr -R -i "$data/gone"
mv "$data/gone/file" "$data/logs/moved"
rmdir "$data/gone"
echo changed | tee "$data/link" "$data/logs/new" >>"$data/logs/log"
chattr -d "$data/plain" "$data/logs/new"
chattr +i "$data/link" "$data/plain"
transfer two --since one
expect_error "Read-only" chattr -i "$mnt2/mirror/plain"
gabion2 mirror promote /mirror >/dev/null
expect_error "not permitted" rm "$mnt2/mirror/plain"

echo "restores"
gabion snapshot restore /data@two /restored >/dev/null
must_match "$mnt/restored"
expect_error "append-only" gabion snapshot restore /data@two /restored/logs/more
gabion receive --from "$work/backups" /received >/dev/null
must_match "$mnt/received"
gabion receive --from "$work/backups" --path closed /part >/dev/null
data=$data/closed must_match "$mnt/part"
gabion receive --from "$work/backups" --local "$mnt2/local" >/dev/null
must_match "$mnt2/local" flags_in

echo "a rollback respects the present flags, and sets those of the snapshot"
! gabion snapshot rollback /data@one >"$work/said" 2>&1 || fail "the rollback reports no problem"
grep -q "cannot change /data/logs/log" "$work/said" || fail "$(cat "$work/said")"
cmp "$data/link" "$mnt/copy/link"
cmp "$data/logs/log" "$mnt/copy/logs/log"
find "$data" ! -type l -exec chattr -ia {} +
gabion snapshot rollback /data@one >/dev/null
[ "$(state_of "$data")" = "$before" ] || fail "the rollback differs"

echo "a rollback leaves no temporary name in an append-only directory"
mkdir "$mnt/rotated"
echo 1 >"$mnt/rotated/a"
echo 22 >"$mnt/rotated/b"
gabion snapshot create /rotated old >/dev/null
(cd "$mnt/rotated" && mv a c && mv b a && mv c b && chattr +a .)
! gabion snapshot rollback /rotated@old >"$work/said" 2>&1 || fail "the rollback reports no problem"
grep -q "cannot change /rotated/a: Operation not permitted" "$work/said" || fail "$(cat "$work/said")"
[ "$(ls -A "$mnt/rotated")" = $'a\nb' ] || fail "the rollback has left: $(ls -A "$mnt/rotated")"

echo "the trash"
mkdir "$mnt/bin"
gabion trash set /bin --keep 1d >/dev/null
touch "$mnt/bin/file"
rm "$mnt/bin/file"
chattr +i "$mnt/bin"
! gabion trash restore /bin/file || fail "a file has returned into an immutable directory"
chattr -i +a "$mnt/bin"
gabion trash restore /bin/file >/dev/null
[ -e "$mnt/bin/file" ] || fail "the file has not returned"

echo "the shard still moves the data"
head -c 900000 /dev/zero >"$mnt/zeros"
chattr +i "$mnt/zeros"
"$build/ctl/gabion" policy "$mnt/zeros" default,zstd >/dev/null
has_rewritten() {
    local db
    for db in "$work"/cluster/node1/data/meta/shard-*.db; do
        [ "$(sqlite3 -readonly "$db" "SELECT count(*) FROM inode JOIN extent USING (ino)
            WHERE size = 900000 AND session <> 0x7fffffffffffffff")" = 0 ] || return 1
    done
}
wait_until 120 has_rewritten || fail "the immutable file is not rewritten"
cmp -n 900000 "$other/zeros" /dev/zero
check_metadata

echo "offline extraction"
before=$(flags_in "$data")
cluster down >/dev/null
"$build/ctl/gabion" extract --to "$mnt2/extracted" --only /data "$work/cluster/node1/data" >/dev/null
[ "$(flags_in "$mnt2/extracted/data")" = "$before" ] || fail "the extracted tree differs"
