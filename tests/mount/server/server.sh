#!/bin/bash
# `gabion server` as a user other than root: S3 with existing keys, and disks that are swapped,
# unmounted, replaced and added. Then the cluster leaves loopback and gets a second host.
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"

gabion() {
    GABION_CONFIG_DIR=$work/disks/c/config "$build/ctl/gabion" "$@"
}

"${server[@]}" help | contains '^Options:' && [ ! -e help ] || fail "'help' is taken for a directory"
refuses 'no subcommand' status
refuses 'missing a directory' gabion server
GABION_S3_SECRET_KEY=short refuses GABION_S3_SECRET_KEY a
refuses 'is not empty' "$work/bin"
refuses 'overlap' a ./a
refuses 'needs 6 disks' a b c --policy ec:4+2
refuses 'a node and --s3 cannot both have port 9000' a --address 127.0.0.1:9000
if [ -f /etc/fstab ]; then
    echo "LABEL=a $PWD/a/ ext4 nofail" >"$work/fstab"
    mount --bind "$work/fstab" /etc/fstab
    refuses 'is not mounted' b a
    refuses 'is not mounted' a/below
    refuses 'is not mounted' b --metadata a
    mount --bind a a
    refuses 'needs 6 disks' a --policy ec:4+2
    umount a /etc/fstab
fi
# A crash leaves empty files.
for name in creating cluster.conf data.key authority.pem admin.pem node-1.pem; do
    install -o 65534 -m 600 /dev/null "a/config/$name"
done
# The creation stops half-way, and the next start resumes it.
chmod 500 c
refuses 'Permission denied' a b c
chmod 700 c
refuses 'was interrupted' a b
GABION_S3_CREATE_BUCKETS=first,second start a b c --notify "$work/missing --to ann"
must_log "notifications will fail: cannot run $work/missing: No such file"
must_log 'Created a NEW, EMPTY cluster'
must_log '/a, .*/b and .*/c share one disk'
must_log 'policy ec:2\+1. gives 100 % more space'
! is_logged '^survives' || fail "one disk is said to survive a failure"
refuses 'in use by another gabion server' c
refuses 'cannot run /etc/passwd: Permission denied' c --notify /etc/passwd
refuses 'cannot run no-such-mailer' c --notify 'no-such-mailer -s x'
for command in 'exit 0' 'A=1 cat' /bin/cat; do
    refuses 'in use' c --notify "$command"
    ! grep 'will fail' "$work/said" || fail "a warning about '$command'"
done
refuses 'ports with --address' second
refuses 'choose another with --s3' second --address 127.0.0.1:7900
# The image opens plain S3 in a network of its own, but not in the machine's, which has this setting.
GABION_CONTAINER=1 refuses '0.0.0.0:9000' second --address 127.0.0.1:7900
mount -t tmpfs tmpfs /proc/sys/net/core
touch /proc/sys/net/core/netdev_max_backlog
GABION_CONTAINER=1 refuses '127.0.0.1:9000' second --address 127.0.0.1:7900
umount /proc/sys/net/core
[ -z "$(ss -Hltn | awk '$4 !~ /127\.0\.0\.1/')" ] || fail "a port is not on loopback: $(ss -Hltn)"
curl -fsS --noproxy '*' http://127.0.0.1:7600/ | contains -i gabion || fail "no dashboard"
state=$(sed -n 's,^dashboard: \(.*\)/?,\1/api/state?,p' "$log")
get_as() { # UID URL
    setpriv --reuid "$1" --regid "$1" --clear-groups curl -qfsS --noproxy '*' "$2"
}
get_as 1001 "$state" | contains '"health"' || fail "the printed token is refused"
expect_error 403 get_as 1001 "${state%\?*}"
get_as 65534 "${state%\?*}" | contains '"health"' || fail "the server's user needs the token"
head -c 2M /dev/urandom >"$work/cat"
s3 photos -X PUT
s3 photos/cat -T "$work/cat"
read -ra command < <(sed -n "s,^mount: *,$build/fusefs/,; s,MOUNTPOINT,$mnt,p" "$log")
"${command[@]}"
cmp "$work/cat" "$mnt/buckets/photos/cat"
[ "$(stat -c %u "$mnt")" = 65534 ] || fail "the filesystem does not belong to the user"
fusermount3 -u "$mnt"

gabion client add laptop "$work/early.pem" 2>&1 | contains 'only on loopback' || fail "no warning of loopback"
expect_error "belongs to S3 user 'admin'" gabion s3 user add ann --import
GABION_S3_ACCESS_KEY=ann gabion s3 user add ann --import >/dev/null
GABION_S3_ACCESS_KEY=ann s3 letters -X PUT
[ "$(s3 '' | grep -oP '<Name>\K[^<]*' | xargs)" = 'first letters photos second' ] || fail "admin lists $(s3 '')"
! grep -rqsF "$GABION_S3_SECRET_KEY" . "$log" || fail "the secret key is stored or logged"

# The gateway follows a new admin.pem on the disks, so the old one can be revoked.
cp c/config/admin.pem "$work/lost.pem"
gabion identity admin/second "$work/new.pem" >/dev/null
for disk in a b c; do cp "$work/new.pem" $disk/config/admin.pem; done
wait_until 60 cmp -s "$work/new.pem" "$work/state/gabion-server/current/admin.pem" || fail "the server keeps the old identity"
gabion identity revoke "$work/lost.pem" >/dev/null
wait_until 60 has_object 2>/dev/null || fail "the gateway has the revoked identity"

kill -9 "$(pgrep -P "${loads[0]}" -x gabion-s3)"
wait_until 60 has_object 2>/dev/null || fail "the gateway is not restarted"
GABION_S3_SECRET_KEY=another-secret gabion s3 user rotate admin --import >/dev/null
kill -9 "${loads[0]}"
wait_until 60 no_port_is_open || fail "the children of a killed server go on"

# The first disk is not mounted, the others are swapped, and the variable has the old secret key.
mv a old && mv b a && mv c b && mv a c
install -d -o 65534 a
echo 'reserve = 1M' >>c/config/storaged-2.conf
echo damage >c/config/authority.pem
: >b/config/data.key
start a b c
cmp old/config/authority.pem c/config/authority.pem
cmp old/config/data.key b/config/data.key
grep -qx damage c/config/authority.pem.damaged || fail "the damaged file is not kept"
must_log 'are ignored after the first start'
GABION_S3_SECRET_KEY=another-secret
must_log 'the disk of node 1 is missing'
has_object
GABION_S3_SECRET_KEY='old/secret+key' expect_error 403 s3 photos/cat
[ -z "$(ls -A a)" ] || fail "the server has written to an empty mount point"
grep -q '^reserve' c/config/storaged-2.conf || fail "a setting is lost"
gabion s3 user remove admin >/dev/null
GABION_S3_ACCESS_KEY=ann GABION_S3_SECRET_KEY='old/secret+key'
s3 letters/cat -T "$work/cat"
stop

refuses 'not a name or an address of this machine' b c --address 198.51.100.1
mount --bind -o ro b b
refuses 'is left out' b
umount b
# The dashboard has the port that the new node would get.
start a b c --replace a --add d --address 192.0.2.1 --dashboard 127.0.0.1:7703
must_log ', .*, .* and .*/d share one disk'
expect_error 'does not exist' gabion s3 user show admin
[ -z "$(gabion client renew laptop "$work/late.pem" 2>&1 >/dev/null)" ] || fail "a warning although the server has an address"
grep -q '^Cluster: 192.0.2.1' "$work/late.pem" || fail "the renewed identity lacks the address"
token=$(gabion node add 192.0.2.2:7800 | grep -oP 'node join \K\S+')
mkdir e "$work/host2"
gabion node join "$token" 192.0.2.1 --dir "$work/host2" --data e >/dev/null
"$build/storaged/gabion-storaged" --config "$work/host2/storaged-5.conf" 2>"$work/host2/log" &
loads+=($!)
gabion rebalance >/dev/null
await_status 'code == 0 and s["hosts"] == 1 and "192.0.2.2:7800 are on one host" in warnings and len(s["nodes"]) == 5'
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
s3 letters/cat | cmp - "$work/cat"
cmp a/config/cluster.conf d/config/cluster.conf
cmp old/config/data.key a/config/data.key
kill "${loads[1]}"
wait "${loads[1]}"
stop
loads=()
refuses 'both have node 1' old a b c d
