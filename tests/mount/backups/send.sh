#!/bin/bash
# gabion send and gabion receive between two clusters: stored samples, sizes, refusals,
# resuming, and encryption.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
short_form_cluster 3 2
samples=$top/tests/fuzz/corpus/stream
data=$mnt/data copy=$mnt2/copy
umask 022

# save DIR NAME [OPTION...]: take a snapshot, and send it to $work/NAME
save() {
    gabion snapshot create "$1" "$2" >/dev/null
    gabion send "$1@$2" "${@:3}" >"$work/$2"
}

# receive STREAM [OPTION...]: into the copy, which then equals the source
receive() {
    gabion2 receive /copy "${@:2}" <"$work/$1" >/dev/null
    must_be_equal "$data" "$copy"
}

# must_refuse TEXT [DIR]: the stream on standard input
must_refuse() {
    ! gabion2 receive "${2:-/copy}" 2>"$work/said" || fail "a stream was not refused with: $1"
    grep -qF -- "$1" "$work/said" || fail "the receiver said '$(cat "$work/said")', not: $1"
}

# must_be_below STREAM BYTES
must_be_below() {
    [ "$(stat -c %s "$work/$1")" -lt "$2" ] || fail "the stream $1 has $(stat -c %s "$work/$1") bytes"
}

echo "the key of the sample, which is no secret" >"$work/key"
up_and_mount
cluster2 init --nodes 1 --shards 3
drop_keys "$work/cluster2"
up_and_mount2

echo "streams of format 1 stay readable"
mkdir -p "$data"/{a/b,gone}
seq 9000 >"$data/a/text"
ln "$data/a/text" "$data/a/b/link"
ln -s .. "$data/up"
ln -s ../secret "$data/secret"
mknod "$data/device" c 1 3
mkfifo "$data/gone/pipe"
echo end | dd of="$data/sparse" bs=1M seek=3 status=none
chown 12:34 "$data/sparse"
chmod 6755 "$data/sparse"
setfattr -n user.color -v blue "$data/sparse" "$data"
setfacl -d -m u:56:rx "$data/a"
find "$data" -exec touch -hd @1700000000.123456789 {} +
gabion2 receive /sample <"$samples/full-1" >/dev/null
must_be_equal "$data" "$mnt2/sample"
mv "$data/a/b" "$data/b"
mv "$data/a" "$data/b/a"
rm -r "$data/gone"
fallocate -p -o 4096 -l 8192 "$data/b/link"
echo more >>"$data/sparse"
find "$data" -exec touch -hd @1800000000 {} +
gabion2 receive /sample --key-file "$work/key" <"$samples/encrypted-increment-1" >/dev/null
must_be_equal "$data" "$mnt2/sample"

echo "a full stream, interrupted and resumed"
head -c 12M /dev/urandom >"$data/large"
echo old >"$data/epoch"
touch -d @0 "$data/epoch"
python3 -c 'import os, sys
os.chdir(sys.argv[1])
fd = os.open("scattered", os.O_WRONLY | os.O_CREAT)
for i in range(600): os.pwrite(fd, os.urandom(100), i * 8192)
for i in range(70): os.setxattr("epoch", f"user.{i}", bytes(65536))
os.setxattr("epoch", "security.capability", bytes.fromhex("0000000200200000") + bytes(12))
for i in range(200): open(f"b/{i}", "w").write("x" * i * 200)' "$data"
setfacl -d -m u:78:rwx "$mnt2"
sync "$data" # a snapshot waits only 5 s for a flush
save /data one
head -c 9M "$work/one" | must_refuse "is truncated"
token=$(gabion2 receive /copy --token)
grep -q -- "--resume $token" "$work/said" || fail "the receiver does not print its token"
gabion send /data@one --resume "$token" >"$work/rest"
must_be_below rest $((6 << 20))
must_refuse "without --resume" /elsewhere <"$work/rest"
receive rest
[ "$(stat -c %b "$data/scattered")" = "$(stat -c %b "$copy/scattered")" ] || fail "holes are filled"
[ -z "$(gabion2 receive /copy --token)" ] || fail "the token remains"

echo "small changes make small streams"
dd if=/dev/urandom of="$data/large" bs=4k seek=1000 count=1 conv=notrunc status=none
mv "$data/b" "$data/c"
save /data two --since one
must_be_below two 6000
expect_error "is of another transfer" gabion send /data@two --resume "$token"
expect_error "is not older" gabion send /data@one --since two

echo "bad streams"
rm "$data/c/7"
truncate -s 1M "$data/large"
truncate -s 5M "$data/large"
save /data three --since two
must_refuse "for another base" <"$work/three"
must_refuse "already has the snapshot one" <"$work/one"
must_refuse "is not empty" /sample <"$work/one"
must_refuse "is not a stream" <"$data/large"
{ head -c 3000 "$work/two" && printf altered && tail -c +3008 "$work/two"; } | must_refuse "fails its checksum"
echo safe >"$mnt2/secret"
while read -r case cause; do
    python3 "$here/send_forged.py" "$work/one" "$case" | must_refuse "$cause"
done <<'END'
dots contains a slash
below-new-link not a directory of the tree
below-old-link up is missing there
into-old-link secret is missing there
over-old-link cannot change /copy/secret
END
[[ $(cat "$mnt2/secret") == safe && ! -e $mnt2/planted ]] || fail "a stream has left its target"
[ "$(ls "$copy/.snapshots")" = one ] || fail "a bad stream has left a snapshot"
python3 "$here/send_forged.py" "$work/one" harmless | head -c -1 | must_refuse "is truncated"
[ "$(cat "$copy/planted")" = forged ] || fail "the format is not as documented"
gabion2 receive /copy --abort >/dev/null
must_be_equal "$data/.snapshots/one" "$copy"

echo "other writers during an unfinished transfer"
head -c -1 "$work/two" | must_refuse "is truncated"
echo precious >>"$copy/large"
must_refuse "/copy/large has changed since" <"$work/two"
gabion2 receive /copy --abort >/dev/null
kept=$(basename "$copy"/.snapshots/before-receive-*)
[ "$(tail -c 9 "$copy/.snapshots/$kept/large")" = precious ] || fail "an abort has lost a write"
gabion2 snapshot delete "/copy@$kept" >/dev/null
for command in "rm sparse" "chmod 600 c/3"; do
    {
        head -c -1 "$work/two"
        wait_until 90 test -d "$copy/c"
        # shellcheck disable=SC2086
        env -C "$copy" $command
        tail -c 1 "$work/two"
    } | must_refuse "during the transfer"
    [ "$(ls "$copy/.snapshots")" = one ] || fail "a snapshot contains: $command"
    gabion2 receive /copy --abort >/dev/null
done
gabion2 snapshot delete "/copy@$(basename "$copy"/.snapshots/before-receive-*)" >/dev/null

echo "an abort rewrites only what had changed"
gabion2 snapshot create /copy aborted >/dev/null
gabion2 send /copy@aborted --since one >"$work/aborted"
must_be_below aborted 65536
head -c -1 "$work/two" | must_refuse "is truncated"
fallocate -p -o 1M -l 5000 "$copy/large"
truncate -s 7000001 "$copy/large"
dd if=/dev/urandom of="$copy/scattered" bs=5000 seek=9 count=3 conv=notrunc status=none
gabion2 receive /copy --abort >/dev/null
must_be_equal "$data/.snapshots/one" "$copy"
gabion2 snapshot delete "/copy@$(basename "$copy"/.snapshots/before-receive-*)" >/dev/null

echo "a target that has changed"
gabion2 receive /copy <"$work/two" >/dev/null
echo local >"$copy/c/1"
must_refuse "has changed since" <"$work/three"
receive three --force
[ "$(cat "$copy"/.snapshots/before-receive-*/c/1)" = local ] || fail "the replaced state is lost"

echo "the way back"
echo reply >"$copy/c/2"
gabion2 snapshot create /copy four >/dev/null
gabion2 send /copy@four --since three | gabion receive /data >/dev/null
must_be_equal "$copy" "$data"

echo "encrypted files"
mkdir "$data/vault"
"$build/ctl/gabion" policy "$data/vault" default,encrypted
marker=$(openssl rand -hex 16)
echo "$marker" >"$data/vault/small"
{ echo "$marker" && seq 20000; } >"$data/vault/large"
save /data five --since four --key-file "$work/key"
expect_error "has encrypted files" gabion send /data@five --since four
must_refuse "give its key" <"$work/five"
expect_error "the key is wrong" gabion2 receive /copy --key-file "$identities/data.key" <"$work/five"
expect_error "only with --plaintext" gabion2 receive /copy --key-file "$work/key" <"$work/five"
receive five --key-file "$work/key" --plaintext
gabion send /data/vault@five --plaintext | gabion receive /new/vault >/dev/null
must_be_equal "$data/vault" "$mnt/new/vault"
! grep -rqsF "$marker" "$work"/cluster/node*/data || fail "the receiver has stored plaintext"

echo "a volume arrives as one, so a file that is moved into it can return"
gabion volume create /new/inner >/dev/null
save /new six --plaintext
gabion2 receive /new <"$work/six" >/dev/null
mv "$mnt2/new/vault/small" "$mnt2/new/inner"
gabion2 snapshot create /new seven >/dev/null
gabion2 send /new@seven --since six >"$work/seven"
gabion receive /new <"$work/seven" >/dev/null
must_be_equal "$mnt2/new" "$mnt/new"
