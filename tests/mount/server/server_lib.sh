# Sourced by the tests of `gabion server`, which run it as a user other than root, in a network of their own.
#
# shellcheck shell=bash
if [ -z "${GABION_OWN_NETWORK:-}" ]; then
    unshare --net true 2>/dev/null || {
        echo "SKIP: needs a network namespace"
        exit 77
    }
    GABION_OWN_NETWORK=1 exec unshare --net --mount "$0" "$@"
fi
ip link set lo up
ip address add 192.0.2.1/24 dev lo
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
log=$work/cluster/node0/log
mkdir -p "${log%/*}" "$work/bin"
# The user may have no access to the build directory.
cp "$build"/{ctl/gabion,storaged/gabion-storaged,gateway/gabion-s3} "$work/bin/"
as_owner=(setpriv --reuid 65534 --regid 65534 --clear-groups
    env -u GABION_CLUSTER -u GABION_IDENTITY "XDG_STATE_HOME=$work/state" "$work/bin/gabion")
server=("${as_owner[@]}" server)
install -d -o 65534 "$work/disks" "$work/state"
cd "$work/disks"
export GABION_S3_ACCESS_KEY=old-admin GABION_S3_SECRET_KEY='old/secret+key'

gabion() {
    "${as_owner[@]}" "$@"
}

is_ready() {
    ! has_ended "${loads[0]}" || fail "the server has ended"
    grep -qx 'Gabion is ready.' "$log"
}

launch() {
    : >"$log"
    "${server[@]}" "$@" >>"$log" 2>&1 &
    loads[0]=$!
}

await_ready() {
    wait_until 120 is_ready || fail "the server does not become ready"
}

start() {
    launch "$@"
    await_ready
}

no_port_is_open() {
    [ -z "$(ss -Hltn)" ]
}

stop() {
    kill "${loads[0]}"
    wait "${loads[0]}" || fail "the server stops with status $?"
    no_port_is_open || fail "a child has outlived the server"
}

# refuses TEXT ARGUMENT...
refuses() {
    ! timeout 120 "${server[@]}" "${@:2}" >"$work/said" 2>&1 && grep -qF -- "$1" "$work/said" ||
        fail "server ${*:2} did not say '$1': $(cat "$work/said")"
}

# s3 PATH [CURL-OPTION...]
s3() {
    curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 -u "$GABION_S3_ACCESS_KEY:$GABION_S3_SECRET_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:2}" "http://127.0.0.1:9000/$1"
}

has_object() {
    s3 photos/cat | cmp - "$work/cat"
}

status_has() {
    { gabion status 2>&1 || true; } | contains -F "$1"
}

need_loop_devices() {
    [ -e /dev/loop-control ] || {
        echo "SKIP: needs loop devices"
        exit 77
    }
}

plug() {
    mount -o loop "$1.img" "$1"
}

unplug() {
    wait_until 120 umount "$1" 2>/dev/null || fail "the server keeps $1 busy"
}

# new_disk NAME [SIZE]
new_disk() {
    install -d -o 65534 "$1"
    rm -f "$1.img"
    mkfs.ext4 -q -b 4096 -E root_owner=65534:65534 "$1.img" "${2:-1G}" >/dev/null
    plug "$1"
}

# Shut the filesystem down, and drop what it has not synced.
kill_disk() {
    python3 -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))' "$1"
}
