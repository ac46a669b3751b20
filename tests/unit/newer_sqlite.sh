#!/bin/bash
# Run a test program with the SQLite of Debian 13, and with the C library that this needs.
#
#   newer_sqlite.sh DIR --fetch     unpack them into DIR, unless it exists; needs the network
#   newer_sqlite.sh DIR PROGRAM
set -eu -o pipefail
dir=$(realpath -m "${1:?usage: newer_sqlite.sh DIR --fetch | PROGRAM}")
version_min=3.46

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

if [ "$2" = --fetch ]; then
    [ ! -d "$dir" ] || exit 0
    rm -rf "$dir.new"
    mmdebstrap --quiet --variant=extract --include=sqlite3 trixie "$dir.new"
    exec mv "$dir.new" "$dir"
fi

sqlite=$(compgen -G "$dir/usr/lib/*/libsqlite3.so.0") || fail "no SQLite in $dir: run scripts/test sqlite"
loader=("${sqlite%/*}"/ld*.so.? --library-path "${sqlite%/*}")
version=$("${loader[@]}" "$dir/usr/bin/sqlite3" :memory: 'SELECT sqlite_version()')
dpkg --compare-versions "$version" ge $version_min || fail "SQLite $version is older than $version_min"

trace=$(mktemp -d)
trap 'rm -r "$trace"' EXIT
LD_DEBUG=libs LD_DEBUG_OUTPUT=$trace/libs "${loader[@]}" "$2"
grep -rqF "calling init: $sqlite" "$trace" || fail "$2 has not loaded $sqlite"
echo "passed with SQLite $version"
