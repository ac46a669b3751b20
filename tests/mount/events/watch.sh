#!/bin/bash
# gabion watch: its events, its cursor, outages, and what a confined client sees.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread

other=$work/other
mkdir "$other"
start_cluster
cluster mount "$mnt" >/dev/null
cluster mount "$other" >/dev/null
mkdir "$mnt"/{w,outside}
sync "$mnt"

declare -A pid
n_marks=0

await_line() { # NAME TEXT
    wait_until 60 grep -qsF -- "$2" "$work/$1" "$work/$1.err" || fail "$1 lacks '$2': $(tail -n 30 "$work/$1" "$work/$1.err")"
}

listen() { # NAME ARGUMENT...
    launcher='exec' gabion watch "${@:2}" >"$work/$1" 2>"$work/$1.err" &
    pid[$1]=$!
    loads+=($!)
    wait_until 60 grep -qs ready "$work/$1.err" "$(test -p "$work/$1" || echo "$work/$1")" || fail "$1: $(cat "$work/$1.err")"
}

await_exit() { # NAME STATUS
    local status=0
    wait_until 60 has_ended "${pid[$1]}" || fail "$1 does not end"
    wait "${pid[$1]}" || status=$?
    mapfile -t loads < <(printf '%s\n' "${loads[@]}" | grep -vx "${pid[$1]}")
    [ $status = "$2" ] || fail "$1 ends with $status: $(cat "$work/$1.err")"
}

stop() { # NAME [SIGNAL]
    kill "-${2:-TERM}" "${pid[$1]}"
    await_exit "$1" 0
}

# The text on standard input has these events, in any order. Writes may be committed in parts.
has_events() {
    diff <(printf '%s\n' "$@" | grep . | sort) <(cut -d' ' -f3- | awk '!/^modify/ || !seen[$0]++' | sort) ||
        fail "wrong events in line ${BASH_LINENO[-2]}"
}

# The events below /w since the last call. A close is reported after it has returned.
expect() {
    local event
    for event in "$@"; do
        [[ $event != close-write* ]] || await_line live " $event"
    done
    sync "$mnt" "$other"
    gabion watch /w --cursor "$work/cursor" --once | has_events "$@"
}

mark() {
    mkdir "$mnt/w/mark$((++n_marks))"
    await_line live "create mark$n_marks/"
}

expect_error "does not exist" gabion watch /missing
expect_error "--once needs a cursor file" gabion watch /w --once
expect_error "from 1min to 7d" gabion watch /w --cursor "$work/unused" --keep 8d
expect_error "unknown event 'open'" gabion watch /w --events create,open
expect_error "put the cursor file outside /w" gabion watch /w --cursor "$mnt/w/cursor"
expect_error "cannot lock the cursor file" gabion watch /w --cursor "$work/missing/cursor"
expect_error "not a regular file" gabion watch /w --cursor "$work/cluster"

echo "All kinds of events"
expect
listen live "$mnt/w" --cursor "$work/live.cursor"
listen json /w --json --cursor "$work/json.cursor"
stop json INT
expect_error "another gabion watch uses it" gabion watch /w --cursor "$work/live.cursor" --once
mkdir "$mnt"/w/d{1..8}
echo one >"$other/w/d1/f"
echo no >"$mnt/outside/g"
: >"$mnt/w/empty"
expect "create d"{1..8}/ {create,modify,close-write}" d1/f" {create,close-write}" empty"
moves=()
for i in {1..7}; do
    mv "$mnt/w/d$i/f" "$mnt/w/d$((i + 1))/f"
    moves+=("move d$i/f -> d$((i + 1))/f")
done
mv "$other/w/d8" "$other/w/d2/sub"
chmod 600 "$mnt/w/d2/sub/f"
setfattr -n user.a -v b "$other/w/d3"
chmod 750 "$mnt/w"
expect "${moves[@]}" "move d8/ -> d2/sub/" "attrib "{d2/sub/f,d3/,./}
ln "$mnt/w/d2/sub/f" "$mnt/w/d4/link"
echo two >>"$other/w/d4/link"
ln -s f "$mnt/w/d5/symlink"
expect "create "{d4/link,d5/symlink} {modify,close-write}" "{d2/sub/f,d4/link}
mv "$mnt/outside/g" "$mnt/w/g"
mv "$other/w/d5" "$other/outside"
rm "$mnt/w/d4/link" "$mnt/outside/d5/symlink"
mkfifo "$mnt/w/"$'a -> b\n\e\\\xff\xc2\x9b"é'
expect "create g" "delete "{d5/,d4/link} 'create a -\076 b\012\033\134\377\302\233"é'
fallocate --punch-hole -l 2 "$other/w/g"
expect {modify,close-write}" g"

gabion watch /w --json --cursor "$work/json.cursor" --once >"$work/json"
python3 - "$work/json" "$mnt" "$other" "$(gabion mounts --json)" <<'END'
import json, os, sys
log, first, second, mounts = sys.argv[1:]
mounts = {mount["location"]: (mount["id"], mount["host"]) for mount in json.loads(mounts)["mounts"]}
lines = [json.loads(line) for line in open(log, encoding="utf-8")]
events = {(e["event"], os.fsencode(e["path"])): e for e in lines if "path" in e}
closed, moved = events["close-write", b"d1/f"], events["move", b"d2/f"]
assert (closed["client"], closed["host"]) == mounts[second] and closed["size"] == 4, (closed, mounts)
assert (moved["client"], moved["host"]) == mounts[first] and moved["from"] == "d1/f", (moved, mounts)
assert moved["inode"] == os.stat(first + "/w/d2/sub/f").st_ino
assert events["create", b"g"]["complete"] and events["delete", b"d5"]["moved"]
assert events["create", b'a -> b\n\x1b\\\xff\xc2\x9b"\xc3\xa9']["type"] == "special"
assert len({e["change"].split("-")[0] for e in events.values()}) > 1, "only one shard"
END

echo "Only the last close counts"
exec 7>"$other/w/open"
echo part >&7
await_line live "modify open"
sync "$other/w/open"
cat "$mnt/w/open" >/dev/null
expect {create,modify}" open"
exec 7>&-
expect "close-write open"

echo "One file, which is replaced"
listen file "$mnt/w/g" --events move,delete
mv "$mnt/w/empty" "$mnt/w/draft"
mv "$mnt/w/draft" "$mnt/w/g"
chmod 600 "$other/w/g"
rm "$mnt/w/g"
await_line file "delete g"
stop file
has_events "move draft -> g" "delete g" <"$work/file"
expect "move empty -> draft" "move draft -> g" {attrib,delete}" g"

echo "A later hard link does not take the place of the first name"
chmod 600 "$mnt/w/open"
ln "$mnt/w/open" "$mnt/w/second"
expect "attrib open" "create second"
chmod 644 "$mnt/w/open"
ln "$mnt/w/open" "$mnt/w/third"
rm "$mnt"/w/{third,second}
expect "attrib "{open,second} "create third" "delete "{third,second}

echo "Paths in a tree that is gone"
gabion watch /w/d2 --cursor "$work/d2.cursor" --once
cp "$work/d2.cursor" "$work/old.cursor"
listen removed /w/d2
chmod 640 "$other/w/d2/sub/f"
rm -r "$mnt/w/d2"
expect "attrib d2/sub/f" "delete d2/"{sub/f,sub/,}
await_exit removed 1
await_line removed "/w/d2 no longer exists"
! gabion watch /w/d2 --cursor "$work/d2.cursor" --once >"$work/late" || fail "a removed directory is no failure"
has_events "attrib sub/f" "delete "{sub/f,sub/,./} <"$work/late"
mkdir "$mnt/w/d2"
expect "create d2/"
gabion watch /w/d2 --cursor "$work/old.cursor" --once | contains '^- - gap' || fail "no gap for another directory"

echo "Stopped listeners and readers delay no writer"
mkfifo "$work/full" "$work/closed"
{ exec sleep 200; } <"$work/closed" &
reader=$!
listen closed /w
kill $reader
await_exit closed 0
{ exec sleep 200; } <"$work/full" &
reader=$!
listen full /w --cursor "$work/full.cursor"
pause_processes "${pid[live]}"
long=$(printf %0200d 0)
mkfifo "$mnt/w/d1/$long"{1..400}
expect "create d1/$long"{1..400}
kill -CONT "${pid[live]}"
await_line live "${long}400"
exec 7<"$work/full"
stop full
{ cat <&7 && gabion watch /w --cursor "$work/full.cursor" --once; } | has_events "create d1/$long"{1..400}
exec 7<&-
kill $reader

echo "An output that fails leaves the cursor, and a damaged cursor is refused"
mark
expect_error "No space left" eval "gabion watch /w --cursor '$work/cursor' --once >/dev/full"
for damage in d 's/.*/words/' 's/.....$//' 's/0$/1/; t; s/.$/0/'; do
    sed "$damage" "$work/cursor" >"$work/damaged"
    expect_error "use a new file" gabion watch /w --cursor "$work/damaged" --once
done

echo "A killed leader, and a restart of all nodes"
leader=$(leader_of 0)
cluster kill "$leader"
mark
for node in $(node_ids); do
    [ "$node" = "$leader" ] || cluster kill "$node"
done
await_line live "unreachable"
# shellcheck disable=SC2046
start_nodes $(node_ids)
mark
await_line live "reachable again"
expect "create mark"{1..3}/
stop live
gabion watch /w --cursor "$work/live.cursor" --once >>"$work/live"
grep -E " create (mark|d1/0)" "$work/live" | has_events "create d1/$long"{1..400} "create mark"{1..3}/

echo "A confined client"
add_client ann --path /home/ann --owner 0
await_map
export GABION_IDENTITY=$work/ann.pem
expect_error "confined to /home/ann" gabion watch /
expect_error "confined to /home/ann" gabion watch /home/anna
listen ann /home/ann
mkdir "$mnt"/{w,home}/secret "$mnt"/home/ann/own
await_line ann "create own/"
listen own "$mnt/home/ann/own"
echo text >"$other/home/ann/own/f"
await_line ann "close-write own/f"
await_line own "close-write f"
stop own
stop ann
has_events "create own/" {create,modify,close-write}" own/f" <"$work/ann"
gabion watch /home/ann --cursor "$work/cursor" --once >"$work/borrowed"
! grep secret "$work/borrowed" || fail "an administrator's cursor shows more"
be_admin
add_client bob --path /home/bob --owner 0
await_map
GABION_IDENTITY=$work/bob.pem listen bob /home/bob
gabion client remove bob
await_exit bob 1
