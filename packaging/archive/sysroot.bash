# Debian 12 packages of any architecture, unpacked into a folder. That needs no root, runs none of
# their programs, and leaves this machine's package database alone.
#
# shellcheck shell=bash

# debian_arch MACHINE: MACHINE as uname -m prints it
debian_arch() {
    if [ "$1" = aarch64 ]; then echo arm64; else echo amd64; fi
}

# make_sysroot ROOT MACHINE PACKAGE...: with their dependencies, unless ROOT exists.
# ROOT/packages/NAME has the source package and its version, and then the files.
make_sysroot() {
    local new=$1.new apt=$1.new/apt deb name link
    [ ! -d "$1" ] || return 0
    rm -rf "$new"
    mkdir -p "$apt"/{lists/partial,archives/partial,empty} "$new/packages"
    printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/%s main\n' \
        'debian bookworm' 'debian bookworm-backports' 'debian-security bookworm-security' >"$apt/sources.list"
    cat >"$apt/config" <<CONFIG
#clear APT::Architectures;
#clear APT::Update;
APT { Architecture "$(debian_arch "$2")"; Install-Recommends "false"; Sandbox::User "$(id -un)"; };
Acquire::Languages "none";
Dir { State "$apt"; State::status "$apt/status"; Cache "$apt"; };
Dir::Etc { SourceList "$apt/sources.list"; SourceParts "$apt/empty"; };
CONFIG
    touch "$apt/status"
    apt-get -qq -c "$apt/config" update --error-on=any
    apt-get -qq -c "$apt/config" install --download-only "${@:3}"
    for deb in "$apt"/archives/*.deb; do
        name=${deb##*/}
        {
            dpkg-deb --show --showformat='${source:Package}=${source:Version}\n' "$deb"
            dpkg-deb --vextract "$deb" "$new" | sed 's,/$,,'
        } >"$new/packages/${name%%_*}"
    done
    find "$new" -lname '/*' | while read -r link; do
        ln -sfn "$(realpath -ms --relative-to="${link%/*}" "$new$(readlink "$link")")" "$link"
    done
    rm -r "$apt"
    mv "$new" "$1"
}

# find_library ROOT SONAME: print its path
find_library() {
    local path
    for path in "$1"{/usr,}/lib/*-linux-gnu/"$2"; do
        [ ! -e "$path" ] || { realpath "$path" && return; }
    done
    echo "package: Debian 12 has no $2; build the archive on Debian 12" >&2
    return 1
}

# add_notices ROOT TREE PATH...: add the licence notices of these files in ROOT to an installed TREE.
# Needs die().
add_notices() {
    local dir=$2/share/doc/gabion/licenses path list
    for path in "${@:3}"; do
        list=$(grep -lxF ".${path#"$1"}" "$1"/packages/*) || die "no package has $path"
        cp "$1/usr/share/doc/${list##*/}/copyright" "$dir/${list##*/}.copyright"
        printf '%-56s %-22s %s\n' "${path##*/}" "${list##*/}" "$(head -n 1 "$list")" >>"$dir/README"
    done
}
