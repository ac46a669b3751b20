#!/bin/bash
# From `gabion client add` to a line of fstab: the default identity, a device number that does not
# depend on the order of mounting, and bind mounts in place of overlapping ones.
# shellcheck source=tests/install/over_usr.sh
. "$(dirname "$0")/../../install/over_usr.sh"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
install_over_usr "$build" "$work/root"
mkdir "$work"/{upper,work}
mount -t overlay -o "lowerdir=/etc,upperdir=$work/upper,workdir=$work/work" overlay /etc
rm -rf /etc/gabion /etc/fstab /etc/systemd/system/*.*mount
export XDG_STATE_HOME=$work/state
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

n_archived() {
    tar --listed-incremental="$work/tar.state" -C "$mnt/home" -cvf "$work/tar" . | grep -cv '/$' || true
}

start_cluster --tls
be_admin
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
expect_error "cannot change the option 'hard'" mount -o remount,hard "$mnt"
mount -o remount,rw "$mnt"
mv /etc/fstab.kept /etc/fstab

echo "overlapping mounts"
mount -t gabion "localhost:$((port + 1)):/home" "$work/plain" -o identity=/etc/gabion/web.pem 2>"$work/said"
grep -qF "mount -o _netdev --bind $mnt/home $work/plain'" "$work/said" || fail "no warning of an outer mount: $(cat "$work/said")"
umount "$mnt"
expect_error "already in /etc/fstab" setup web "$mnt"
expect_error "$work/plain shows a part" setup web "$work/all"
mount "$mnt" 2>"$work/said"
grep -qF "mount -o _netdev --bind $mnt/home $work/plain'" "$work/said" || fail "no warning of an inner mount: $(cat "$work/said")"
umount "$work/plain"
mount -t gabion "$node:/" "$work/plain" 2>"$work/said"
[ ! -s "$work/said" ] || fail "a script's second mount of a directory says: $(cat "$work/said")"
umount "$work/plain"
mount -t gabion "$node:/" "$work/plain" -o "log_file=$work/twice.log"
wait_until 10 grep -qF "bind $mnt $work/plain'" "$work/twice.log" || fail "the log has no warning of the same directory"
umount "$work/plain"
expect_error "cannot have the option 'hard'" setup web "$work/my home" --path /home --options hard
unit=$(systemd-escape --path --suffix=mount "$mnt")
add_line "$mnt/home $work/my\\040home none bind,_netdev,x-systemd.requires=${unit//\\/\\134}" web "$work/my home" --path /home
[ "$work/my home/file" -ef "$mnt/home/file" ] || fail "the bind mount shows another file"
umount "$work/my home"
chmod 644 "$work/ann.pem"
add_line "$node:/ann $work/ann gabion _netdev,identity=/etc/gabion/ann.pem,stable_device" ann "$work/ann"
grep -q "may have other rights" "$work/said" || fail "no warning for another identity: $(cat "$work/said")"
[ "$(stat -c %a "$work/ann.pem")" = 600 ] || fail "a copied identity stays readable"

echo "an incremental backup after mounting in another order"
[ "$(n_archived)" = 1 ] || fail "the full backup has no file"
umount "$mnt" "$work/ann"
expect_error "$mnt is set up to show" setup web "$work/plain" --path /home
mount "$work/ann"
mount -t gabion "$node:/home" "$work/plain" 2>"$work/said"
[ ! -s "$work/said" ] || fail "a warning for separate directories: $(cat "$work/said")"
mount "$mnt" 2>/dev/null
[ "$(n_archived)" = 0 ] || fail "the incremental backup is a full one"
umount "$mnt" "$work/ann" "$work/plain"

echo "a unit that is not started"
: >/etc/fstab
printf '%s\r\n' '[Mount]' "What = $node:/home" "Where=$work/100%%" Type=gabion >/etc/systemd/system/other.mount
expect_error "$work/100% is set up to show" setup web "$mnt"
setup web "$mnt" --path /ann --cluster "localhost:$((port + 1))" | contains ",identity=/etc/gabion/web.pem" ||
    fail "a mount of localhost relies on the default identity"
