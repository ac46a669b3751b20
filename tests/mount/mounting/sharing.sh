#!/bin/bash
# Root's mounts of one cluster share a client in any order, so that cp and mv see one file as one
# file. An overlap that cannot be shared is refused.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
mkdir -p "$work/bin" "$work/sbin"
cp "$build/fusefs/gabion-fusefs" "$work/bin" # where any user can run it
for type in fuse fuseblk; do
    ln -s "$work/bin/gabion-fusefs" "$work/sbin/mount.$type.gabion"
    ln -s "$build/fusefs/umount.fuse.gabion" "$work/sbin/umount.$type.gabion"
done
ln -s "$work/bin/gabion-fusefs" "$work/sbin/mount.gabion"
mount -t overlay -o "lowerdir=$work/sbin:/usr/sbin" overlay /usr/sbin
PATH=$work/bin:$PATH
node=127.0.0.1:$((port + 1))
a=$work/a b=$work/b c=$work/c
mkdir "$a" "$b" "$c"
: >"$work/fstab"
mount --bind "$work/fstab" /etc/fstab

# attach DIRECTORY MOUNTPOINT [OPTIONS]
attach() {
    mount -t gabion "${hosts:-$node}:$1" "$2" -o "identity=$work/${as:-web}.pem${3:+,$3}"
}

client_of() {
    getfattr --absolute-names --only-values -n system.gabion.options "$1" | sed -n 's/^pid=//p'
}

is_new_client() {
    [ "$(client_of "$1")" != "$2" ]
}

# is_one_file PATH PATH: cp and mv refuse to destroy it
is_one_file() {
    expect_error "are the same file" cp "$1" "$2"
    expect_error "are the same file" mv "$1" "$2"
    [ "$(cat "$1" "$2")" = $'text\ntext' ] || fail "$1 is damaged"
}

is_unmounted() {
    ! findmnt -rno TARGET | contains -x "$work/[abc]"
}

has_been_read() {
    cat "$1" >/dev/null
    [ "$(stat -c %X "$1")" -gt 1000000 ]
}

start_cluster
add_client web
add_client ann --path /ann --owner 0
cluster mount "$mnt" >/dev/null
mkdir -p "$mnt"/{home/sub,srv,ann/{x,y}}
for directory in home home/sub srv ann/x; do echo text >"$mnt/$directory/file"; done
sync "$mnt/home/file" "$mnt/home/sub/file" "$mnt/srv/file" "$mnt/ann/x/file"

echo "the outer mount first, under two names of the cluster"
attach / "$a"
hosts=localhost:$((port + 1)) attach /home "$b" ro,noexec
is_one_file "$b/file" "$a/home/file"
expect_error Read-only touch "$b/new"
[ "$(findmnt -no SOURCE "$b")" = "localhost:$((port + 1)):/[/home]" ] || fail "the source is $(findmnt -no SOURCE "$b")"
findmnt -no VFS-OPTIONS "$b" | contains noexec || fail "a flag of the kernel is lost"
gabion du "$b/sub" --json | contains '"/home/sub"' || fail "a command takes the path for another: $(gabion du "$b/sub" --json)"
[ "$(stat -c %d "$a")" != "$(stat -c %d "$mnt")" ] || fail "a mount with nosharecache is shared"

echo "a remount concerns one mount"
mount -o remount,rw "$b"
mount -o remount,ro "$a"
touch "$b/new" || fail "the other mount has become read-only"
expect_error Read-only touch "$a/new"

echo "the client ends with its last mount"
client=$(client_of "$a")
umount "$a"
echo later >"$b/later"
umount "$b"
has_ended "$client" || fail "umount has returned before the client's end"
[ "$(cat "$mnt/home/later")" = later ] || fail "the last unmount has lost a file"

echo "the inner mounts first, and a read-only one before all"
touch -a -d @1000 "$mnt/home/file"
attach /home "$a" ro
! has_been_read "$a/file" || fail "a read-only mount sets access times"
attach /srv "$b"
attach / "$c"
wait_until 60 has_been_read "$c/home/file" || fail "a writable mount sets no access times"
is_one_file "$a/file" "$c/home/file"
is_one_file "$c/srv/file" "$b/file"
expect_error Read-only touch "$a/new"
touch "$c/home/new"

echo "a crash and an upgrade, once the first mount is gone"
umount "$a" "$c"
client=$(client_of "$b")
kill -9 "$client"
wait_until 30 is_new_client "$b" "$client" || fail "no client follows a crash"
gabion-fusefs --upgrade "$b" >/dev/null
attach / "$a"
is_one_file "$a/srv/file" "$b/file"

echo "another client renames the mounted directory"
mv "$mnt/srv" "$mnt/moved"
[ "$(env -C "$b" pwd -P)" = "$b" ] && [ "$(cat "$b/file")" = text ] || fail "the mount has lost its directory"
is_one_file "$a/moved/file" "$b/file"
mv "$mnt/moved" "$mnt/srv"
[ ! -e "$a/moved" ] && [ -e "$b/file" ] || fail "the mount does not follow its directory"
is_one_file "$a/srv/file" "$b/file"
[ "$(env -C "$b" pwd -P)" = "$b" ] || fail "the mount point has no path"

echo "what cannot be shared is refused"
as=ann expect_error "another identity" attach /ann "$c"
expect_error "the option 'cache_size' differs" attach /home "$c" cache_size=64M
expect_error nosharecache attach /home "$c" cache_size=64M
attach /home "$c" cache_size=64M,nosharecache
umount "$c"
gabion snapshot create / first >/dev/null
attach / "$c" snapshot=first

echo "a signal ends all mounts of the client"
umount "$c"
echo signal >"$b/signal"
client=$(client_of "$b")
kill "$client"
wait_until 60 has_ended "$client" || fail "the client stays"
is_unmounted || fail "a mount stays: $(findmnt -t fuse.gabion)"
[ "$(cat "$mnt/srv/signal")" = signal ] || fail "the signal has lost a file"

echo "a dead client is no obstacle, and auto_unmount removes all its mounts"
# kill_client_of MOUNTPOINT: and its parent
kill_client_of() {
    python3 "$helpers/crashes.py" processes "$(client_of "$1")"
}
attach /home "$a"
attach / "$b"
kill_client_of "$a"
attach / "$b" auto_unmount
attach /home "$a" auto_unmount
is_one_file "$a/file" "$b/home/file"
kill_client_of "$a"
wait_until 30 is_unmounted || fail "a dead mount stays: $(findmnt -t fuse.gabion)"

echo "a later mount finds a directory that has been renamed"
mkdir -p "$mnt"/{away/deep,box}
echo text >"$mnt/away/deep/file"
attach /away "$a"
mv "$mnt/away" "$mnt/box/away"
for directory in /box /box/away /box/away/deep; do
    expect_error "$a shows some of the same files" attach $directory "$b" cache_size=64M
done
mkdir -p "$mnt/away/deep"
attach /away "$b" cache_size=64M || fail "the former path is refused"
umount "$b"
unshare --pid --fork mount -t gabion "$node:/box/away/deep" "$b" -o "identity=$work/web.pem"
is_one_file "$a/deep/file" "$b/file"
umount "$b"
mv "$mnt/ann" "$mnt/box/away/ann"
as=ann expect_error "another identity" attach /ann "$b"
umount "$a"
as=ann attach /ann "$a"
expect_error "another identity" attach /box "$b"
umount "$a"
mv "$mnt/box/away/ann" "$mnt/ann"

echo "a confined client, and two commands at once"
as=ann attach /ann/x "$a" &
as=ann attach /ann "$b"
wait $!
is_one_file "$a/file" "$b/x/file"
attach /home "$c" cache_size=64M
umount "$a" "$b" "$c"

echo "a command in the foreground stays for its mount"
attach / "$a"
gabion-fusefs "$node:/home" "$b" -f -o "identity=$work/web.pem" 2>"$work/said" &
loads+=($!)
wait_until 60 grep -qs "mounted with the client of another mount" "$work/said" || fail "no mount: $(cat "$work/said")"
is_one_file "$a/home/file" "$b/file"
kill $!
wait $! || fail "a signal makes the command fail"
! mountpoint -q "$b" && [ -e "$a/home/file" ] || fail "a signal does not remove just that mount"

echo "a container that cannot reach the client's process"
unshare --pid --fork mount -t gabion "$node:/home" "$b" -o "identity=$work/web.pem"
is_one_file "$a/home/file" "$b/file"
umount "$a"
expect_error "mount the outer directory first" unshare --pid --fork mount -t gabion "$node:/" "$a" -o "identity=$work/web.pem"
umount "$b"

echo "mount -a twice, and the lines that an upgrade names"
cat >"$work/fstab" <<END
# a comment
$node:/home $a gabion identity=$work/web.pem 0 0
localhost:$((port + 1)):/ $b gabion ro,identity=$work/web.pem 0 0
$node:/home/sub $c gabion noauto,identity=$work/web.pem,nosharecache,leases=no 0 0
END
mount -a
mount -a || fail "a second mount -a fails"
[ "$(findmnt -rno TARGET | grep -cx "$work/[ab]")" = 2 ] || fail "mounts are stacked"
umount "$a" "$b"
cluster umount "$mnt"
gabion-fusefs --upgrade 2>"$work/said"
[ ! -s "$work/said" ] || fail "lines that can be mounted are named: $(cat "$work/said")"
echo "$node:/srv $work/d gabion identity=$work/web.pem,cache_size=64M 0 0" >>"$work/fstab"
gabion-fusefs --upgrade 2>"$work/said"
[ "$(wc -l <"$work/said")" = 1 ] && grep -q "lines 3 ($b) and 5 .*'cache_size'" "$work/said" ||
    fail "the upgrade says: $(cat "$work/said")"
: >"$work/fstab"

echo "inotify on a mount of a directory"
cluster mount "$mnt" >/dev/null
for options in inotify inotify,ro; do
    attach /home "$a" $options
    : >"$work/said" # or the wait below could find the line of the previous round
    timeout 60 inotifywait -e create --format %f "$a/sub" >"$work/event" 2>"$work/said" &
    wait_until 30 grep -q established "$work/said"
    touch "$mnt/home/sub/$options"
    wait $! && [ "$(cat "$work/event")" = $options ] || fail "$options: no event"
    umount "$a"
done

echo "one stable device in either order"
if [ -e /dev/loop-control ]; then
    attach /home "$a" stable_device
    attach / "$b" stable_device
    device=$(stat -c %d "$a")
    umount "$a" "$b"
    attach / "$b" stable_device
    attach /home "$a" stable_device
    is_one_file "$a/file" "$b/home/file"
    [ "$(stat -c %d "$a")" = "$device" ] || fail "the device number depends on the order"
    umount "$a" "$b"
    attach /srv "$b" stable_device,cache_size=64M
    attach /home "$a" stable_device || fail "a former partner keeps the device"
    umount "$a" "$b"
fi

echo "another user"
mknod -m 666 "$work/fuse" c 10 229
mount --bind "$work/fuse" /dev/fuse
admit_user nobody
chown nobody "$b" "$c"
# as_nobody DIRECTORY MOUNTPOINT [OPTION]
as_nobody() {
    setpriv --reuid=nobody --regid=nogroup --clear-groups -- \
        env "XDG_STATE_HOME=$user_state" gabion-fusefs "$node:$1" "$2" -o "identity=$work/user-nobody.pem${3:+,$3}"
}
attach /home "$a"
expect_error "$a shows some of the same files" as_nobody / "$b"
as_nobody /srv "$b"
expect_error "only mounts by root" as_nobody /srv "$c"
as_nobody /srv "$c" nosharecache
umount "$c"
attach /srv "$c" || fail "a user keeps root from mounting"
umount "$b" "$c"

echo "a call that began before an outage was known"
stat "$a" >/dev/null
signal_nodes STOP 1
sleep 3 # the lease on the directory has ended, and no heartbeat is overdue yet
[ "$(timeout 60 stat -c %a "$a")" = 755 ] || fail "no attributes of a mounted directory"
timeout 60 sync -f "$a" || fail "sync -f of a mounted directory waits for the cluster"
signal_nodes CONT 1
umount "$a"
