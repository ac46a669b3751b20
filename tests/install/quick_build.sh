#!/bin/bash
# The quick start builds with -O1, and any other build of that folder optimizes fully.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# expect LEVEL [ARGUMENT...]: scripts/build leaves a program that was compiled with this level
expect() {
    local level=$1
    shift
    scripts/build "$@"
    [ "$(build/level)" = "$level" ] || {
        echo "FAIL: scripts/build $* has compiled with $(build/level), not with $level" >&2
        exit 1
    }
}

mkdir scripts
cp "$top"/scripts/{build,compiler} scripts/
cat >meson.build <<'END'
project('level', 'c', default_options: 'buildtype=debugoptimized')
level = get_option('optimization') + (get_option('debug') ? 'g' : '')
executable('level', 'level.c', c_args: '-DLEVEL="@0@"'.format(level))
END
cat >level.c <<'END'
#include <stdio.h>
int main() { puts(LEVEL); }
END

expect 1 --quick
expect 1 --quick build -Dwerror=false
scripts/build --configure build -Dwerror=true
expect 3 --quick
rm -r build

expect 1 --quick
expect 3
expect 3 --quick
expect 2g build --buildtype=debugoptimized
expect 2g
rm -r build

expect 1 --quick
expect 2g build --buildtype=debugoptimized
