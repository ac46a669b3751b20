#!/bin/bash
# Gabion as mount(8), umount(8), fstab(5) and users who are not root know any
# filesystem: installed, a line in /etc/fstab, exit codes, and reasons.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1
install_over_usr "$build" "$work/root"

start_cluster
wait_healthy "after a start"
source=127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2)):/
user_mnt=$work/user
mkdir "$user_mnt"
chown nobody "$user_mnt"
admit_user nobody
identity=identity=$identities/admin.pem user_identity=${user_client%,*}
cat >"$work/fstab" <<FSTAB
$source $mnt gabion defaults,_netdev,nofail,noatime,nosuid,nodev,comment=ours,x-systemd.automount,timeout=5s,$identity 0 0
$source $user_mnt fuse.gabion noauto,user,noexec,$user_identity 0 0
FSTAB
mount --bind "$work/fstab" /etc/fstab
# As udev makes it; some containers keep it to root.
mknod -m 666 "$work/fuse" c 10 229
mount --bind "$work/fuse" /dev/fuse

as_nobody() {
    setpriv --reuid=nobody --regid=nogroup --clear-groups -- env XDG_STATE_HOME="$user_state" "$@"
}

# exits CODE TEXT COMMAND...: it fails so, and stderr has TEXT
exits() {
    local wanted=$1 text=$2 code=0
    shift 2
    "$@" >"$work/said" 2>&1 || code=$?
    [ $code -eq "$wanted" ] || fail "'$*' exits with $code, not $wanted: $(cat "$work/said")"
    grep -qF -- "$text" "$work/said" || fail "'$*' said '$(cat "$work/said")', not: $text"
}

kill_majority() {
    local id
    for id in $(seq $((N_NODES * 2 / 3))); do
        cluster kill "$id"
    done
}

# The processes of the mount on a directory.
server_of() {
    pgrep -f "^[^ ]*(mount.gabion|mount.fuse.gabion|gabion-fusefs) .* $1( |\$)" || true
}

# client_of MOUNTPOINT [as_nobody]: of those, the one that serves
client_of() {
    "${@:2}" getfattr --absolute-names --only-values -n system.gabion.options "$1" | sed -n 's/^pid=//p'
}

has_processes() {
    [ "$(server_of "$mnt" | wc -l)" -eq "$1" ]
}

# ------------------------------------------------------------- a line in fstab

said=$(mount -a 2>&1) || fail "mount -a: $said"
[ -z "$said" ] || fail "mount -a is not silent: $said"
mountpoint -q "$mnt" || fail "mount -a has mounted nothing"
[ "$(findmnt -no FSTYPE,SOURCE "$mnt" | tr -s ' ')" = "fuse.gabion $source" ] || fail "findmnt: $(findmnt "$mnt")"
[ "$(df -hT "$mnt" | awk 'END { print $2 }')" = fuse.gabion ] || fail "df: $(df -hT "$mnt")"
for flag in nosuid nodev noatime; do
    findmnt -no OPTIONS "$mnt" | tr , '\n' | grep -qx $flag || fail "no $flag: $(findmnt -no OPTIONS "$mnt")"
done

echo kept >"$mnt/file"
mount -o remount,ro "$mnt"
exits 1 "Read-only file system" touch "$mnt/other"
mount -o remount,rw "$mnt"
touch "$mnt/other"
for option in sync inotify legacy_inode_numbers; do
    exits 32 "cannot change the option '${option%=*}'" mount -o "remount,ro,$option" "$mnt"
done
touch "$mnt/other" || fail "a refused remount has changed the flags"
mount -o remount,soft,leases=yes,retry=5 "$mnt"

exec 7>>"$mnt/other"
mount -o "remount,snapdir=other,log_file=$work/log" "$mnt"
getfattr --absolute-names -n system.gabion.options --only-values "$mnt" | contains snapdir=other ||
    fail "a remount has not changed an option of the client"
exits 32 "absolute path" mount -o remount,log_file=log "$mnt"
exits 32 "another mount namespace" unshare --mount mount -o "remount,log_file=$work/foreign" "$mnt"
mv "$work/log" "$work/log.1"
kill -9 "$(client_of "$mnt")"
echo more >&7
exec 7>&-
wait_until 60 grep -qs "serving again" "$work/log" || fail "a crash has undone the remount"
mv "$work/log" "$work/log.2"

mkdir "$work/bind"
mount --bind "$mnt" "$work/bind"
umount -f -l "$work/bind"
wait_until 60 grep -qs "disconnected.*mount it again mountpoint=$mnt" "$work/log" ||
    fail "a dead mount does not say so in a log that was rotated: $(tail "$work"/log*)"

follows_link() {
    ln -sf file "$mnt/link" && cat "$mnt/link" >/dev/null 2>&1
}
for client in nosharecache nonempty; do
    mount -o "nosymfollow,bg,$client" "$mnt"
    ! follows_link || fail "nosymfollow has no effect with $client"
    umount "$mnt"
done
mount "$mnt"
follows_link || fail "links are not followed"

# ------------------------------------------------ umount ends when all is saved

server=$(client_of "$mnt")
head -c 5000000 /dev/urandom >"$work/big"
cp "$work/big" "$mnt/big"
umount "$mnt"
has_ended "${server:?}" || fail "umount has returned while gabion-fusefs still works"
mount "$mnt"
cmp "$work/big" "$mnt/big"

exec 7<"$mnt/file"
exits 32 "busy" umount "$mnt"
exec 7<&-

server=$(client_of "$mnt")
bare=$work/bare # a mount that can have no journal
mkdir "$bare"
XDG_STATE_HOME=$work/fstab mount -t gabion -o "$own_client,timeout=5s" "$source" "$bare" 2>/dev/null
mapfile -t majority < <(cat "$work"/cluster/node*/pid | head -n $((N_NODES * 2 / 3)))
# No descriptor is closed between the writes and the outage, because that could commit them.
python3 - "$mnt/unsaved" "$bare/held" "${majority[@]}" <<'PYTHON'
import os, signal, sys
files = [os.open(path, os.O_WRONLY | os.O_CREAT) for path in sys.argv[1:3]]
for file in files:
    os.fsync(file)
for file in files:
    os.write(file, b"late")
for node in sys.argv[3:]:
    os.kill(int(node), signal.SIGKILL)
PYTHON
exits 32 "could not be saved" umount "$bare"
grep -qF "still mounted" "$work/said" || fail "umount does not say that it has left the mount: $(cat "$work/said")"
findmnt "$bare" >/dev/null || fail "umount has unmounted what is not saved"
umount "$mnt" || fail "an outage keeps a mount whose changes are in its journal"
has_ended "${server:?}" || fail "umount has returned while gabion-fusefs still works"
cluster up >/dev/null
wait_healthy "after a start"
umount "$bare"
mount "$mnt"
[ "$(cat "$mnt/held")" = late ] || fail "umount has not saved what it could not save before"
[ "$(cat "$mnt/unsaved")" = late ] || fail "the next mount has not saved what umount has left"

# ------------------------------------------------------------------- exit codes

exits 32 "mounted" mount "$source" "$mnt" -t gabion -o "$identity"
umount "$mnt"
exits 1 "unknown mount option 'colour'" mount -t gabion -o colour=red "$source" "$mnt"
mount -s -t gabion -o "colour=red,$identity" "$source" "$mnt"
umount "$mnt"
exits 32 "127.0.0.1:1" mount -t gabion -o timeout=1s 127.0.0.1:1:/ "$mnt"
exits 32 "no/such" mount -t gabion -o "$identity" "$source"no/such "$mnt"
exits 32 "absent" mount -t gabion -o "$identity" "$source" "$work/absent"

# Interrupted while it waits for a cluster that does not answer.
mount.gabion 127.0.0.1:1:/ "$mnt" -o retry=infinity 2>"$work/said" &
server=$!
wait_until 60 has_processes 3 # the command, the parent and the client
kill -TERM $server
code=0
wait $server || code=$?
[ $code -eq 8 ] || fail "an interrupted mount exits with $code: $(cat "$work/said")"
wait_until 60 has_processes 0 || fail "an interrupted mount goes on"

# A dead cluster does not keep anybody from giving the mount up.
mount "$mnt"
kill_majority
timeout 60 umount "$mnt" || fail "a mount where nothing is unsaved stays because nodes are down"
cluster up >/dev/null
wait_healthy "after a start"

# ------------------------------------------------------------- who is not root

as_nobody mount "$user_mnt"
findmnt -no OPTIONS "$user_mnt" | tr , '\n' | grep -qx noexec || fail "the user's mount: $(findmnt "$user_mnt")"
as_nobody umount "$user_mnt"
! mountpoint -q "$user_mnt" || fail "the user's umount has left the mount"

as_nobody gabion-fusefs "$source" "$user_mnt" -o "$user_identity"
[ "$(as_nobody cat "$user_mnt/file")" = kept ] || fail "a user cannot read his own mount"
! ls "$user_mnt" 2>/dev/null || fail "others see a user's mount without allow_other"
server=$(client_of "$user_mnt" as_nobody)
as_nobody fusermount3 -u "$user_mnt"
wait_until 60 has_ended "${server:?}" || fail "gabion-fusefs does not end after fusermount3 -u"

echo "# nothing" >"$work/fuse.conf"
mount --bind "$work/fuse.conf" /etc/fuse.conf
exits 32 user_allow_other as_nobody gabion-fusefs "$source" "$user_mnt" -o "$user_identity,allow_other"
echo user_allow_other >"$work/fuse.conf"
as_nobody gabion-fusefs "$source" "$user_mnt" -o "$user_identity,allow_other"
[ "$(cat "$user_mnt/file")" = kept ] || fail "others do not see a user's mount with allow_other"
as_nobody umount "$user_mnt"
