#!/bin/bash
# Everything that can be said about the sources without running them: include
# directions, the use of C23, the manual and its site, format, shellcheck, flake8, mypy, cppcheck, clang-tidy.
# The files in scripts/lint-exempt are not checked by check-c23, flake8, mypy and clang-tidy.
#
#   scripts/lint.sh [--quick] [--no-build]
#
#   --quick       shellcheck, cppcheck and clang-tidy check only what has changed since the last
#                 release, and the analyser follows fewer paths
#   --no-build    leave build/ alone, and so omit the comparison of docs/reference/ with the programs
set -eu -o pipefail
cd "$(dirname "$0")/.."
top=$PWD
# shellcheck source=tests/releases/releases.bash
. tests/releases/releases.bash

# Nearly all of the time goes to the analyser. With a third of its usual budget for a function it
# takes half as long, and of errors that were planted to compare it finds the same ones.
max_nodes=75000 builds=true since=
for option in "$@"; do
    case $option in
    --quick) max_nodes=4000 since=$(commit_of "$newest_release") ;;
    --no-build) builds=false ;;
    *) echo "usage: scripts/lint.sh [--quick] [--no-build]" >&2 && exit 1 ;;
    esac
done

# Without that commit, all files are new.
git cat-file -e "$since^{commit}" 2>/dev/null || since=
[ -z "$since" ] || new=$(scripts/changed-files "$since" | sed 's/\.h$/.c/')

# only_new: filters paths. A source also counts as changed if its header has.
only_new() {
    if [ -z "$since" ]; then
        cat
    else
        grep -xFf <(echo "$new") || true
    fi
}

# checked PATHSPEC...: the matching files that are not exempt
checked() {
    git ls-files -co --exclude-standard "$@" | grep -vxFf scripts/lint-exempt || true
}

python_files() {
    {
        checked '*.py'
        checked scripts packaging tests | xargs grep -lE '^#!/.*python' || true
    } | sort -u
}

scripts/setup lint

echo "lint: includes"
scripts/check-includes.sh
scripts/check-clocks.sh
scripts/check-ops.sh
scripts/check-levels.sh
echo "lint: C23"
scripts/check-c23
echo "lint: docs"
scripts/check-docs
mkdocs build --quiet --strict
! $builds || scripts/reference --check
echo "lint: format"
scripts/format.sh --check
echo "lint: shell"
# Most tests source lib.sh, and analysing it again for each takes three quarters of the time. So the quick
# form checks it once, and gives them a file in its place that only has its options and variables.
stubs=$(mktemp -d)
trap 'rm -r "$stubs"' EXIT
if [ -n "$since" ]; then
    shellcheck -x -S warning tests/mount/lib.sh
    mkdir -p "$stubs/tests/mount"
    {
        grep '^set ' tests/mount/lib.sh
        grep -oP '\b[A-Za-z_]\w*(?=\+?=)|\$\{\K[A-Za-z_]\w*' tests/mount/lib.sh | sort -u | sed 's/.*/export &=/'
    } >"$stubs/tests/mount/lib.sh"
fi
git ls-files -co --exclude-standard scripts tests .ci packaging/{archive,systemd} | xargs grep -lE '^#!/bin/(ba)?sh' |
    only_new | sed "s|^|$top/|" | (cd "$stubs" && xargs -r -d '\n' -P "$(nproc)" -n 16 shellcheck -x -P "$top" -S warning)
echo "lint: python"
python_files | xargs -r flake8
python_files | sed '/^tests\//d' | xargs -r mypy --strict --scripts-are-modules --no-error-summary --cache-dir=/dev/null

dir=build-lint
[ -f $dir/build.ninja ] || CC=clang-22 meson setup $dir -Dbuildtype=debug >/dev/null
# Generated headers must exist before any source can be parsed.
git ls-files '*.proto' | sed 's/proto$/pb-c.h/' | xargs ninja -C $dir --quiet

# Debian 12's knows no later standard than C11, hence the last two macros. It stops at the #error of a
# generated header, and so checks only the sources that include none.
echo "lint: cppcheck"
git ls-files -co --exclude-standard '*.c' ':!tests' ':!packaging' | only_new | xargs -r cppcheck --quiet --std=c11 --error-exitcode=1 \
    --inline-suppr -j "$(nproc)" --enable=warning,performance,portability --library=posix \
    --suppress=missingIncludeSystem --suppress=unknownMacro --suppress='*:*.pb-c.h' \
    --suppress=readdirCalled `# glibc's is safe on streams of one's own` \
    --suppress=getcontextCalled --suppress=makecontextCalled `# glibc keeps them` \
    --include="/usr/include/$(uname -m)-linux-gnu/sys/queue.h" \
    -I. -I$dir -D_GNU_SOURCE -Dnullptr=NULL '-Dconstexpr=static const'

echo "lint: clang-tidy"
# With other rules, all files are new. The lines that only permit notations of C23 do not count.
[ -z "$since" ] || [ -z "$(git diff -I 'named-parameter|ConstexprVariable' "$since" -- .clang-tidy | grep '^@@')" ] || since=
tidy=(clang-tidy-22 --quiet -p "$dir"
    --extra-arg=-Xclang --extra-arg=-analyzer-config --extra-arg=-Xclang "--extra-arg=max-nodes=$max_nodes")
# Otherwise it prepares thousands of corrections of generated names for each file, and then discards them.
echo 'Checks: "-*"' >$dir/proto/.clang-tidy
checked '*.c' | only_new | xargs -r -P "$(nproc)" -n 16 "${tidy[@]}" 2>/dev/null
echo "lint: clean"
