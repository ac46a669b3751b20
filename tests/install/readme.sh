#!/bin/bash
# The commands of the README work as written, in a copy of the tree.
#
#   readme.sh BUILD-FOLDER            with programs that are already built
#   readme.sh BUILD-FOLDER RELEASE    on that minimal Debian, which installs and builds everything and
#                                     then runs the basic mount test; needs the network
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/install/debian.bash
. "$top/tests/install/debian.bash"
build=$(realpath "${1:?usage: readme.sh BUILD-FOLDER [RELEASE]}")
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT

fail() {
    echo "FAIL: $*" >&2
    find "$work" -xdev -path '*/build/dev-cluster/*' \( -name log -o -name mount.log \) -print0 |
        sort -z | xargs -0r tail -v -n 20 >&2
    exit 1
}

# write_commands DIR: those of the quick start, except scripts/test, to DIR/commands. The README's diff could
# be served from caches, so a new mount repeats it while the two nodes are dead.
write_commands() {
    sed -n '/^## Quick start/,/^## /s/^    //p' "$top/README.md" | grep -v '^scripts/test' >"$1/commands"
    [ "$(sed '/^diff /q' "$1/commands" | grep -cE '^(diff |scripts/dev-cluster kill )')" -eq 3 ] ||
        fail "the README compares no files with two nodes dead"
    sed -i -f - "$1/commands" <<'SED'
/^cp -a common /i\
cp -a docs build/ctl/gabion /mnt/gabion/
/^diff /a\
mkdir /mnt/uncached\
scripts/dev-cluster mount /mnt/uncached retry=120s\
for path in common client docs build/ctl/gabion; do diff -r $path /mnt/uncached/${path##*/}; done\
scripts/dev-cluster umount /mnt/uncached
SED
}

# No process or mount outlives these namespaces, and the README's ports are free in them.
isolated() {
    unshare --net --mount --pid --fork --kill-child --mount-proc \
        bash -euc 'ip link set lo up; "$@"' bash "$@"
}

# The commands for `gabion server`, in the copy of the tree.
run_server() {
    mkdir "$work/home"
    sed -n '/^## Running a server/,/^## /s/^    //p' "$top/README.md" >"$work/server"
    sed -i -f - "$work/server" <<'SED'
s/ && /; /
/^gabion server /a\
until grep -q '^Gabion is ready' ~/said; do kill -0 $!; sleep 0.5; done
$a\
wait $!
SED
    isolated env -C "$work/gabion" HOME="$work/home" bash -eux "$work/server" >"$work/home/said" ||
        fail "a command for the server failed"
    grep -q '^Gabion is ready' "$work/home/said" || fail "the README runs no server"
}

# Before the quick start ends, root uses the variables that it has printed, and another user tries the same.
add_other_user() {
    chmod 711 "$work"
    install "$build"/{ctl/gabion,transfer/gabion-transfer} "$work/gabion"
    sed -i '$i . ./other' "$work/gabion/commands"
    cat >"$work/gabion/other" <<'END'
(eval "$(grep '^    export ' ../said)" && gabion client add pc pc.pem && gabion send /@first >stream)
as_other() { setpriv --reuid=1001 --regid=1001 --clear-groups "$@"; }
as_other ./gabion --version
for command in 'send /@first' 'snapshot create / other'; do
    as_other ./gabion $command --cluster 127.0.0.1:7701 >stream && exit 1
done
[ -z "$(as_other find build/dev-cluster -readable)" ]
END
}

with_build() {
    [ "$(grep -m 2 -o '^    [^ ]*' "$top/README.md" | xargs)" = "scripts/quickstart scripts/test" ] ||
        fail "the README does not begin with the commands that mount and test"
    mkdir "$work/gabion"
    git -C "$top" ls-files -z | tar -C "$top" -c --null -T - | tar -C "$work/gabion" -x
    write_commands "$work/gabion"
    mkdir "$work/gabion/build" "$work/mnt"
    ln -s "$build"/{storaged,fusefs,ctl,gateway,transfer} "$work/gabion/build/"
    printf '#!/bin/sh\n' >"$work/gabion/scripts/build"
    sed -i "s,/mnt/,$work/mnt/,g" "$work/gabion/commands"
    add_other_user
    isolated env -C "$work/gabion" bash -eux commands >"$work/said" ||
        fail "a command of the README failed"
    grep -qx 'The dashboard is at http://127.0.0.1:7600/?token=[0-9a-f]*' "$work/said" || fail "no address of the dashboard"
    run_server
}

on_debian() {
    local root=$work/root flags=()
    # All other tests use what this machine's compiler has optimized.
    ! grep -qx "VERSION_CODENAME=$1" /etc/os-release || flags=(CFLAGS=-O0)
    make_debian "$1" "$root" "$build" || fail "cannot make a Debian $1"
    copy_tree "$root/srv/gabion"
    write_commands "$root/srv/gabion"
    # The first step of scripts/quickstart, and the only one that needs the network.
    in_debian "$root" scripts/setup build || fail "scripts/setup failed on Debian $1"
    in_debian "$root" "${flags[@]}" "${offline[@]}" bash -euxc '. ./commands; tests/mount/mounting/basic.sh build' ||
        fail "a command failed on Debian $1"
    echo "passed on Debian $(cat "$root/etc/debian_version")"
}

if [ $# -gt 1 ]; then
    on_debian "$2"
else
    with_build
fi
