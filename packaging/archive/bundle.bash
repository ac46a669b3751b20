# Add the libraries to an installed tree, so that it runs from any folder on any Linux with
# glibc 2.34 or later. Needs $top, die() and sysroot.bash.
#
# The libraries are in lib/gabion/DIGEST, and each program names that folder in its DT_RPATH. So one
# rename replaces a program together with its libraries, and a running program keeps its own.
#
# shellcheck shell=bash disable=SC2154

# These must be the host's. glibc loads the host's NSS modules, and depends on libgcc_s.
host_libraries='^(ld-linux.*|lib(c|m|resolv|dl|rt|pthread|gcc_s))\.so'
# The symbol versions that glibc 2.34 and the libgcc_s of its time lack
newer_versions='(GLIBC_(2\.(3[5-9]|[4-9][0-9])|ABI|PRIVATE)|GCC_1[2-9])'

# needed_libraries FILE...
needed_libraries() {
    readelf --dynamic "$@" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | sort -u
}

# copy_libraries ROOT TREE DIR FILE...: those that the files need, directly or not
copy_libraries() {
    local name path
    for name in $(needed_libraries "${@:4}" | grep -vE "$host_libraries"); do
        [ ! -e "$3/$name" ] || continue
        path=$(find_library "$1" "$name")
        install -m 644 "$path" "$3/$name"
        add_notices "$1" "$2" "$path"
        copy_libraries "$1" "$2" "$3" "$path"
    done
}

# drop_newer_versions FILE: the loader checks each Elf64_Vernaux, even if no symbol refers to it, and
# patchelf cannot remove one. So give it the vna_hash and vna_name of an older version of libc.
drop_newer_versions() {
    local needs start old new field
    needs=$(readelf --version-info "$1" | sed -n '/^Version needs/,$p')
    start=$(awk '$3 == "Offset:" { print $4 }' <<<"$needs")
    needs=$(awk '$4 == "File:" { file = $5 } $2 == "Name:" && file == "libc.so.6"' <<<"$needs")
    old=$(grep -m 1 -vE "$newer_versions" <<<"$needs" | cut -d: -f1)
    for new in $(grep -E "$newer_versions" <<<"$needs" | grep -F GLIBC_2 | cut -d: -f1); do
        for field in 0 8; do
            dd if="$1" of="$1" bs=1 count=4 skip=$((start + old + field)) seek=$((start + new + field)) \
                conv=notrunc status=none
        done
    done
}

# lower_glibc FILE COMPAT: make FILE take the functions of a newer glibc from the library COMPAT.
lower_glibc() {
    local symbol options=()
    for symbol in $(readelf --wide --dyn-syms "$1" | sed -En "s/.* UND (.*)@$newer_versions.*/\1/p"); do
        readelf --wide --dyn-syms "$2" | grep -E "[0-9] $symbol\$" >/dev/null ||
            die "${1##*/} calls $symbol(), which neither glibc 2.34 nor packaging/archive/glibc_compat.c has"
        options+=(--clear-symbol-version "$symbol")
    done
    if [ ${#options[@]} -gt 0 ]; then
        patchelf "${options[@]}" "$1"
        drop_newer_versions "$1"
        patchelf --add-needed "${2##*/}" "$1"
    fi
    ! readelf --version-info "$1" | grep -E "Name: $newer_versions" || die "${1##*/} does not run on glibc 2.34"
}

# bundle ROOT TREE MACHINE
bundle() {
    local dir=$2/lib/gabion/new licenses=$2/share/doc/gabion/licenses programs file digest
    local compat=$dir/libgabion-compat.so
    mapfile -t programs < <(find "$2"/{bin,sbin} -type f)
    mkdir -p "$dir" "$licenses"
    cp -rL "$top/LICENSE" "$1/usr/share/common-licenses" "$licenses"
    cp "$top/packaging/archive/notices.txt" "$licenses/README"
    add_notices "$1" "$2" "$1/usr/share/javascript/dygraphs/dygraph.min.js"
    copy_libraries "$1" "$2" "$dir" "${programs[@]}"
    clang-22 --target="$3-linux-gnu" --sysroot="$1" -O2 -s -shared -fPIC -o "$compat" "$top/packaging/archive/glibc_compat.c"
    for file in "${programs[@]}" "$dir"/*; do
        lower_glibc "$file" "$compat"
    done
    digest=$(cat "$dir"/* | sha256sum | cut -c-12)
    mv "$dir" "$2/lib/gabion/$digest"
    for file in "${programs[@]}"; do
        # Unlike DT_RUNPATH, DT_RPATH also applies to the libraries' own dependencies.
        patchelf --force-rpath --set-rpath "\$ORIGIN/../lib/gabion/$digest" "$file"
    done
}
