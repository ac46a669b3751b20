#!/bin/bash
# Damage costs only the files that it touches: first in stored backups, then in the source of a
# backup, a pipe and a mirror. The long form damages 200 places.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"

offline() {
    env -u GABION_CLUSTER "$build/ctl/gabion" "$@"
}

# names PATTERN COMMAND...: it exits with 1, and prints the pattern
names() {
    local code=0
    "${@:2}" >"$work/said" 2>&1 || code=$?
    [ $code = 1 ] && grep -qE "$1" "$work/said" || fail "'${*:2}' exits with $code: $(cat "$work/said")"
}

# same_but ORIGINAL COPY [LOST...]
same_but() {
    local name differences options=()
    for name in "${@:3}"; do
        [ ! -e "$2/$name" ] || fail "$2 has $name"
        options+=("--exclude=/$name")
    done
    differences=$(rsync -aHcni --modify-window=-1 --delete "${options[@]}" "$1/" "$2/")
    [ -z "$differences" ] || fail "$2 differs from $1: $differences"
}

# overwrite FILE BLOCK
overwrite() {
    head -c 4096 /dev/urandom | dd of="$1" bs=4096 seek="$2" conv=notrunc status=none
}

store_chain() {
    gabion snapshot create /data "$1"
    gabion send "/data@$1" --to "$work/plain" --part-size 3M
    gabion send "/data@$1" --to "$work/encrypted" --part-size 768K --key-file "$work/key"
}

up_and_mount --nodes 1 --shards 2
up_and_mount2 --nodes 1 --shards 2
head -c 32 /dev/urandom >"$work/key"
mkdir -p "$mnt/data/d"
cd "$mnt/data"
for i in {1..10}; do
    head -c 1M /dev/urandom >"d/random$i"
    seq "$i" 50000 >"d/text$i"
    echo "$i" >"d/small$i"
done
ln d/random5 link
store_chain one
for i in {1..10}; do
    overwrite "d/random$i" "$i"
    echo again >>"d/small$i"
done
store_chain two
mv d e
truncate -s 1000 e/text3
head -c 3M /dev/urandom >new
store_chain three
cd "$work"
cp -a "$mnt/data" original

echo "one path reads little"
n_read=$(offline receive --local single --from plain --path e/random9 >/dev/null && awk '/^rchar/ {print $2}' "/proc/$BASHPID/io")
cmp single original/e/random9
[ "$n_read" -lt $((4 << 20)) ] || fail "$n_read bytes were read"

echo "one byte"
rounds=("$here/damaged_backup.py" "$build/ctl/gabion" "$seed" "$(sized 4 100)" original)
python3 "${rounds[@]}" plain
python3 "${rounds[@]}" encrypted --key-file key

echo "destroyed manifests"
overwrite encrypted/00000003-*.manifest 0
rm encrypted/0000000[12]-*.manifest
names "manifest is damaged" offline verify encrypted --key-file key
offline receive --local rebuilt --from encrypted --key-file key
same_but original rebuilt

echo "a missing part, and the sector with the names"
overwrite plain/00000001-*/00000000-* 0
rm plain/00000001-*/00000001-*
names "lost file: e/random" offline verify plain
mapfile -t lost < <(sed -n '/@three/,$s/^  lost file: //p' said)
[ ${#lost[@]} -lt 16 ] || fail "too much is lost: ${lost[*]}"
names "cannot restore the file e/random" gabion2 receive /paths --from plain --path .
names "@three lacks the file e/random" gabion2 receive /data --from plain
names "cannot restore the file e/random" gabion2 receive /data --from plain
for copy in paths data; do
    # The only record of this directory may be lost too.
    chmod --reference original/e "$mnt2/$copy/e" && touch -r original/e "$mnt2/$copy/e"
    same_but original "$mnt2/$copy" "${lost[@]}"
done

echo "a repeated restore remembers lost attributes"
mkdir "$mnt/bare"
setfattr -n user.noise -v "0s$(head -c 40K /dev/urandom | base64 -w0)" "$mnt/bare"
gabion send /bare --to bare
overwrite bare/00000001-*/* 4
names "attributes of \." gabion2 receive /bare --from bare
names "attributes of \." gabion2 receive /bare --from bare

echo "unreadable files"
pipe() {
    gabion send "/home@$1" ${2:+--since "$2"} | gabion2 receive /piped
}

# copy_all SNAPSHOT BASE [LOST...]
copy_all() {
    local copy expect=()
    [ $# -le 2 ] || expect=(names "(read|file) ($3|$4)")
    gabion snapshot create /home "$1"
    "${expect[@]}" pipe "$1" "$2"
    "${expect[@]}" gabion2 mirror run --once
    "${expect[@]}" gabion send "/home@$1" --to home --part-size 1M
    "${expect[@]}" gabion2 send /mirror --to of-mirror --keep 1
    "${expect[@]}" offline receive --local "home$1" --from home
    for copy in "home$1" "$mnt2"/{piped,mirror}/.snapshots/"$1"; do
        same_but "$mnt/home" "$copy" "${@:3}"
    done
}

mkdir -p "$mnt/home/a"
admit_mirrors
add_mirror2 "127.0.0.1:$((port + 1)):/home" /mirror
head -c 1M /dev/urandom >"$mnt/home/a/changed"
ln "$mnt/home/a/changed" "$mnt/home/link"
copy_all 1 ''
truncate -s 3M "$mnt/home/a/changed"
for name in changed removed; do
    { head -c 3M /dev/urandom && echo rotten-sector && head -c 2M /dev/urandom; } >>"$mnt/home/a/$name"
    echo fine >"$mnt/home/a/after-$name"
    sync "$mnt/home/a/$name"
done
replace rotten-sector ROTTEN-SECTOR cluster/node1/data
copy_all 2 1 a/changed link a/removed
names "the recovery point lacks" gabion2 mirror run --once
names "file a/changed" offline receive --local second-hand --from of-mirror
names "file a/changed" gabion2 receive /second-hand --from of-mirror
names "read changed" gabion2 send /mirror/a --to below-mirror
names "lost file: a/changed" offline verify home
mv "$mnt/home/a" "$mnt/home/b"
rm "$mnt/home/b/removed"
copy_all 3 2 b/changed link
offline receive --local last-copy --from of-mirror --snapshot 1 --path link
replace ROTTEN-SECTOR rotten-sector cluster/node1/data
copy_all 4 3
offline verify home
gabion2 receive /restored --from home
same_but "$mnt/home" "$mnt2/restored"

echo "locked files"
# put KEY [CURL-OPTION...] <BODY
put() {
    cat >body
    curl -q -sSf --noproxy '*' -m 120 --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -X PUT -H "x-amz-content-sha256: $(sha256sum <body | cut -c-64)" --data-binary @body "${@:2}" "$AWS_ENDPOINT_URL/docs$1"
}
hold=(-H 'x-amz-object-lock-legal-hold: ON')
eval "$(cluster s3)"
put '' -H 'x-amz-bucket-object-lock-enabled: true' </dev/null
put /released "${hold[@]}" <<<outdated
{ head -c 1M /dev/urandom && echo failing-sector; } | put /a/resent "${hold[@]}"
replace failing-sector FAILING-SECTOR cluster/node1/data
names "cannot read docs/" gabion send /buckets --to locked
replace FAILING-SECTOR failing-sector cluster/node1/data
gabion send /buckets --to locked
put '/released?legal-hold=' <<<'<LegalHold><Status>OFF</Status></LegalHold>'
head -c 5M /dev/urandom >"$mnt/buckets/docs/released"
gabion send /buckets --to locked
overwrite locked/00000003-*/* 100
names "lacks the file docs/released" gabion2 receive /locked --from locked
[ -L "$mnt2/locked/docs/released" ] || fail "a lost file has its outdated bytes"
names "not permitted" rm "$mnt2/locked/docs/a/resent"
n_names=0
while read -r directory; do
    names "not permitted" mv "$directory" "$directory.moved"
    n_names=$((n_names + 1))
done < <(find "$mnt2/locked" -samefile "$mnt2/locked/docs/a/resent" -printf '%h\n')
[ $n_names = 2 ] || fail "the version has $n_names names"

echo "the job does not build on known damage"
names "lost file: docs/released" gabion verify locked
gabion send /buckets --to locked | contains ', full$'
names "lost file: docs/released" gabion verify locked
gabion send /buckets --to locked | contains incremental
