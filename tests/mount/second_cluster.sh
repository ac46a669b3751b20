# Sourced after lib.sh by tests with a second cluster, which has the upper half of their ports.
#
# shellcheck shell=bash disable=SC2154
mnt2=$work/mnt2
identities2=$work/cluster2/identities

cluster2() {
    "$top/scripts/dev-cluster" --build "$build" --dir "$work/cluster2" --port $((port + 16)) --tls "$@"
}

gabion2() {
    GABION_IDENTITY=$identities2/admin.pem "$build/ctl/gabion" "$@" --cluster "127.0.0.1:$((port + 17)),127.0.0.1:$((port + 18))"
}

# Each cluster admits the mirrors of the other one, which add_mirror and add_mirror2 then create.
admit_mirrors() {
    add_client site-b --mode ro >/dev/null
    gabion2 client add site-a "$work/site-a.pem" --authority "$identities2/authority.pem" --mode ro >/dev/null
}

# add_mirror SOURCE DIRECTORY [OPTION...]: in the first cluster
add_mirror() {
    gabion mirror add "$@" --source-identity "$work/site-a.pem"
}

add_mirror2() {
    gabion2 mirror add "$@" --source-identity "$work/site-b.pem"
}

# As cleanup(), for the trap.
end_clusters() {
    local rc=$?
    set +e
    [ -z "${mirror_pid:-}" ] || kill -9 "$mirror_pid"
    cluster2 pids 2>/dev/null | xargs -r kill -9
    (exit $rc)
    cleanup
}
trap end_clusters EXIT

# up_and_mount2 OPTION...: of dev-cluster up
up_and_mount2() {
    cluster2 up "$@" >/dev/null
    await_new_cluster "$work/cluster2"
    mkdir -p "$mnt2"
    cluster2 mount "$mnt2" >/dev/null
}

# must_be_equal DIR DIR
must_be_equal() {
    local changes
    changes=$(rsync -aHAXcni --modify-window=-1 --delete "$1/" "$2/")
    [ -z "$changes" ] || fail "$2 differs from $1: $changes"
}

# start_mirror PORT: the service of the cluster that has a node there
start_mirror() {
    local folder=$identities
    [ "$1" -le $((port + 16)) ] || folder=$identities2
    "$build/ctl/gabion" mirror run --cluster "127.0.0.1:$1" --identity "$folder/admin.pem" >&2 &
    mirror_pid=$!
}

stop_mirror() {
    kill "$mirror_pid"
    wait "$mirror_pid" || fail "the mirror's service did not stop cleanly"
    mirror_pid=
}

# mirror_shows GABION CONDITION: in Python, on the keys of the only mirror's status
mirror_shows() {
    "$1" mirror status --json | python3 -c 'import json, sys
sys.exit(not eval(sys.argv[1], json.load(sys.stdin)["mirrors"][0]))' "$2"
}

await_mirror() {
    wait_until 90 mirror_shows "$@" || fail "not $2: $("$1" mirror status)"
}

# replace OLD NEW FOLDER: in the files that have it
replace() {
    grep -rlaF "$1" "$3" | xargs -n1 python3 -c 'import sys
with open(sys.argv[3], "r+b") as file:
    data = file.read().replace(sys.argv[1].encode(), sys.argv[2].encode())
    file.seek(0)
    file.write(data)' "$1" "$2"
}
