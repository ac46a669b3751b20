#!/bin/bash
# From `gabion client add` to a line of fstab: the default identity, a device number that does not
# depend on the order of mounting, overlapping lines that share a client, commands without
# settings, and undoing it.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
install_over_usr "$build" "$work/root"
mkdir "$work"/{upper,work}
mount -t overlay -o "lowerdir=/etc,upperdir=$work/upper,workdir=$work/work" overlay /etc
rm -rf /etc/gabion /etc/fstab /etc/systemd/system/*.*mount
echo "127.0.0.1 localhost host1" >"$work/hosts"
mount --bind "$work/hosts" /etc/hosts
node=host1:$((port + 1))

# setup NAME MOUNTPOINT [OPTION...]
setup() {
    env -u GABION_IDENTITY "$build/ctl/gabion" client setup "$work/$1.pem" "$2" --fstab "${@:3}"
}

# add_line EXPECTED ARGUMENT-OF-SETUP...: to fstab, and mount it
add_line() {
    local line
    line=$(setup "${@:2}" 2>"$work/said") || fail "setup ${*:2}: $(cat "$work/said")"
    [ "$line" = "$1 0 0" ] || fail "the line is '$line', not '$1 0 0'"
    printf '%s\n' "$line" >>/etc/fstab
    mount "$3" 2>>"$work/said" || fail "the line does not mount: $(cat "$work/said")"
}

# bare ARGUMENT...: gabion as on a client, without a variable or an option for the cluster
bare() {
    env -u GABION_IDENTITY -u GABION_CLUSTER "$build/ctl/gabion" "$@"
}

n_archived() {
    tar --listed-incremental="$work/tar.state" -C "$mnt/home" -cvf "$work/tar" . | grep -cv '/$' || true
}

start_cluster
add_client web
add_client ann --path /ann --owner 0
add_client gone
gabion client remove gone >/dev/null
sed -i "s/^Cluster: .*/Cluster: $node/" "$work"/{web,ann,gone}.pem

echo "a failure leaves nothing behind"
expect_error "has been removed" setup gone "$mnt"
expect_error "no/such" setup web "$mnt" --path /no/such
expect_error "unknown mount option 'colour'" setup web "$mnt" --options colour
expect_error "without control characters" setup web "$work/a"$'\n'"b"
expect_error "without control characters" setup web "$work/\${HOME}"
expect_error "is not a directory" setup web "$work/web.pem"
expect_error "already a mount point" setup web /etc
grep -v ^Cluster: "$work/web.pem" | install -m 600 /dev/stdin "$work/old.pem"
expect_error "give --cluster" setup old "$mnt"
echo text | install -m 644 /dev/stdin "$work/text.pem"
expect_error text.pem setup text "$mnt"
[ "$(stat -c %a "$work/text.pem")" = 644 ] || fail "the mode of another file is changed"
[ ! -e /etc/gabion ] || fail "a failed setup has installed $(ls /etc/gabion)"

echo "the first mount"
add_line "$node:/ $mnt gabion _netdev,stable_device" old "$mnt" --cluster "$node"
[ ! -s "$work/said" ] || fail "a plain setup says: $(cat "$work/said")"
[ "$(stat -Lc %a /etc/gabion/client.pem)" = 600 ] || fail "others can read the identity"
mkdir "$mnt/home"
echo text >"$mnt/home/file"
gabion-fusefs --upgrade "$mnt" >/dev/null || fail "an upgrade loses the default identity"
expect_error "already a mount point" setup web "$mnt"
mkdir "$work/plain"
expect_error "needs an identity" mount -t gabion "$node:/" "$work/plain" -o identity=none
expect_error "127.0.0.1" mount -t gabion "127.0.0.1:$((port + 1)):/" "$work/plain" -o timeout=1s

echo "a remount without a line in fstab"
mv /etc/fstab /etc/fstab.kept
mount -o remount,ro "$mnt" || fail "no remount"
expect_error "Read-only" touch "$mnt/file"
expect_error "cannot change the option 'btime'" mount -o remount,btime "$mnt"
mount -o remount,rw "$mnt"
mv /etc/fstab.kept /etc/fstab

echo "overlapping mounts"
expect_error "the option 'cache_size' differs" setup web "$work/my home" --path /home --options cache_size=64M
add_line "$node:/home $work/my\\040home gabion _netdev,stable_device,ro" web "$work/my home" --path /home --options ro
[ "$work/my home/file" -ef "$mnt/home/file" ] || fail "the second mount shows another file"
expect_error "another identity" setup ann "$work/ann"
chmod 644 "$work/ann.pem"
add_line "$node:/ann $work/ann gabion _netdev,identity=/etc/gabion/ann.pem,stable_device,nosharecache" \
    ann "$work/ann" --options nosharecache
[ "$(stat -c %a "$work/ann.pem")" = 600 ] || fail "a copied identity stays readable"

echo "commands need no settings"
wait_until 60 bare status >"$work/said" || fail "gabion status: $(cat "$work/said")"
wait_until 60 bare status --cluster "$node" >/dev/null
bare du "$mnt/home" | contains " /home$" || fail "du does not use the mount"
(cd "$work/my home" && bare du .) | contains " /home$" || fail "du of a relative path"
bare du /home | contains " /home$" || fail "du of a path from the filesystem's root"
expect_error "only administrators" bare snapshot create "$mnt/home"
bare client list | contains ^web || fail "the default identity is not used"
bare client list --identity "$work/ann.pem" | contains ^ann || fail "the option does not take precedence"
(cd "$work/ann" && bare client list) | contains ^ann || fail "the working directory does not choose the identity"
sed -i "1i host1:$((port + 9)):/ $work/far gabion identity=$work/gone.pem,noauto,nosharecache 0 0" /etc/fstab
bare client list | contains ^web || fail "another cluster's line takes precedence over the default identity"
GABION_IDENTITY=$identities/admin.pem "$build/ctl/gabion" snapshot create "$mnt/home" >/dev/null
chmod o+x "$work"
install "$build/ctl/gabion" "$work/gabion"
for command in status "du $mnt"; do
    # shellcheck disable=SC2086 # several arguments
    expect_error "cannot read /etc/gabion/web.pem, the identity of the mount on $mnt: Permission denied" \
        env -u GABION_IDENTITY setpriv --reuid=1234 --clear-groups "$work/gabion" $command
done
expect_error "cannot read /etc/gabion/ann.pem" \
    env -u GABION_IDENTITY setpriv --reuid=1234 --clear-groups "$work/gabion" du "$work/ann"

echo "a mount that is not connected yet"
mkdir "$work/waiting"
exec 7<>/dev/fuse # nobody replies
mount -i -t fuse.gabion-cover -o fd=7,rootmode=40000,user_id=0,group_id=0 "$node:/" "$work/waiting"
for command in du policy "trash list"; do
    # shellcheck disable=SC2086 # several arguments
    expect_error "not connected to its cluster yet" timeout -s KILL 60 "$build/ctl/gabion" $command "$work/waiting/a"
done
exec 7<&-
umount -i "$work/waiting"

echo "an incremental backup after mounting in another order"
[ "$(n_archived)" = 1 ] || fail "the full backup has no file"
umount "$mnt" "$work/ann" "$work/my home"
wait_until 60 bare status >/dev/null || fail "gabion status needs a running mount"
expect_error "also remove /etc/gabion/ann.pem" bare client setup --undo "$work/ann/"
{ bare client setup --undo "$mnt" || true; } 2>&1 | contains "remove its line there$" ||
    fail "undo advises to remove an identity that another line needs"
expect_error "already in /etc/fstab" setup web "$mnt"
expect_error "$mnt is set up to show" setup web "$work/plain" --path /home
mount "$work/ann"
mount "$work/my home"
mount "$mnt"
[ "$(n_archived)" = 0 ] || fail "the incremental backup is a full one"
umount "$mnt" "$work/ann" "$work/my home"

echo "beside a mount without stable_device"
: >/etc/fstab
mount -t gabion "$node:/home" "$work/plain"
add_line "$node:/ $mnt gabion _netdev" web "$mnt"
[ "$work/plain/file" -ef "$mnt/home/file" ] || fail "the outer mount shows another file"
umount "$mnt" "$work/plain"

echo "a unit that is not started"
: >/etc/fstab
printf '%s\r\n' '[Mount]' "What = $node:/home" "Where=$work/100%%" Type=gabion >/etc/systemd/system/other.mount
expect_error "$work/100% is set up to show" setup web "$mnt"
setup web "$mnt" --path /ann --cluster "localhost:$((port + 1))" | contains ",identity=/etc/gabion/web.pem" ||
    fail "a mount of localhost relies on the default identity"

echo "undoing it, with a systemctl that only takes notes"
mkdir "$work/mock"
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\nprintf "%%s\\n" "$2${4:+ $4}" >>%s\n' "$work/calls" | install /dev/stdin "$work/mock/systemctl"
PATH=$work/mock:$PATH
expect_error "has not written /etc/systemd/system/other.mount" bare client setup --undo "$work/100%"
expect_error "no Gabion mount is set up" bare client setup --undo "$mnt"
expect_error "only the mount point" bare client setup --undo --fstab "$mnt"
rm /etc/systemd/system/other.mount
for name in mnt plain; do
    printf '%s\n' "# Written by 'gabion client setup'." '[Mount]' "What=$node:/" "Where=$work/$name" Type=gabion \
        >"/etc/systemd/system/$name.mount"
done
bare client setup --undo "$work/plain" | contains "kept /etc/gabion/web.pem" || fail "the identity is not kept"
[ -e /etc/gabion/client.pem ] && [ ! -e /etc/systemd/system/plain.mount ] || fail "the wrong files are removed"
mount -t gabion "$node:/" "$mnt" -o writeback_time=60s,syncfs=no # another test's sync(2) must not save the changes
exec 7>>"$mnt/home/file"
! bare client setup --undo "$mnt" 2>"$work/said" && grep -q "is in use" "$work/said" || fail "a busy mount is undone"
exec 7>&-
mkdir "$mnt/home/new"
echo late >"$mnt/home/new/late"
cluster stop 1
umount -l "$mnt"
has_journal() {
    { bare status || true; } 2>&1 | contains "unsaved changes of the mount"
}
wait_until 100 has_journal || fail "the mount has left no journal"
expect_error "unsaved changes wait" bare client setup --undo "$mnt"
cluster start 1
mount -t gabion "$node:/" "$mnt" -o retry=1
[ "$(cat "$mnt/home/new/late")" = late ] || fail "the unsaved file is lost"
: >"$work/calls"
bare client setup --undo "$mnt"
! mountpoint -q "$mnt" || fail "it is still mounted"
barrier="gabion-barrier*@$(systemd-escape --path "$mnt").service"
printf '%s\n' "stop mnt.mount" "stop $barrier" "disable mnt.mount" daemon-reload |
    diff - "$work/calls" || fail "other calls of systemctl"
[ "$(ls /etc/gabion)" = ann.pem ] && [ ! -e /etc/systemd/system/mnt.mount ] || fail "files are left: $(ls /etc/gabion)"
expect_error "no cluster specified" bare status
