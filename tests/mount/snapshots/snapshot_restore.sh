#!/bin/bash
# gabion snapshot diff, restore and rollback: particular cases, and then random ones.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread
data=$mnt/data

# must_equal DIR WHAT
must_equal() {
    fingerprint "$1" | diff "$work/before" - || fail "$2 differs from the snapshot"
}

up_and_mount
mkdir -p "$data"/{a,b} "$mnt/guarded"
setfacl -d -m u:daemon:rwx "$mnt/guarded" "$data/b"
head -c 8M /dev/urandom >"$data/a/large"
ln "$data/a/large" "$data/b/link"
mknod "$data/device" c 1 3
echo text >"$data/note"
chown daemon "$data/note"
chmod 4755 "$data/note"
python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for i in range(1500): os.pwrite(fd, os.urandom(100), i * 8192)' "$data/scattered"
fingerprint "$data" >"$work/before"
sync "$data" # a snapshot waits only 5 s for a flush
gabion snapshot create "$data" one >/dev/null

echo "diff"
mv "$data/a" "$data/c"
rm "$data/device"
echo more >>"$data/note"
touch "$data/"$'x\n-\tforged' "$mnt/guarded/outside"
diff <(gabion snapshot diff "$data@one" | tr '\t' '|') - <<'END' || fail "the diff is wrong"
M|/data/
R|/data/a/|/data/c/
-|/data/device
M|/data/note
+|/data/x\012-\011forged
END
[ "$(ls "$data/.snapshots")" = one ] || fail "the diff leaves its temporary snapshot"

echo "restore"
blocks_kib() {
    du -skc "$work"/cluster/node*/data/blocks | tail -1 | cut -f1
}
used_kib=$(blocks_kib)
gabion snapshot restore "$data@one" "$mnt/guarded/copy" >/dev/null
must_equal "$mnt/guarded/copy" "a restored tree"
[ $(($(blocks_kib) - used_kib)) -lt 8192 ] || fail "the restore has copied data"
[ "$(stat -c %t,%T "$mnt/guarded/copy/device")" = 1,3 ] || fail "a device has another number"
gabion snapshot restore /data/a/large@one /single >/dev/null
cmp "$mnt/single" "$data/c/large" || fail "a restored file differs"
gabion volume create /volume >/dev/null
[[ $(gabion snapshot restore "$data@one" /volume) == *"copied from another volume" ]] || fail "a copy is not reported"
must_equal "$mnt/volume" "a tree in another volume"
expect_error "already exists" gabion snapshot restore "$data@one" /single
expect_error "/no does not exist" gabion snapshot restore "$data@one" /no/such
expect_error "has no snapshot 'two'" gabion snapshot rollback "$data@two"
expect_error "cannot find /data/c in the snapshot" gabion snapshot restore "$data/c@one" /new
expect_error "write PATH@NAME" gabion snapshot diff "$data"
expect_error "is not a directory" gabion snapshot rollback "$data/note@one"

echo "rollback"
exec 3<"$data/note"
echo other >"$data/scattered"
gabion snapshot rollback "$data@one" >/dev/null
must_equal "$data" "a tree after a rollback"
[ "$(cat <&3)" = text ] || fail "an open file is not rolled back"
exec 3<&-
[ "$(cat "$data"/.snapshots/before-rollback-*/scattered)" = other ] || fail "the previous state is lost"
rm -r "$data"
gabion snapshot rollback "$data@one" >/dev/null
must_equal "$data" "a removed tree after a rollback"
echo other >"$data/note"
gabion snapshot rollback "$data@one" >/dev/null
must_equal "$data" "a replaced tree after a rollback"

echo "a second rollback copies only what differs"
gabion snapshot create /volume one >/dev/null
rm -r "$mnt/volume"
gabion volume create /volume >/dev/null
gabion snapshot rollback /volume@one >/dev/null
inodes=$(stat -c %i "$mnt"/volume/{a/large,scattered})
echo TEXT >"$mnt/volume/note"
touch -r "$data/note" "$mnt/volume/note"
gabion snapshot rollback /volume@one >/dev/null
must_equal "$mnt/volume" "a volume after two rollbacks"
[ "$(stat -c %i "$mnt"/volume/{a/large,scattered})" = "$inodes" ] || fail "unchanged files are replaced"

echo "a file with too many extents for one step"
gabion snapshot create "$data" whole >/dev/null
python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
for i in range(4200): os.pwrite(fd, b"x", i * 1900)' "$data/a/large"
gabion snapshot rollback "$data@whole" >/dev/null
must_equal "$data" "a fragmented file after a rollback"

echo "symbolic links steer no command"
mkdir -p "$mnt"/home/{ann,bob}/data/sub
gabion snapshot create /home one >/dev/null
touch "$mnt/home/bob/data/sub/new"
rm -r "$mnt/home/ann/data"
ln -s ../bob/data "$mnt/home/ann/data"
ln -s home "$mnt/homes"
ln -s mnt/homes "$work/link"
expect_error "symbolic link" gabion snapshot rollback "$mnt/home/ann/data@one"
expect_error "/home/ann/data" gabion snapshot rollback "$work/link/ann/data/sub@one"
expect_error "not a directory" gabion snapshot restore "$data@one" "$mnt/home/ann/data/copy"
gabion snapshot diff "$work/link/bob@one" | contains sub/new || fail "another user's tree has changed"
chown -h daemon "$work/link"
expect_error "has no snapshot" gabion snapshot rollback "$work/link/bob@one"

echo "an interrupted rollback"
GABION_CLUSTER=127.0.0.1:$((port + 1)) python3 "$here/rollback_states.py" "$build/ctl/gabion" "$mnt"

echo "a file that the mount has just created"
mkdir -p "$mnt/new/sub"
echo old >"$mnt/new/sub/file"
gabion snapshot create /new one >/dev/null
echo changed >"$mnt/new/sub/file"
gabion snapshot rollback /new@one >/dev/null
[ "$(cat "$mnt/new/sub/file")" = old ] || fail "the mount does not see the rollback"

echo "removed directories get back their rules, snapshots and volumes"
rules() {
    gabion quota list | awk '{ print $(NF - 3), $(NF - 1), $NF, /removed/ }' | sort
    gabion snapshot schedule | grep -e ^/ -e missed
    gabion volume list | sort
    find "$mnt"/site/{.,limited}/.snapshots -maxdepth 1 -name own
}
gabion volume create /site >/dev/null
gabion volume create /site/volume >/dev/null
mkdir -p "$mnt"/site/limited/build
echo text | tee "$mnt/site/limited/file" >"$mnt/site/volume/file"
gabion trash set /site/limited --keep 1d >/dev/null &
gabion quota set /site/limited --files 4 >/dev/null
wait $!
gabion trash set /site/limited/build --keep 0 >/dev/null
gabion snapshot schedule /site/limited --monthly 3 >/dev/null
gabion snapshot create /site/limited own >/dev/null
gabion snapshot create /site own >/dev/null
fingerprint "$mnt/site" >"$work/before"
rules >"$work/rules"
for removed in site site/limited site/volume/file; do
    rm -r "${mnt:?}/$removed"
    gabion snapshot rollback /site@own >/dev/null
    must_equal "$mnt/site" "the tree without $removed"
    rules | diff "$work/rules" - || fail "the rules are not back after removing $removed"
    [ "$(cat "$mnt/site/limited/.snapshots/own/file")" = text ] || fail "a snapshot cannot be read"
done
touch "$mnt"/site/limited/{kept,build/dropped}
expect_error "quota exceeded" touch "$mnt"/site/limited/more
rm "$mnt"/site/limited/{kept,build/dropped}
[ "$(gabion trash list /site | grep -o '/kept\|/dropped')" = /kept ] || fail "the trash rules are not back"

echo "rules follow a directory, not its path"
gabion trash set /site/limited --off >/dev/null
mv "$mnt"/site/{limited,renamed}
gabion snapshot rollback /site@own >/dev/null
rules | diff "$work/rules" - || fail "the rules of a renamed directory are not back"
touch "$mnt/site/limited/dropped"
rm "$mnt/site/limited/dropped"
[[ $(gabion trash list /site) != */dropped* ]] || fail "a deleted trash rule is back"
rm -r "$mnt/site/limited"
mkdir "$mnt/site/limited"
gabion snapshot create /site unrelated >/dev/null
rmdir "$mnt/site/limited"
gabion snapshot rollback /site@unrelated >/dev/null
touch "$mnt"/site/limited/{1..9} || fail "a directory has the quota of another"
gabion quota remove /site/limited

echo "a directory's own schedule deletes no inherited snapshot"
gabion snapshot schedule /new --monthly 3 >/dev/null
wait_until 60 compgen -G "$mnt/new/.snapshots/auto-*" >"$work/monthly"
monthly=$(cat "$work/monthly")
rm -r "$mnt/new"
mkdir "$mnt/new"
has_other_name() {
    [ "$(date -u +auto-%F-%H%M%S)" != "${monthly##*/}" ]
}
wait_until 60 has_other_name
gabion snapshot schedule /new --monthly 1 >/dev/null
gabion snapshot rollback /new@one >/dev/null
gabion snapshot schedule /new --every 1d --last 1 >/dev/null
gabion snapshot create /new later >/dev/null
[ -d "$monthly" ] || fail "the new schedule has deleted an old snapshot"

echo "more names than a shard locates"
mkdir -p "$mnt/linked/sub"
touch "$mnt/linked/file"
python3 -c 'import os, sys
for i in range(4100): os.link(sys.argv[1] + "/file", f"{sys.argv[1]}/{i}")' "$mnt/linked"
ln "$mnt/linked/file" "$mnt/linked/sub/name"
sync "$mnt/linked"
gabion snapshot create /linked one >/dev/null
echo text >"$mnt/linked/file"
[ "$(gabion snapshot diff /linked/sub@one)" = $'M\t/linked/sub/name' ] || fail "the diff misses a hard link"

echo "random changes, while slots move"
gabion shards grow $((N_SHARDS + 1)) --no-wait >/dev/null
python3 "$here/snapshot_restore.py" "$build/ctl/gabion" "$mnt" "$seed" "$(sized 5 100)"
gabion shards wait >/dev/null
check_metadata
