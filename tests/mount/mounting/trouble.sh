#!/bin/bash
# Bad input gets one clear line that names what and where, and a non-zero exit.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 1
fusefs=$build/fusefs/gabion-fusefs
storaged=$build/storaged/gabion-storaged

up_and_mount
seed_node=127.0.0.1:$((port + 1))
other=$work/other
mkdir "$other"

echo "mount"
expect_error "frobnicate" "$fusefs" "$seed_node:/" "$other" -o frobnicate=1
expect_error "cache_size" "$fusefs" "$seed_node:/" "$other" -o cache_size=lots
expect_error "timeout" "$fusefs" "$seed_node:/" "$other" -o timeout=-3
expect_error "$work/absent" "$fusefs" "$seed_node:/" "$work/absent" -o "$own_client"
touch "$work/file"
expect_error "$work/file" "$fusefs" "$seed_node:/" "$work/file" -o "$own_client"
mkdir "$work/full"
touch "$work/full/x"
for options in defaults nonempty; do
    "$fusefs" "$seed_node:/" "$work/full" -o "$own_client,$options" 2>"$work/said.$options" || fail "a stray file keeps it from mounting"
    fusermount3 -u "$work/full"
done
grep -q "not empty.*$work/full" "$work/said.defaults" && [ ! -s "$work/said.nonempty" ] || fail "$(tail "$work"/said.*)"
expect_error "127.0.0.1:1" "$fusefs" "127.0.0.1:1:/" "$other" -o timeout=1s
expect_error "nowhere" "$fusefs" "$seed_node:/nowhere" "$other" -o "$own_client"
expect_error "no-source" "$fusefs" no-source "$other"
expect_error "$work/absent.conf" "$fusefs" "$seed_node:/" "$other" -o "conf=$work/absent.conf"
expect_error "none of 2 nodes" "$fusefs" "127.0.0.1:1,127.0.0.1:2:/" "$other" -o timeout=1s,pid_file="$work/pid"
[ ! -e "$work/pid" ] || fail "a mount that failed leaves its pid file"
! findmnt -n "$other" >/dev/null || fail "something was mounted"
"$fusefs" "$seed_node:/" "$other" -o "$own_client,_netdev,nofail,noatime,x-systemd.automount,comment=hi,defaults,rw"
fusermount3 -u "$other"
if [ "$(id -u)" -eq 0 ]; then
    unshare -m bash -c "mount -t tmpfs none /dev && $(printf '%q ' "$fusefs" "$seed_node:/" "$other" -o "$own_client")" 2>"$work/said" &&
        fail "mounted without /dev/fuse"
    grep -q '/dev/fuse' "$work/said" || fail "no /dev/fuse: $(cat "$work/said")"

    # What fusermount3 says to those who may not mount there.
    admit_user 65534
    nobody() {
        setpriv --reuid=65534 --regid=65534 --clear-groups -- "$@"
    }
    if nobody test -x "$fusefs"; then
        expect_error "no write access to mountpoint $other" unshare -m bash -c "
            mount -t tmpfs none /dev && mknod -m 666 /dev/fuse c 10 229 && mknod -m 666 /dev/null c 1 3 &&
            setpriv --reuid=65534 --regid=65534 --clear-groups -- $(printf '%q ' env "XDG_STATE_HOME=$user_state" "$fusefs" "$seed_node:/" "$other" -o "$user_client")"
    fi
fi

echo "dev-cluster"
expect_error "nothing is mounted" cluster umount "$work/full"
expect_error "no node 9" cluster kill 9
expect_error "--nodes" cluster up --nodes many
cluster mount "$mnt" >/dev/null || fail "mounting what is mounted already is no failure"
cluster mount "$other" >/dev/null
crash_machine "$other"
wait_until 60 bash -c "! ls '$other' 2>/dev/null" || fail "a mount outlives its program"
wait_healthy "with a dead mount"
wait_until 60 cluster status >"$work/said"
grep -qF "mount $other (its program has died)" "$work/said" || fail "status does not show a dead mount"
cluster mount "$other" >/dev/null || fail "a dead mount is in the way"
cluster umount "$other"
# This mount can have no journal, so an unmount during an outage loses what it has.
GABION_MOUNT_STATE=$work/file cluster mount "$other" timeout=2s,retry=60s >/dev/null
mapfile -t nodes < <(cat "$work"/cluster/node*/pid)
{ echo text && kill -9 "${nodes[@]}"; } >"$other/unsaved" # before the close, which would commit it
expect_error "could not be saved" cluster umount "$other"
cluster up >/dev/null

echo "storaged"
conf() { # NAME LINES...
    printf '%s\n' "${@:2}" >"$work/$1.conf"
    echo "$work/$1.conf"
}
expect_error "$work/absent.conf" "$storaged" --config "$work/absent.conf"
expect_error "frob" "$storaged" --frob
expect_error "bad.conf:2" "$storaged" --config "$(conf bad '[node]' 'colour = red')"
expect_error "bad.conf:2" "$storaged" --config "$(conf bad '[node]' 'id = zero')"
expect_error "bad.conf:1" "$storaged" --config "$(conf bad 'this is not ini')"
if [ "$(id -u)" -ne 0 ]; then
    chmod 000 "$work/bad.conf"
    expect_error "bad.conf" "$storaged" --config "$work/bad.conf"
fi
c=$work/cluster
expect_error "$c/node1/data" "$storaged" --config "$c/node1/storaged.conf" # a second daemon
mkdir "$work/data"
expect_error "$((port + 2))" "$storaged" --config "$(conf taken '[node]' 'id = 2' "data = $work/data" "cluster = $c/cluster.conf" "identity = none")"
sed 's/^id = .*/id = 00000000deadbeef/' "$c/cluster.conf" >"$work/cluster2.conf"
cluster stop 6
expect_error "another cluster" "$storaged" --config "$(conf alien '[node]' 'id = 6' "data = $c/node6/data" "cluster = $work/cluster2.conf" "identity = none")"
expect_error "node 6" "$storaged" --config "$(conf alien '[node]' 'id = 5' "data = $c/node6/data" "cluster = $c/cluster.conf" "identity = none" "listen = 127.0.0.1:0")"
mkdir "$work/used"
touch "$work/used/something"
expect_error "$work/used" "$storaged" --config "$(conf used '[node]' 'id = 6' "data = $work/used" "cluster = $c/cluster.conf" "identity = none")"
cp -a "$c/node6/data" "$work/newer"
sed -i 's/^\(format *= *\).*/\1999/' "$work/newer/superblock"
expect_error "newer" "$storaged" --config "$(conf newer '[node]' 'id = 6' "data = $work/newer" "cluster = $c/cluster.conf" "identity = none")"
cluster start 6

echo "hostile bytes"
python3 - "$((port + 1))" <<'PY'
import os, socket, sys
for i in range(200):
    s = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
    start = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" if i % 2 else b""
    try:
        s.sendall(start + os.urandom(i * 37 % 5000))
    except OSError:
        pass
    s.close()
PY
echo alive >"$mnt/alive"
[ "$(cat "$mnt/alive")" = alive ] || fail "the daemon does not go on after garbage"
wait_until 120 cluster status >/dev/null || fail "a node died of garbage"
