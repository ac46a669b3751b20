#!/bin/bash
# Followers by inotify, gabion watch and a webhook keep true copies of a tree; see events.py.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=4
mounts_need dir_placement=spread

# The site from which a mirror pulls.
remote() {
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/site" --port $((port + 16)) --tls "$@"
}

up_and_mount
mkdir "$work"/{listener,other,remote}
cluster mount "$work/other" >/dev/null
cluster mount "$work/listener" inotify >/dev/null
remote up --nodes 1 --shards 2 >/dev/null
remote mount "$work/remote" >/dev/null
"$build/ctl/gabion" client add mirror "$work/mirror.pem" --mode ro --cluster "127.0.0.1:$((port + 17))" \
    --identity "$work/site/identities/admin.pem" --authority "$work/site/identities/authority.pem" >/dev/null
mapfile -t loads < <(remote pids)
GABION_CLUSTER=$(seq -s, -f 127.0.0.1:%.0f $((port + 1)) $((port + N_NODES))) REMOTE=127.0.0.1:$((port + 17)) \
    python3 "$here/events.py" "$work" "$build" "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster" --port "$port"
check_metadata
