#!/bin/bash
# scripts/setup on other systems than Debian. Their tools are imitated, so nothing is installed.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "FAIL: $*: $(cat "$work/said")" >&2
    exit 1
}

# imitate PROGRAM SCRIPT
imitate() {
    printf '#!/bin/sh\n%s\n' "$2" >"$work/bin/$1"
    chmod +x "$work/bin/$1"
}

# set_version LIBRARY VERSION
set_version() {
    printf 'Name: %s\nDescription:\nVersion: %s\n' "$1" "$2" >"$work/$1.pc"
}

setup() {
    PATH=$work/bin PKG_CONFIG_PATH=$work:${PKG_CONFIG_PATH:-} "$top/scripts/setup" "$1" >"$work/said" 2>&1
}

mkdir "$work/bin"
ln -s "$(command -v "$(env -u CC "$top/scripts/compiler")")" "$work/bin/cc"
for program in meson ninja pkg-config protoc-c fusermount3 ps awk dirname env grep id sed sort; do
    ln -s "$(command -v $program)" "$work/bin/"
done
unset CC

echo "without apt"
setup build || fail "a complete system is refused"
set_version fuse3 3.10.2
set_version raft 0.22.2
mv "$work/bin/ninja" "$work"
! setup build || fail "an incomplete system is accepted"
diff - <(grep '^  ' "$work/said") <<'LIST' || fail "the list is wrong"
  library fuse3 >= 3.14 (found 3.10.2; Debian: libfuse3-dev)
  library raft >= 0.22, raft <= 0.22.1 (found 0.22.2; Debian: libraft-dev)
  program ninja (Debian: ninja-build)
LIST
mv "$work/ninja" "$work/bin"
! setup client && ! grep -q raft "$work/said" || fail "the client needs libfuse, and no libraft"

echo "with an apt whose libraries are too old"
imitate apt-get "echo \"\$*\" >>$work/apt"
imitate dpkg-query 'case $* in *libraft*) exit 1 ;; esac; printf installed'
imitate sudo 'exec "$@"'
set_version raft 0.22.1
! setup build && grep -q 'found 3.10.2' "$work/said" || fail "an old libfuse is accepted"
grep -q '^install .*recommends libfuse3-dev$' "$work/apt" || fail "apt was run with $(cat "$work/apt")"
rm "$work/apt" "$work/fuse3.pc"
setup build && [ ! -e "$work/apt" ] || fail "a libraft that apt has not installed is refused"

echo "with a compiler that is too old"
mv "$work/bin/cc" "$work"
imitate cc "exec $work/cc -U__GNUC__ -U__clang_major__ -D__GNUC__=15 \"\$@\""
! setup build && grep -q '^  compiler GCC >= 16' "$work/said" || fail "GCC 15 is accepted"
grep -q '^install .*recommends clang-22$' "$work/apt" || fail "apt was run with $(cat "$work/apt")"
ln -s "$work/cc" "$work/bin/clang-22"
setup build && [ "$(PATH=$work/bin "$top/scripts/compiler")" = clang-22 ] || fail "Clang 22 is not used"
! CC=cc setup build && grep -q '^CC=cc is not' "$work/said" || fail "an old compiler in CC is not refused"

echo "archives need Clang, also beside a new GCC"
mv "$work/cc" "$work/bin/cc"
rm "$work/bin/clang-22" "$work/apt"
imitate dpkg-query 'case $* in *clang-22*) exit 1 ;; esac; printf installed'
! setup archive && grep -q '^install .*recommends clang-22$' "$work/apt" || fail "Clang is not installed"
