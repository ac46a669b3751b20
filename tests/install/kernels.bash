# The kernels of the tests' guests. They are unpacked into the user's cache, and never installed. Needs $top.
#
# A kernel's name is 6.1 or 6.12, with a suffix such as -aarch64 for another machine than this one.
#
# shellcheck shell=bash disable=SC2154

# shellcheck source=packaging/archive/sysroot.bash
. "$top/packaging/archive/sysroot.bash"

# Debian 12's kernel is that of its point release, which has faults that later updates hide.
declare -A kernel_releases=([6.1]=bookworm [6.12]=bookworm-backports)
guest_modules='virtio_pci virtio_blk virtio_console virtio_net 9pnet_virtio 9p crc32c_generic ext4 overlay fuse loop autofs4'

# kernel_machine NAME: as uname -m prints it
kernel_machine() {
    if [[ $1 == *-* ]]; then echo "${1#*-}"; else uname -m; fi
}

# kernel_folder NAME: it has the files `linux` and `busybox`, and `modules/` in the order of loading.
kernel_folder() {
    echo "${XDG_CACHE_HOME:-$HOME/.cache}/gabion/linux-${1%-*}-$(kernel_machine "$1")"
}

has_kernel() {
    grep -qsxF "$guest_modules" "$(kernel_folder "$1")/wanted"
}

# add_module ROOT FOLDER MODULE: after those that it needs, unless the kernel has it built in
add_module() {
    local file needed
    file=$(find "$1" -name "${3//[-_]/[-_]}.ko*")
    if [ -z "$file" ]; then
        grep -rq --include=modules.builtin "/${3//[-_]/[-_]}.ko" "$1"
    elif ! compgen -G "$2/*.$3.ko" >/dev/null; then
        for needed in $(modinfo --field depends "$file" | tr ,- ' _'); do
            add_module "$1" "$2" "$needed"
        done
        # Without the last line, it counts as unsigned, which spares an emulated processor the check.
        xz --decompress --stdout --force "$file" | head -c -28 >"$2/$((100 + $(find "$2" | wc -l))).$3.ko"
    fi
}

# read_number FILE OFFSET SIZE
read_number() {
    od -An -tu"$3" -j"$2" -N"$3" "$1"
}

# Print the ELF file that a bzImage has (Documentation/x86/boot.rst). An emulated guest would take seconds for that.
unpack_image() {
    local start=$((($(read_number "$1" 497 1) + 1) * 512 + $(read_number "$1" 584 4))) program=zstd
    [ "$(read_number "$1" $start 1)" -ne 253 ] || program=xz
    head -c $((start + $(read_number "$1" 588 4) - 4)) "$1" | tail -c +$((start + 1)) | $program --decompress
}

# fetch_kernel NAME: unless it is there. Needs the network.
fetch_kernel() (
    folder=$(kernel_folder "$1") machine=$(kernel_machine "$1")
    mkdir -p "${folder%/*}"
    exec 9>"$folder.lock"
    flock 9
    ! has_kernel "$1" || exit 0
    echo "setup: unpacking Linux $1 into $folder"
    rm -rf "$folder"
    mkdir -p "$folder/modules"
    # tiny-initramfs takes the place of a larger dependency.
    make_sysroot "$folder/debian" "$machine" busybox-static tiny-initramfs \
        "linux-image-$(debian_arch "$machine")/${kernel_releases[${1%-*}]}"
    for module in $guest_modules; do
        add_module "$folder/debian" "$folder/modules" "$module"
    done
    if [ "$machine" = x86_64 ]; then unpack_image "$folder"/debian/boot/vmlinuz-*; else cat "$folder"/debian/boot/vmlinuz-*; fi \
        >"$folder/linux"
    mv "$folder/debian/bin/busybox" "$folder"
    rm -r "$folder/debian"
    echo "$guest_modules" >"$folder/wanted"
)
