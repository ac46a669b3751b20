#!/bin/bash
# scripts/check-skips finds each skip in meson's log, and refuses those that tests/skips does not name.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

cat >"$work/meson.build" <<'END'
project('gabion')
sh = find_program('sh')
test('passes', sh, args: ['-c', 'true'], suite: 'mount')
test('idmap', sh, args: ['-c', 'exit 77'], suite: 'mount')
test('idmap_too', sh, args: ['-c', 'echo SKIP: all; exit 77'], suite: ['mount', 'slow'])
test('partial', sh, args: ['-c', 'echo SKIP: a part'], suite: 'install')
END
meson setup "$work/build" "$work" >/dev/null
meson test -C "$work/build" >/dev/null
mapfile -t lines < <("$top/scripts/check-skips" --list "$work/build/meson-logs/testlog.txt" build)
diff - <(printf '%s\n' "${lines[@]}") <<'END' || fail "the list is wrong"
SKIPPED: install / partial in build, in part: a part
SKIPPED: mount / idmap in build
SKIPPED: mount+slow / idmap_too in build
END
"$top/scripts/check-skips" || fail "a run without skips is refused"
"$top/scripts/check-skips" "${lines[1]}" || fail "a listed skip is refused"
! "$top/scripts/check-skips" "${lines[@]:0:2}" || fail "a partial skip is accepted"
! "$top/scripts/check-skips" "${lines[@]:1:2}" || fail "a skip that is not listed is accepted"
