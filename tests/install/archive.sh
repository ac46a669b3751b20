#!/bin/bash
# The archives and the image of scripts/package work on systems that have nothing else of Gabion.
#
#   archive.sh BUILD-FOLDER CASE [DIR]    DIR has the archives that scripts/package has already made
#
#   bookworm, trixie    archive_server.sh on a minimal Debian
#   glibc               the same, and the installer, with only BusyBox and glibc 2.34; needs micromamba
#   image               archive_server.sh in the OCI image, and its entry point
#   podman              archive_podman.sh
#   drill1, drill2...   archive_drill.sh with that many disks
#   upgrade1...         the same, with a cluster that release 0.6.0 has created
#   installer           archive_installer.sh
#   arm64               a node and a mount under QEMU
#   client              the archive of the client alone mounts the other one's server
#
# Needs the network.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
here=$top/tests/install
# shellcheck source=tests/install/debian.bash
. "$here/debian.bash"
# shellcheck source=packaging/archive/sysroot.bash
. "$top/packaging/archive/sysroot.bash"
build=$(realpath "${1:?usage: archive.sh BUILD-FOLDER CASE [DIR]}")
work=$(mktemp -d /var/tmp/gabion-test.XXXXXX)
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root
out=${3:-$work/out}
machine=$(uname -m)

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

# Make the archive and the image of $machine, unless another case has made them from the same files.
package_once() {
    local shared=$build/archive/made-$machine inputs
    inputs=$(find "$top"/{*.md,docs,packaging,scripts/package} "$build"/{csi,ctl,fusefs,gateway,storaged,transfer} \
        -type f -printf '%p %T@\n' | sha256sum)
    mkdir -p "$build/archive"
    (
        flock 9
        if ! grep -qsxF "$inputs" "$shared/inputs"; then
            rm -rf "$shared"
            "$top/scripts/package" --archive --quick --build "$build" --arch "$machine" "$shared"
            echo "$inputs" >"$shared/inputs"
        fi
        cp -r "$shared" "$out"
    ) 9>"$shared.lock"
}

# unpack PRODUCT: into /opt/PRODUCT
unpack() {
    mkdir -p "$root/opt/$1"
    tar -xf "$out/$1"-[0-9]*-"$machine.tar.gz" -C "$root/opt/$1" --strip-components=1
}

# make_busybox [PACKAGE...]: these are only unpacked into $work/debian.
make_busybox() {
    make_sysroot "$work/debian" "$machine" busybox-static "$@"
    mkdir -p "$root"/{bin,dev,etc,lib,mnt,proc,run,sbin,sys}
    mkdir -m 1777 "$root/tmp"
    ln -s lib "$root/lib64"
    cp "$work/debian/bin/busybox" "$root/bin"
}

# isolated COMMAND...: with the /dev and /proc of $root mounted. No process or mount outlives it.
isolated() {
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    unshare --net --mount --pid --fork --kill-child --mount-proc bash -euc '
        ip link set lo up
        mount --bind "$0" "$0"
        mount --rbind /dev "$0/dev"
        mount -t proc proc "$0/proc"
        "$@" || exit' "$root" "$@"
}

check_notices() {
    local dir=$root/opt/gabion/share/doc/gabion/licenses library package
    for library in "$root"/opt/gabion/lib/gabion/*/*.so.*; do
        library=${library##*/}
        package=$(awk -v name="${library%%.so*}.so" 'index($1, name) == 1 && $3 ~ /.=./ { print $2 }' "$dir/README")
        grep -qi copyright "$dir/$package.copyright" || fail "no licence notice or source for $library"
    done
}

on_debian() {
    make_debian "$1" "$root" "$build"
    unpack gabion
    check_notices
    isolated "$here/archive_server.sh" "$root" /opt/gabion
}

on_old_glibc() {
    local platform=linux-${machine#x86_}
    micromamba create --quiet --yes --prefix "$work/conda" --override-channels --channel conda-forge \
        "sysroot_$platform=2.34" libgcc
    make_busybox
    cp -L "$work"/conda/*/sysroot/lib64/{ld-linux*,lib{c,m,resolv}.so.?} "$work/conda/lib/libgcc_s.so.1" "$root/lib"
    install -D -t "$root/usr/lib64/gconv" "$work"/conda/*/sysroot/usr/lib64/gconv/{UTF-16.so,gconv-modules}
    chroot "$root" /bin/busybox --install /bin
    [[ $(chroot "$root" /lib/libc.so.6) == *"version 2.34"* ]] || fail "this is not glibc 2.34"
    unpack gabion
    isolated chroot "$root" /opt/gabion/install
    rm -r "$root/opt/gabion"
    isolated "$here/archive_server.sh" "$root" /usr/local
    isolated chroot "$root" /usr/local/lib/gabion/install --uninstall
    ! find "$root"/{usr,sbin} ! -type d | grep . || fail "these files are left"
}

in_image() {
    local image command
    image=$(echo "$out"/*-"$machine.oci.tar")
    skopeo copy --quiet "docker-archive:$image" "dir:$work/docker"
    skopeo copy --quiet "oci-archive:$image" "oci:$work/image:test"
    umoci unpack --image "$work/image:test" "$work/bundle"
    root=$work/bundle/rootfs
    mapfile -t command < <(python3 -c 'import json, sys
process = json.load(sys.stdin)["process"]
print(*process["env"], *sys.argv[1:], *process["args"], sep="\n")' \
        "$(command -v unshare)" --pid --fork --mount-proc --root="$root" --setuid=1000 --setgid=1000 \
        <"$work/bundle/config.json")
    echo "the entry point, as process 1"
    # shellcheck disable=SC2016 # it is the inner shell that expands this
    isolated timeout 120 bash -euc 'env -i "$@" >"$0" &
        until grep -q "^Gabion is ready" "$0"; do kill -0 $!; sleep 0.1; done
        curl --noproxy "*" -fsS http://127.0.0.2:9000/-/health
        kill "$(pgrep -P $!)"
        wait $!' "$work/said" "${command[@]}" || fail "the entry point: $(cat "$work/said")"
    isolated "$here/archive_server.sh" "$root" /usr/local
}

under_qemu() {
    make_busybox linux-image-cloud-arm64 libgcc-s1
    cp -L "$work"/debian/lib/*-gnu/{ld-linux*,lib{c,m,resolv,gcc_s}.so.?} "$root/lib"
    find "$work/debian/lib/modules" -name fuse.ko -exec cp {} "$root" \;
    unpack gabion
    check_notices
    cp "$here/archive_guest.sh" "$root/init"
    (cd "$root" && find . | cpio --quiet -o -H newc) >"$work/initrd"
    # With -icount the guest's clock counts instructions, so a slow host causes no timeouts.
    qemu-system-aarch64 -machine virt -cpu cortex-a72 -icount shift=0,sleep=off -m 4G -nic none -nographic -no-reboot \
        -kernel "$work"/debian/boot/vmlinuz-* -initrd "$work/initrd" -append 'quiet panic=-1' </dev/null |
        tee "$work/said"
    grep -q '^passed on aarch64' "$work/said" || fail "the guest has failed"
}

with_client() {
    [ "$out" != "$work/out" ] || "$top/scripts/package" --archive --quick --client "$out"
    make_debian bookworm "$root" "$build"
    unpack gabion
    unpack gabion-client
    ! grep -E 'bin/gabion-(storaged|s3)|lib(raft|sqlite)' "$root/opt/gabion-client/FILES" ||
        fail "the client's archive has these parts of the servers"
    isolated chroot "$root" /opt/gabion-client/install
    isolated "$here/archive_server.sh" "$root" /opt/gabion /usr/local
    isolated chroot "$root" /opt/gabion/install
    ! isolated chroot "$root" /opt/gabion-client/install || fail "the client's installer removes the servers"
}

if [ "$2" = glibc ] && ! command -v micromamba >/dev/null; then
    echo "SKIP: needs micromamba, for conda-forge's glibc 2.34"
    exit 77
fi
[ "$2" != arm64 ] || machine=aarch64
[ "$out" != "$work/out" ] || package_once
case $2 in
bookworm | trixie) on_debian "$2" ;;
glibc) on_old_glibc ;;
image) in_image ;;
podman) unshare --mount "${offline[@]}" "$here/archive_podman.sh" "$out"/*-"$machine.oci.tar" "$work" ;;
drill[1-9]) "$here/archive_drill.sh" "$out"/gabion-[0-9]*-"$machine.tar.gz" "${2#drill}" ;;
upgrade[1-9])
    needs_old_gateway=1
    # shellcheck source=tests/mount/previous.bash
    . "$top/tests/mount/previous.bash" 0.6.0
    [ "$old" != "$build" ] || fail "this test needs the history of the repository"
    "$here/archive_drill.sh" "$out"/gabion-[0-9]*-"$machine.tar.gz" "${2#upgrade}" "$old"
    ;;
installer) "$here/archive_installer.sh" "$out"/gabion-[0-9]*-"$machine.tar.gz" ;;
arm64) under_qemu ;;
client) with_client ;;
*) fail "unknown case $2" ;;
esac
