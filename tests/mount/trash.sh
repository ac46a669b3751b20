#!/bin/bash
# The trash keeps what is removed below its directory and nothing else, through
# moves of slots, and one command brings back a tree that spans shards.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
N_NODES=3 N_SHARDS=2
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
gabion trash list --rules >"$work/said" 2>&1 || grep -q "just moved" "$work/said" || fail "$(cat "$work/said")"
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
n=$(find "$home" -mindepth 1 -printf x | wc -c)
rm -r "${home:?}"/*
[ "$(listed inode "$home" | wc -w)" = "$n" ] || fail "$(gabion trash list)"
gabion trash set "$home" --keep 1s
wait_until 60 sums_to trash_entries 0 || fail "nothing expires: $(gabion trash list)"
[ "$(cat <&8)" = "version 1" ] || fail "an open file has expired"
exec 8<&-
gabion trash set "$home" --off
check_metadata
