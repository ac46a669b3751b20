# Sourced by tests that want Gabion installed, and the machine as it was
# afterwards: what `meson install` gives lies over its prefix, and over /usr, where
# mount(8) and systemd look, in a mount namespace.
#
# shellcheck shell=bash
if [ -z "${GABION_TEST_NAMESPACE:-}" ]; then
    unshare -m true 2>/dev/null || {
        echo "SKIP: needs a mount namespace of its own"
        exit 77
    }
    GABION_TEST_NAMESPACE=1 exec unshare -m "$0" "$@"
fi
# The mounts of other tests would not end as long as this namespace has them, too.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -rd '\n' umount -l

# install_over_usr BUILD-FOLDER DIR: DIR takes the files; sets $prefix
install_over_usr() {
    prefix=$(meson introspect --buildoptions "$1" |
        python3 -c 'import json, sys; print(*[o["value"] for o in json.load(sys.stdin) if o["name"] == "prefix"])')
    meson install -C "$1" --no-rebuild --quiet --destdir "$2" >/dev/null
    # The kernel stacks only two overlays, and the root of a guest is one.
    [ "$prefix" = /usr ] || mount --mkdir -t overlay -o "lowerdir=$2$prefix:$prefix" overlay "$2/prefix"
    mount -t overlay -o "lowerdir=$2$prefix:/usr" overlay /usr
    [ "$prefix" = /usr ] || { mount --move "$2/prefix" "$prefix" && rmdir "$2/prefix"; }
}
