#!/bin/bash
# A mount by root joins a client whose mounts are detached or in another mount namespace. If it
# cannot, it still succeeds.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
mkdir -p "$work/bin"
cp "$build/fusefs/gabion-fusefs" "$work/bin" # where any user can run it
PATH=$work/bin:$PATH
node=127.0.0.1:$((port + 1))
a=$work/a b=$work/b
held=/proc/$$/fd/7
mkdir "$a" "$b"

# attach DIRECTORY MOUNTPOINT [OPTIONS]: its messages go to $work/said
attach() {
    # shellcheck disable=SC2086
    timeout 60 ${through:-} gabion-fusefs "$node:$1" "$2" -o "identity=$work/${as:-web}.pem${3:+,$3}" \
        2>"$work/said" 7<&- || fail "no mount: $(cat "$work/said")"
}

client_of() {
    getfattr --absolute-names --only-values -n system.gabion.options "$1" | sed -n 's/^pid=//p'
}

# detach MOUNTPOINT: it stays in use as $held. Sets $client and $parent.
detach() {
    client=$(client_of "$1")
    parent=$(ps -o ppid= "$client" | xargs)
    exec 7<"$1"
    umount -il "$1"
}

# finish MOUNTPOINT...: the earlier client must then end
finish() {
    exec 7<&-
    umount -i "$@"
    wait_until 30 has_ended "$client" || fail "a client outlives its mounts"
}

# is_one_file PATH PATH: cp and mv refuse to destroy it
is_one_file() {
    [ ! -s "$work/said" ] || fail "the mount command says: $(cat "$work/said")"
    expect_error "are the same file" cp "$1" "$2"
    expect_error "are the same file" mv "$1" "$2"
    [ "$(cat "$1" "$2")" = $'text\ntext' ] || fail "$1 is damaged"
}

# is_separate REASON: $a has got a new client, with a warning
is_separate() {
    [ "$(client_of "$a")" != "$client" ] || fail "the mount has joined"
    grep -q "do not use cp or mv.*$1" "$work/said" || fail "the mount command says: $(cat "$work/said")"
    echo "$1" >"$a/home/new"
    sync "$a/home/new"
}

has_device() {
    find "/proc/$1/fd" -lname /dev/fuse | contains .
}

is_cut_off() {
    ! touch "$1/home/probe" 2>/dev/null || ! sync "$1/home/probe" 2>/dev/null
}

# The id of $client, which is listed from its first heartbeat on.
find_id() {
    gabion mounts --json | python3 -c 'import json, sys
mounts = json.load(sys.stdin)["mounts"]
print(*[m["id"] for m in mounts if m.get("pid") == int(sys.argv[1])])' "$client" | grep .
}

# Sets $holder, its process; $enter, a command that enters it; and $inside, its root.
new_namespace() {
    unshare --mount sleep 600 7<&- &
    holder=$!
    loads+=("$holder")
    wait_until 30 grep -qx sleep "/proc/$holder/comm"
    enter="nsenter --mount -t $holder" inside=/proc/$holder/root
}

start_cluster
add_client web
add_client ann
attach / "$a"
mkdir "$a"/{home,srv}
echo text | tee "$a/home/file" >"$a/srv/file"

echo "the same command after a lazy unmount"
detach "$a"
attach / "$a"
is_one_file "$held/home/file" "$a/home/file"
exec 7<&-
echo later >"$a/later"

echo "a detached mount that had joined, and a command with a pid file"
finish "$a"
attach /home "$a" ro
attach /srv "$b"
umount -i "$a"
detach "$b"
attach /srv "$b" "pid_file=$work/pid"
is_one_file "$held/file" "$b/file"

echo "a client that is being replaced after a crash"
detach "$b"
wait_until 30 has_device "$parent"
pause_processes "$parent"
kill -9 "$client"
(sleep 1 && kill -CONT "$parent") &
attach /srv "$b"
is_one_file "$held/file" "$b/file"

echo "a signal removes a mount that has joined in this way"
client=$(client_of "$b")
exec 7<&-
kill "$client"
wait_until 30 has_ended "$client" || fail "the client stays"
! findmnt "$b" || fail "the mount stays"

echo "a filesystem that was made read-only"
for options in "" stable_device; do
    [ -z "$options" ] || [ -e /dev/loop-control ] || continue
    attach / "$a" $options
    mount -i -o remount,ro "$a"
    detach "$a"
    attach / "$a" $options
    is_one_file "$held/home/file" "$a/home/file"
    touch "$a/home/new"
    expect_error Read-only touch "$held/home/new"
    finish "$a"
done

echo "a client that ends meanwhile"
attach / "$a"
for delay in $(seq 0 15 120); do
    detach "$a"
    sleep "${delay}e-3" &
    exec 7<&-
    attach / "$a"
    wait $!
    echo "$delay" >"$a/later"
    [ ! -s "$work/said" ] || fail "the mount command says: $(cat "$work/said")"
done

echo "other options, or another identity"
detach "$a"
attach / "$a" cache_size=64M
is_separate "'cache_size' differs"
umount -i "$a"
as=ann attach / "$a"
is_separate "another identity"
[ "$(cat "$held/home/file")" = text ] || fail "the detached mount is disturbed"
umount -i "$a"

echo "a stopped client, and a dead one"
pause_processes "$client"
attach / "$a"
is_separate "does not respond"
umount -i "$a"
kill -9 "$parent" "$client"
wait_until 30 has_ended "$client"
attach / "$a"
[ ! -s "$work/said" ] || fail "the mount command says: $(cat "$work/said")"
finish "$a"

echo "an evicted client"
attach / "$b"
detach "$b"
id=$(wait_until 60 find_id) || fail "the mount is not listed: $(gabion mounts)"
gabion mounts evict "$id" >/dev/null
attach / "$a"
is_separate "its client cannot"
finish "$a"

echo "a client with a revoked identity"
for name in old new; do
    gabion identity admin/bob "$work/$name.pem" --authority "$identities/authority.pem" >/dev/null
done
as=old attach / "$a"
detach "$a"
gabion identity revoke "$work/old.pem" >/dev/null
wait_until 30 is_cut_off "$held" || fail "the revocation has no effect"
as=new attach / "$a"
is_separate "its client cannot"
kill -9 "$parent" "$client"
finish "$a"

echo "a mount in another namespace, in either order"
new_namespace
through=$enter attach /home "$a"
attach /srv "$b"
client=$(client_of "$b")
[ "$client" != "$(client_of "$inside$a")" ] || fail "a mount depends on another namespace without need"
mkdir "$work/top"
expect_error "in the mount namespace of process" gabion-fusefs "$node:/" "$work/top" -o "identity=$work/web.pem"
finish "$b"
attach / "$work/top" nosharecache
mv "$work/top/home" "$work/top/moved"
sync "$work/top"
attach /moved "$b"
is_one_file "$inside$a/file" "$b/file"
mv "$work/top/moved" "$work/top/home"
sync "$work/top"
umount -i "$b" "$work/top"
attach / "$b"
is_one_file "$inside$a/file" "$b/home/file"
client=$(client_of "$b")
$enter umount -i "$a"
finish "$b"
attach /home "$a"
attach /srv "$b"
through=$enter attach /srv "$a"
is_one_file "$inside$a/file" "$b/file"
$enter umount -i "$a"
umount -i "$b"
kill "$holder"

echo "a namespace that holds a copy of the old mount"
new_namespace
client=$(client_of "$a")
umount -i "$a"
attach /home "$a"
is_one_file "$inside$a/file" "$a/file"
kill "$holder"
finish "$a"

echo "a container is another machine"
unshare --mount --pid --fork --mount-proc --kill-child sh -c \
    "gabion-fusefs $node:/ $a -o identity=$work/web.pem && stat -c %d $a >$work/device && exec sleep 600" &
loads+=($!)
wait_until 30 test -s "$work/device" || fail "no mount in the container"
attach / "$a"
[ "$(stat -c %d "$a")" != "$(cat "$work/device")" ] || fail "a mount depends on a container"
kill -9 $!

echo "another user"
mknod -m 666 "$work/fuse" c 10 229
mount --bind "$work/fuse" /dev/fuse
admit_user nobody
detach "$a"
chown nobody "$a"
as_nobody="setpriv --reuid=nobody --regid=nogroup --clear-groups -- env XDG_STATE_HOME=$user_state"
through=$as_nobody as=user-nobody attach / "$a"
$as_nobody sh -c "exec 8<$a && fusermount3 -uz $a && touch $user_state/held && exec sleep 600" 7<&- &
loads+=($!)
wait_until 30 test -e "$user_state/held" || fail "no lazy unmount by a user"
through=$as_nobody as=user-nobody attach / "$a"
[ "$($as_nobody cat "$a/home/file")" = text ] || fail "a user cannot mount again"
attach / "$b"
is_one_file "$held/home/file" "$b/home/file"
