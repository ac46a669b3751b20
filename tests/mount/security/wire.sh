#!/bin/bash
# Nothing of files can be read on the wire, neither what they hold nor what they are
# called: all that nodes and clients send each other is captured, and searched. In
# plain text the same search finds everything.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=4
short_form_cluster 3 1
hosts="$(node_ids) 101 102"
# shellcheck source=tests/mount/hosts.sh
. "$helpers/hosts.sh"

words=()
for what in name large small link note; do
    words+=("$what-$RANDOM$RANDOM$RANDOM")
done
mkdir "$work/a" "$work/b"

# capture HOST INTERFACE: all that passes there, from now on
capture() {
    # Without inside(): $! is to be the program.
    nsenter --net="$(network_of "$1")" tcpdump -i "$2" -B 65536 -w - >"$work/captured" 2>"$work/tcpdump" &
    loads+=($!)
    wait_until 60 grep -qs "listening on" "$work/tcpdump" || fail "tcpdump: $(cat "$work/tcpdump")"
}
end_capture() {
    kill -INT "${loads[0]}"
    end_loads
}

# One mount writes, the other one reads.
use_files() {
    local name=${words[0]}
    seq 100000 | sed "s/.*/${words[1]}/" >"$work/a/$name"
    echo "${words[2]}" >"$work/a/small"
    ln -s "${words[3]}" "$work/a/link"
    setfattr -n user.note -v "${words[4]}" "$work/a/small"
    sync "$work/a/$name" "$work/a/small"
    cmp "$work/a/$name" "$work/b/$name"
    [ "$(cat "$work/b/small") $(readlink "$work/b/link")" = "${words[2]} ${words[3]}" ] || fail "the other mount reads something else"
    getfattr -n user.note "$work/b/small" >/dev/null 2>&1
}

# Those of the words that were captured.
found() {
    local word
    for word in "${words[@]}"; do
        ! grep -qaF "$word" "$work/captured" || echo "$word"
    done
}

make_network

echo "in plain text, within one machine"
capture hub lo
inside hub "${dev_cluster[@]}" --port "$port" up --nodes "$N_NODES" --shards "$N_SHARDS" >/dev/null
for dir in a b; do
    inside hub "${dev_cluster[@]}" mount "$work/$dir" >/dev/null
done
use_files
end_capture
[ "$(found)" = "$(printf '%s\n' "${words[@]}")" ] || fail "the search finds only: $(found)"
inside hub "${dev_cluster[@]}" down --wipe

echo "between machines"
capture hub bridge
make_config "id = 1234567812345678" "policy = copies:3" "shards = $N_SHARDS"
start_nodes
inside 101 "${dev_cluster[@]}" mount "$work/a" >/dev/null
inside 102 "${dev_cluster[@]}" mount "$work/b" >/dev/null
use_files
end_capture
[ "$(stat -c %s "$work/captured")" -gt $((3 * $(stat -c %s "$work/a/${words[0]}"))) ] || fail "not all was captured: $(cat "$work/tcpdump")"
[ -z "$(found)" ] || fail "readable on the wire: $(found)"
echo "$(stat -c %s "$work/captured") bytes captured, and nothing to read in them"
