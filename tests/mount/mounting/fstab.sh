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
cat >"$work/fstab" <<FSTAB
$source $mnt gabion defaults,_netdev,nofail,noatime,nosuid,nodev,comment=ours,x-systemd.automount,timeout=5s 0 0
$source $user_mnt fuse.gabion noauto,user,noexec,timeout=5s 0 0
FSTAB
mount --bind "$work/fstab" /etc/fstab
# As udev makes it; some containers keep it to root.
mknod -m 666 "$work/fuse" c 10 229
mount --bind "$work/fuse" /dev/fuse

as_nobody() {
    setpriv --reuid=nobody --regid=nogroup --clear-groups -- "$@"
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

# The process that serves the mount on a directory.
server_of() {
    pgrep -f "^[^ ]*(mount.gabion|mount.fuse.gabion|gabion-fusefs) .* $1( |\$)" || true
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
for option in hard timeout=7s respawn dirsync strictatime snapdir=other; do
    exits 32 "cannot change the option '${option%=*}'" mount -o "remount,ro,$option" "$mnt"
done
touch "$mnt/other" || fail "a refused remount has changed the flags"
mount -o remount,soft,leases=yes,retry=5 "$mnt"

# ------------------------------------------------ umount ends when all is saved

server=$(server_of "$mnt")
head -c 5000000 /dev/urandom >"$work/big"
cp "$work/big" "$mnt/big"
umount "$mnt"
has_ended "${server:?}" || fail "umount has returned while gabion-fusefs still works"
mount "$mnt"
cmp "$work/big" "$mnt/big"

exec 7<"$mnt/file"
exits 32 "busy" umount "$mnt"
exec 7<&-

server=$(server_of "$mnt")
exec 7>"$mnt/unsaved"
sync "$mnt" # the name is there, its bytes will not be
mapfile -t majority < <(seq $((N_NODES * 2 / 3)))
printf la >&7 # takes the lease under which the rest is buffered
signal_nodes STOP "${majority[@]}"
echo te >&7
(exec 7>&- && kill_majority) # each process that inherits the file waits for it when it exits
exec 7>&- || true
exits 32 "could not be saved" umount "$mnt"
grep -qF "still mounted" "$work/said" || fail "umount does not say that it has left the mount: $(cat "$work/said")"
findmnt "$mnt" >/dev/null || fail "umount has unmounted what is not saved"
cluster up >/dev/null
wait_healthy "after a start"
umount "$mnt"
has_ended "${server:?}" || fail "umount has returned while gabion-fusefs still works"
mount "$mnt"
[ "$(cat "$mnt/unsaved")" = late ] || fail "umount has not saved what it could not save before"

# ------------------------------------------------------------------- exit codes

exits 32 "mounted" mount "$source" "$mnt" -t gabion
umount "$mnt"
exits 1 "unknown mount option 'colour'" mount -t gabion -o colour=red "$source" "$mnt"
mount -s -t gabion -o colour=red "$source" "$mnt"
umount "$mnt"
exits 32 "127.0.0.1:1" mount -t gabion -o timeout=1s 127.0.0.1:1:/ "$mnt"
exits 32 "no/such" mount -t gabion "$source"no/such "$mnt"
exits 32 "absent" mount -t gabion "$source" "$work/absent"

# Interrupted while it waits for a cluster that does not answer.
mount.gabion 127.0.0.1:1:/ "$mnt" -o hard 2>"$work/said" &
server=$!
waits_for_child() {
    [ "$(server_of "$mnt" | wc -l)" -eq 2 ]
}
wait_until 60 waits_for_child
kill -TERM $server
code=0
wait $server || code=$?
[ $code -eq 8 ] || fail "an interrupted mount exits with $code: $(cat "$work/said")"
[ -z "$(server_of "$mnt")" ] || fail "an interrupted mount goes on"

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

as_nobody gabion-fusefs "$source" "$user_mnt"
[ "$(as_nobody cat "$user_mnt/file")" = kept ] || fail "a user cannot read his own mount"
! ls "$user_mnt" 2>/dev/null || fail "others see a user's mount without allow_other"
server=$(server_of "$user_mnt")
as_nobody fusermount3 -u "$user_mnt"
wait_until 60 has_ended "${server:?}" || fail "gabion-fusefs does not end after fusermount3 -u"

echo "# nothing" >"$work/fuse.conf"
mount --bind "$work/fuse.conf" /etc/fuse.conf
exits 32 user_allow_other as_nobody gabion-fusefs "$source" "$user_mnt" -o allow_other
echo user_allow_other >"$work/fuse.conf"
as_nobody gabion-fusefs "$source" "$user_mnt" -o allow_other
[ "$(cat "$user_mnt/file")" = kept ] || fail "others do not see a user's mount with allow_other"
as_nobody umount "$user_mnt"
