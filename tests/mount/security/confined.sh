#!/bin/bash
# Clients that are kept to a directory: all works there, and nothing elsewhere.
# refusals.sh has those that try by other programs than ours.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 2
mounts_need dir_placement=spread

ann=$work/mnt-ann
web=$work/mnt-web
mkdir "$ann" "$web"

start_cluster
cluster mount "$mnt" >/dev/null
mkdir "$mnt/home" "$mnt/old"
head -c 100000 /dev/urandom >"$mnt/secret"

expect_error "run gabion volume convert" add_client x --path /old
expect_error "is not a directory" add_client x --path /secret/x
add_client ann --path /home/ann
add_client web --path /home/ann --mode ro
add_client notes --path /home/ann/notes --squash all
gabion client list | sort | diff - <(printf '%s\n' "ann /home/ann rw squash=none" \
    "notes /home/ann/notes rw squash=all" "web /home/ann ro squash=none") || fail "gabion client list"

# Missing parents are created, and only its owner can use the new directory.
touch_as() { # UID DIRECTORY
    (cd "$2" && setpriv --reuid="$1" --regid="$1" --clear-groups touch "of-$1")
}
add_client bob --path /srv/users/bob --owner 1234:50
add_client eve --path /srv/users/eve 2>"$work/notice"
grep -q 'mode 0700' "$work/notice" || fail "no notice about the mode: $(cat "$work/notice")"
add_client www --path /home/ann/sites/www --mode ro
expect_error "omit --owner" add_client x --path /srv/users/bob --owner 1
owners=$(stat -c %u:%g:%a "$mnt"/{srv,srv/users,srv/users/{bob,eve},home/ann/sites/www} | paste -sd' ')
[ "$owners" = "0:0:755 0:0:755 1234:50:700 0:0:700 0:0:700" ] || fail "owners and modes: $owners"
mount_as bob /srv/users/bob "$ann"
touch_as 1234 "$ann"
expect_error "Permission denied" touch_as 1235 "$ann"

# Set-ID bits stay only for the owner that it was given, also if an op crosses shards.
mkdir "$ann"/{1..4}
for owner in 1234:50 1234:0 0:50 50:1234; do
    install -m 6755 -o "${owner%:*}" -g "${owner#*:}" /bin/true "$ann/$owner"
    for i in {1..4}; do
        mv "$ann/$owner" "$ann/$i"
        ln "$ann/$i/$owner" "$ann"
        rm "$ann/$i/$owner"
    done
done
python3 -c 'import os, sys
os.chdir(sys.argv[1])
for i in range(20):  # enough to get a lease
    os.close(os.open(f"root{i}", os.O_CREAT, 0o4700))
os.setegid(50)
os.seteuid(1234)
os.close(os.open("../made", os.O_CREAT, 0o4700))' "$ann/1"
for view in "$ann" "$mnt/srv/users/bob"; do
    modes=$(stat -c %a "$view"/{1234:50,1234:0,0:50,50:1234,made,1/root*} | uniq | xargs)
    [ "$modes" = "6755 4755 2755 755 4700 700" ] || fail "$view shows the modes $modes"
done
chown 1235 "$ann"
install -m 4755 -o 1235 /bin/true "$ann/taken"
[ "$(stat -c %a "$mnt/srv/users/bob/taken")" = 755 ] || fail "a client has given itself another id"
fusermount3 -u "$ann"
has_no_client() {
    ! pgrep -f "gabion-fusefs .* $1 " >/dev/null
}
wait_until 60 has_no_client "$ann" || fail "a client that logs to syslog does not exit"
mount_as eve /srv/users/eve "$ann"
expect_error "Permission denied" touch_as 1235 "$ann"
chown 1235 "$ann"
touch_as 1235 "$ann"
fusermount3 -u "$ann"

# Its own directory is a filesystem like any other.
expect_error "this client may mount /home/ann" mount_as ann / "$ann"
expect_error "this client may mount /home/ann" mount_as ann /home/anna "$ann"
mount_as ann /home/ann "$ann"
head -c "$(sized 3000000 9000000)" /dev/urandom >"$work/file"
cp "$work/file" "$ann/file"
mkdir -p "$ann/a/b/c/d"
cp -r "$helpers" "$ann/a/b/tests"
diff -r "$helpers" "$ann/a/b/tests"
mv "$ann/a/b/tests" "$ann/a/moved"
ln "$ann/file" "$ann/a/link"
mv "$ann/file" "$ann/a/b/c/d/file"
setfattr -n user.colour -v red "$ann/a/link"
cp --reflink=auto "$ann/a/link" "$ann/a/copy"
flock -n "$ann/a/copy" true
sync "$ann/a/copy"
rm "$ann/a/link"
cmp "$work/file" "$mnt/home/ann/a/b/c/d/file"
cmp "$work/file" "$mnt/home/ann/a/copy"
diff -r "$helpers" "$mnt/home/ann/a/moved"
rm -r "$ann/a/moved"
[ "$(ls "$mnt/home/ann/a")" = "b
copy" ] || fail "there is $(ls "$mnt/home/ann/a")"

# Others' changes are seen there, and what they move in is a copy.
head -c 3000000 "$work/file" >"$mnt/old/big"
cp "$mnt/old/big" "$mnt/home/ann/small-$$"
mv "$mnt/old" "$mnt/home/ann/given"
cmp <(head -c 3000000 "$work/file") "$ann/given/big"
if ln "$mnt/secret" "$mnt/home/ann/secret" 2>/dev/null; then
    fail "a file was linked into what is a client's"
fi

# Nothing that it stores gives a privilege elsewhere, also if the op crosses shards.
tools=$mnt/home/ann/tools
mkdir -p "$tools"/{1..4}
for name in written removed moved{1..4} linked{1..4}; do
    install -m 6755 /bin/true "$tools/$name"
    setfattr -n security.capability -v 0x0100000280000000000000000000000000000000 "$tools/$name"
done
mknod -m 600 "$tools/null" c 1 3
install -m 6755 /bin/true "$ann/tools/new"
[ "$(stat -c %a "$ann/tools/new")" = 755 ] || fail "a confined mount shows bits that are not stored"
echo >>"$ann/tools/written"
for i in {1..4}; do
    mv "$ann/tools/moved$i" "$ann/tools/$i"
    ln "$ann/tools/linked$i" "$ann/tools/$i"
done
[ -z "$(find "$ann/tools"/{1..4} -type f -perm /6000)" ] || fail "a confined mount shows bits that a move has cleared"
chmod 2755 "$ann/tools/1"
expect_error "Operation not permitted" mknod "$ann/tools/zero" c 1 5
expect_error "Operation not permitted" chmod 666 "$ann/tools/null"
expect_error "Operation not permitted" ln "$ann/tools/null" "$ann/tools/1"
expect_privileged() { # NAMES
    local found
    found=$(cd "$tools" && { find . -perm /6000 -printf '%P\n'; getfattr -R -m capability . | sed -n 's/^# file: //p'; } | sort -u | xargs)
    [ "$found" = "$1" ] || fail "these have privileges: $found"
}
expect_privileged "1 removed"

# Encrypted files, by the key of the directory alone.
mkdir "$ann/hidden"
"$build/ctl/gabion" policy "$ann/hidden" default,encrypted
cp "$work/file" "$helpers/lib.sh" "$ann/hidden"
sync "$ann/hidden"/*
cmp "$work/file" "$mnt/home/ann/hidden/file"
cmp "$helpers/lib.sh" "$mnt/home/ann/hidden/lib.sh"

# With only its mount, it sees the usage, quotas, trash and snapshots of its directory.
own() {
    (cd "$ann" && env -u GABION_IDENTITY "$build/ctl/gabion" "$@")
}
mkdir -p "$ann/a/old/deep" "$mnt/home/outside"
echo first | tee "$ann/a/old/deep/file" "$mnt/home/outside/file" >"$ann/a/single"
gabion trash set /home --keep 1d >/dev/null &
rules=("$!")
for quota in /home/ann/a /home/outside /home "--user 77"; do
    # shellcheck disable=SC2086 # several arguments
    gabion quota set $quota --bytes 1T >/dev/null &
    rules+=("$!")
done
for rule in "${rules[@]}"; do wait "$rule"; done
gabion trash set /home/ann/hidden --keep 2d >/dev/null
gabion snapshot create /home above >/dev/null
gabion snapshot create /home/ann/a inside >/dev/null
gabion snapshot create /home/outside foreign >/dev/null
rm -r "$mnt/home/outside/file" "$ann/a/old"
# last_words ARGUMENT...: of each line below the heading
last_words() {
    own "$@" | awk 'NR > 1 { print $NF }' | sort | xargs
}
expect_words() {
    [ "$(last_words "${@:2}")" = "$1" ] || fail "gabion ${*:2} shows: $(own "${@:2}" 2>&1)"
}
expect_words "/home/ann/a/old /home/ann/a/old/deep /home/ann/a/old/deep/file" trash list
expect_words /home/ann/a/old/deep/file trash list a/old/deep/file
[ "$(own trash list --rules | xargs)" = "2d /home/ann/hidden" ] || fail "rules: $(own trash list --rules)"
expect_words /home/ann du
expect_words /home/ann/a du a
expect_words /home/ann/a quota list
expect_words "/home/ann/a@inside /home/ann@above" snapshot list
! own df --json | contains 'outside\|/old\|/srv' || fail "gabion df shows other directories: $(own df --json)"
own trash restore a/old >/dev/null
rm "$ann/a/single"
own trash restore "$ann/a/single" --to a/b/single >/dev/null
own snapshot restore a/old@above from-above >/dev/null
own snapshot restore "$ann/a/single@inside" a/from-inside >/dev/null
[ "$(cat "$ann"/{a/old/deep/file,a/b/single,from-above/deep/file,a/from-inside} | xargs)" = "first first first first" ] ||
    fail "a confined client has restored other data"
rm "$ann/a/from-inside" "$tools/removed"
sync "$tools"
own trash restore tools/removed >/dev/null
own snapshot restore tools/removed@above tools/restored >/dev/null
[ -f "$tools/removed" ] && [ -f "$tools/restored" ] || fail "the programs have not returned"
expect_privileged 1
for command in "du /home" "quota list /home" "trash list /home/outside" "snapshot list /home/outside" \
    "trash restore /home/outside/file" "snapshot restore /home/outside@foreign x" "snapshot restore a@inside /home/x"; do
    # shellcheck disable=SC2086 # several arguments
    expect_error "confined to /home/ann" own $command
done
for command in "quota set a --bytes 2T" "quota remove a" "trash set a --keep 3d" "trash set hidden --off --yes" \
    "trash empty a" "snapshot delete a@inside" "snapshot rollback a@inside"; do
    # shellcheck disable=SC2086 # several arguments
    expect_error administrator own $command
done
gabion trash list /home | contains outside/file && own trash list a | contains from-inside || fail "the trash has lost entries"
add_client all
GABION_IDENTITY=$work/all.pem gabion trash restore /home/outside/file >/dev/null
GABION_IDENTITY=$work/all.pem gabion quota list | contains "user 77" || fail "an unconfined client sees no quotas"

# Who may only read does that.
mount_as web /home/ann/a "$web"
cmp "$work/file" "$web/copy"
expect_error "Read-only file system" touch "$web/copy"
"$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/home/ann/a" "$web" -o "remount,rw"
must_not_write() {
    expect_error "Permission denied" touch "$web/copy"
    is_logged 'audit refused=/gabion.Meta/Submit who=client/web/.* reason="the client is read-only"'
}
wait_until 60 must_not_write || fail "no audit line of a change"
fusermount3 -u "$web"

# Files of who is nobody are nobody's.
mount_as notes /home/ann/notes "$web"
echo note >"$web/note"
sync "$web/note"
[ "$(stat -c %u:%g "$ann/notes/note")" = 65534:65534 ] || fail "owned by $(stat -c %u:%g "$ann/notes/note")"
cat "$ann/notes/note" >/dev/null
expect_error "Operation not permitted" mknod "$web/disk" b 8 0
mknod "$web/whiteout" c 0 0
expect_error "Operation not permitted" setfattr -n security.capability -v 0x0100000280000000000000000000000000000000 "$web/note"

# A squashed client keeps refused pages in the nearest directory that is not immutable.
mkdir -p "$web/open/closed/inner"
printf old >"$web/open/closed/inner/file"
python3 - "$web/open/closed/inner/file" "$ann/notes/open/closed" <<'END'
import mmap, subprocess, sys, unittest
with open(sys.argv[1], "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
    subprocess.check_call(["chattr", "-R", "+i", sys.argv[2]])
    pages[:] = b"new"
    unittest.TestCase().assertRaises(OSError, pages.flush)
END
[ "$(cat "$ann"/notes/open/{closed/inner/*,file.conflict-*})" = oldnew ] || fail "the refused pages are lost"
[ "$(stat -c %u:%a:%h "$web"/open/file.conflict-*)" = 65534:600:1 ] || fail "a wrong conflict file: $(ls -l "$web/open")"

# limited NAME: what the cluster says of its limits
limited() {
    gabion client limit "$1" | grep -o ' ops=.*\| bytes=.*'
}

# Who is limited has a minute to do for 60 MB, others are done meanwhile, and so is
# he once the limit is gone. What is about names waits, too.
gabion client limit ann --bytes 1M
[ "$(limited ann)" = " bytes=1M" ] || fail "gabion client limit: $(gabion client limit ann)"
await_map
began=$SECONDS
head -c 60000000 /dev/zero >"$work/zeros"
cp "$work/zeros" "$ann/slow" &
slow=$!
loads+=("$slow")
head -c "$(sized 2000000 10000000)" "$work/zeros" >"$mnt/quick"
sync "$mnt/quick"
kill -0 "$slow" || fail "a limited client wrote 60 MB within $((SECONDS - began)) s"
gabion client limit ann --bytes 0 --ops 10
await_map
wait "$slow" || fail "a limited client could not write"
sync "$ann/slow"
[ $((SECONDS - began)) -lt 45 ] || fail "a limit that was lifted lasted for $((SECONDS - began)) s"
cmp "$work/zeros" "$mnt/home/ann/slow"
began=$SECONDS
for i in {1..50}; do
    mkdir "$ann/a/b/$i"
    sync "$ann/a/b/$i"
done
[ $((SECONDS - began)) -ge 3 ] || fail "50 directories within $((SECONDS - began)) s, at 10 calls a second"
gabion client limit ann --ops 0
[ -z "$(limited ann)" ] || fail "limits are left: $(limited ann)"
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"

gabion client remove ann
wait_until 60 is_shut "$ann" || fail "a client that was removed still reads"
fusermount3 -uz "$ann"
fusermount3 -u "$web"
echo "confined clients have theirs, and nothing else"
