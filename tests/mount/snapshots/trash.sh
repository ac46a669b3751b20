#!/bin/bash
# The trash keeps what is removed below its directory and nothing else, through
# moves of slots, and one command brings back a tree that spans shards.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=2
mounts_need dir_placement=spread
home=$mnt/top/home

# listed KEY ARGUMENT...: that member of each entry
listed() {
    gabion trash list --json "${@:2}" |
        python3 -c 'import json, sys; print(*(e[sys.argv[1]] for e in json.load(sys.stdin)["entries"]))' "$1"
}

# A directory gets a new mtime.
contents() {
    fingerprint "$1" | awk -F'|' '$2 == "d" {$8 = ""} {print}'
}

# sums_to METRIC VALUE: over the shards
sums_to() {
    [ "$(curl -s "127.0.0.1:[$((port + 10001))-$((port + 10003))]/metrics" |
        awk "/^gabion_shard_$1/ {n += \$2} END {print n}")" = "$2" ]
}

up_and_mount
mkdir -p "$home"/{tree/{1..4}/sub,scratch} "$mnt/outside"
expect_error "either --keep" gabion trash set "$home"
expect_error "not 'soon'" gabion trash set "$home" --keep soon
expect_error "does not exist" gabion trash set /missing --keep 1d
gabion trash set "$home" --keep 7d
gabion trash set /top/home/scratch --keep 0
gabion trash list --rules | contains '7d  /top/home$' || fail "the rule is not listed"

echo "only the directory is covered"
for dir in "$home" "$home/scratch" "$mnt/outside"; do
    for i in 1 2 3; do
        echo "version $i" >"$dir/brief"
        rm "$dir/brief"
    done
done
[ "$(listed path /)" = "/top/home/brief /top/home/brief /top/home/brief" ] || fail "$(gabion trash list)"
wait_until 60 sums_to trash_bytes 30 || fail "files outside the trash are kept: $(gabion df; gabion trash list)"
gabion trash restore "$home/brief"
[ "$(cat "$home/brief")" = "version 3" ] || fail "the newest version is not restored"
gabion trash restore "$home/brief" --inode "$(listed inode / | cut -d' ' -f2)" --to "$mnt/outside/first"
[ "$(cat "$mnt/outside/first")" = "version 1" ] || fail "the chosen version is not restored"
expect_error "has nothing" gabion trash restore "$mnt/outside/brief"

echo "a rename over a file"
mv "$mnt/outside/first" "$home/brief"
gabion trash restore "$home/brief"
[ "$(cat "$home/brief" "$home"/brief.restored-* | xargs)" = "version 1 version 3" ] || fail "$(ls "$home")"
gabion trash empty "$home" --before 1h | contains "deleted 0 " || fail "--before deletes a recent entry"
gabion trash empty "$home" | contains "deleted 1 " || fail "the trash is not emptied"

echo "a file that is still open"
mkdir "$home/new"
exec 8>"$home/new/open"
rm "$home/new/open"
gabion trash restore "$home/new/open"
echo later >&8
[ "$(cat "$home/new/open")" = later ] || fail "an open file is not restored"
exec 8>&-

echo "a leased directory that is still in use"
touch "$home"/new/{1..9}
exec 8<"$home/new"
rm -r "$home/new"
gabion trash restore "$home/new"
[ "$(find "$home/new" -type f | wc -l)" = 10 ] || fail "the directory is not restored"
exec 8<&-

echo "one moment, which a repeated command keeps to"
sql() {
    python3 -c 'import sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
print(*(row[0] for query in sys.argv[2:] for row in db.execute(query)))' "$home/app/db" "$@"
}
mkdir -p "$home"/app/sub
sql 'create table t(x)' 'insert into t values (7)'
touch "$home"/app/{old,index.lock,sub/file}
rm "$home"/app/{old,index.lock}
rm -r "$home/app"
gabion trash restore "$home/app" --dry-run | contains '^/top/home/app/db$' || fail "no plan is shown"
[ ! -e "$home/app" ] || fail "a dry run restores"
for _ in first again; do
    gabion trash restore "$home/app" | contains '^moment: .* UTC' || fail "no moment is shown"
    [ "$(cd "$home/app" && echo *) $(sql 'select x from t')" = "db sub 7" ] || fail "$(ls "$home/app")"
done
gabion trash restore "$home/app" --all --merge
[ "$(cd "$home/app" && echo *)" = "db old sub" ] || fail "$(ls "$home/app")"

echo "another program, and another transfer, is another moment"
mkdir "$home/spool"
touch "$home"/spool/{finished,a,b}
unlink "$home/spool/finished"
rm "$home"/spool/*
gabion trash restore "$home/spool"
[ "$(cd "$home/spool" && echo *)" = "a b" ] || fail "$(ls "$home/spool")"
since=
for name in a b none; do
    gabion snapshot create "$home/spool" $name
    gabion send "$home/spool@$name" ${since:+--since "$since"} | gabion receive "$home/received"
    rm -f "$home/spool/$name"
    since=$name
done
gabion trash restore "$home/received"
[ "$(ls "$home/received")" = b ] || fail "$(ls "$home/received")"
for snapshot in "$home"/{spool,received}@{a,b,none}; do
    gabion snapshot delete "$snapshot"
done

echo "a directory that exists again"
chmod 700 "$home/app"
rm -r "$home/app"
mkdir -m 755 "$home/app"
echo 1 >"$home/app/newer"
expect_error "would be mixed" gabion trash restore "$home/app"
gabion trash restore "$home/app" --merge
[ "$(stat -c %a "$home/app")" = 700 ] || fail "private files are exposed"

echo "policies reach the trash"
rm -r "$home/app/sub"
gabion policy "$home/app" copies:2 -R
gabion trash restore "$home/app/sub"
[ "$(gabion policy "$home/app/sub/file")" = copies:2 ] || fail "-R skips the trash"

echo "the latest removal returns elsewhere, although its name is in use again"
mkdir "$home/again"
for name in older latest; do
    echo 1 >"$home/again/$name"
    rm "$home/again/$name"
done
echo 2 >"$home/again/latest"
gabion trash restore "$home/again" --to "$home/elsewhere"
[ "$(ls "$home/elsewhere")" = latest ] || fail "$(ls "$home/elsewhere")"

echo "directories that still exist are created at the destination"
install -d -m 750 -o 2001 -g 2002 "$home/again/sub"
echo 1 | tee "$home"/again/sub/{one,two} >/dev/null
rm "$home"/again/sub/{one,two}
echo 2 >"$home/again/sub/newer"
gabion trash restore "$home/again/sub/one" # a named file returns beside newer ones
gabion trash restore "$home/again" --to "$home/made" --dry-run | contains /made/sub/two || fail "no plan is shown"
[ ! -e "$home/made" ] || fail "a dry run creates a directory"
expect_error "directory is missing" gabion trash restore "$home/again" --to "$home/no/made"
gabion trash restore "$home/again" --to "$home/made"
[ "$(stat -c %a:%u:%g "$home/made/sub") $(cat "$home/made/sub/two")" = "750:2001:2002 1" ] || fail "$(ls -lR "$home/made")"

echo "a killed restore to another place"
mkdir -p "$home"/app/sub/1/2/3/4/5/6
touch "$home"/app/sub/{1..1100}.txt
before=$(contents "$home/app")
rm -r "$home/app"
"$build/ctl/gabion" trash restore "$home/app" --to "$home/copy" &
while [ ! -e "$home/copy" ] && ! has_ended $!; do :; done
kill -9 $! 2>/dev/null || true
wait $! || true
gabion trash restore "$home/app" --to "$home/copy"
diff <(echo "$before") <(contents "$home/copy") || fail "the restore does not finish"

echo "a directory that leaves right after a removal"
rm "$home"/copy/sub/{1..20}.txt
mv "$home/copy" "$mnt/outside"
[ "$(listed inode /outside/copy/sub | wc -w)" = 20 ] || fail "$(gabion trash list)"
gabion trash empty / >/dev/null

echo "a tree, removed from above the trash"
for dir in "$home"/tree/?; do
    head -c 100000 /dev/urandom >"$dir/sub/large"
    ln "$dir/sub/large" "$dir.link"
    ln -s sub "$dir/symlink"
    setfattr -n user.note -v "$RANDOM" "$dir/sub"
    chmod 750 "$dir"
done
ln "$home/tree/1.link" "$mnt/outside/survivor"
touch "$home"/tree/1/{1..300} "$home/tree/"$'odd\nforged'
before=$(contents "$mnt/top")
rm -r "$mnt/top"
gabion trash list "$home" >"$work/list"
grep -qF 'odd\012forged' "$work/list" || fail "a name is not quoted"
gabion shards grow 3 --no-wait >/dev/null
# The new shard has not migrated yet.
gabion trash list --rules >"$work/said" 2>&1 || fail "$(cat "$work/said")"
gabion shards wait >/dev/null
gabion shards move 1-1023 2 >/dev/null
check_metadata
gabion trash restore "$home/tree/2/sub/large"
gabion trash restore "$mnt/top"
after=$(contents "$mnt/top")
diff <(echo "$before") <(echo "$after") || fail "the tree has changed"
[ -z "$(listed path /)" ] || fail "$(gabion trash list)"

echo "the new shard keeps files, and they expire"
exec 8<"$home/brief"
n=$(find "$home/tree" -printf x | wc -c)
rm -r "$home/tree"
[ "$(listed inode "$home" | wc -w)" = "$n" ] || fail "$(gabion trash list)"
gabion trash set "$home" --keep 1 2>&1 | contains "deletes $n entries" || fail "there is no warning"
for end in $(listed expires_s "$home"); do
    [ $(((end - EPOCHSECONDS + 1800) / 3600)) = 24 ] || fail "$(gabion trash list)"
done
gabion trash empty "$home" | contains "deleted $n " || fail "a shorter period deletes at once"
rm -r "${home:?}"/*
wait_until 60 sums_to trash_entries 0 || fail "nothing expires: $(gabion trash list)"
[ "$(cat <&8)" = "version 1" ] || fail "an open file has expired"
exec 8<&-
gabion trash set "$home" --off
check_metadata
