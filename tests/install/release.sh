#!/bin/bash
# scripts/release refuses a release whose feature level the tests would not protect, and tags releases.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
hashes=tests/unit/storaged/meta/apply/test_apply_releases.c

fail() {
    echo "FAIL: $*: $(cat "$work/said")" >&2
    exit 1
}

commit() {
    git add -A
    git -c user.name=test -c user.email=test@example.org commit -qm test --allow-empty
}

# refuses TEXT [OPTION...]
refuses() {
    commit
    ! scripts/release "$work/out" "${@:2}" >"$work/said" 2>&1 || fail "no refusal with '$1'"
    grep -qF "$1" "$work/said" || fail "the refusal lacks '$1'"
    [ ! -e "$work/out" ] || fail "a refused release has left files"
}

export GIT_CONFIG_GLOBAL=/dev/null
git init -q "$work/source" 2>/dev/null
tar -cC "$top" scripts/release tests/releases $hashes common/feature.h meson.build docs/upgrading.md \
    packaging/{debian/changelog,gabion.spec,kubernetes} |
    tar -xC "$work/source"
cd "$work/source"
sed -i "s/^  version: .*/  version: '99.0.0',/" meson.build
sed -i '1s/([^-]*/(99.0.0/' packaging/debian/changelog
sed -i 's/^Version:.*/Version: 99.0.0/' packaging/gabion.spec
refuses "packaging/kubernetes is not of 99.0.0"
sed -i -E 's/(ersion: "?|gabion:)[0-9]+\.[0-9]+\.[0-9]+/\199.0.0/' packaging/kubernetes/{chart/Chart,gabion-csi}.yaml
echo '    FEATURE_LEVEL_FUTURE = 99,' >>common/feature.h
refuses "no hashes for level 99"
echo '    [99] = { 0x1u, 0x2u },' >>$hashes
refuses "must end with '99.0.0 COMMIT 99'"
echo "99.0.0 $(git rev-parse HEAD) 98" >>tests/releases/list
refuses "must end with '99.0.0 COMMIT 99'"
sed -i '$s/98$/99/' tests/releases/list
refuses "tests/releases/99.0.0.tar.xz is missing"
cp tests/releases/{0.5.0,99.0.0}.tar.xz
refuses "docs/upgrading.md has no row for 99.0.0"
tail -n 1 tests/releases/list | sed 's/ / | /g; s/.*/| & |/' >>docs/upgrading.md
echo >>common/feature.h
refuses "the programs have changed since"
git checkout -q HEAD~ common/feature.h
commit
(cd "$work" && source/scripts/release out) >"$work/said" 2>&1 || fail "a complete release is refused"
(cd "$work/out" && sha256sum --quiet -c SHA256SUMS)
tar -tf "$work/out/gabion-99.0.0.tar.xz" gabion-99.0.0/tests/releases/99.0.0.tar.xz >/dev/null
[ -z "$(git tag)" ] || fail "a tag is made without --tag"

rm -r "$work/out"
git config user.name test
git config user.email test@example.org
refuses "lacks the commit of 0.1" --tag
first=$(git rev-list --max-parents=0 HEAD)
sed -i "\$!s/ [0-9a-f]* / $first /" tests/releases/list
git tag v0.2 "$(git rev-list -1 --skip=1 HEAD -- common/feature.h)"
refuses "the tag v0.2 has other programs" --tag
[ "$(git tag)" = v0.2 ] || fail "a refused release has left tags"
git tag -d v0.2 >/dev/null
scripts/release --tag >"$work/said" 2>&1 || fail "the earlier releases are not tagged"
[ -z "$(git tag --list v99.0.0)" ] || fail "the release is tagged on a commit that cannot make its tarball"
for _ in first again; do
    scripts/release "$work/out" --tag >"$work/said" 2>&1 || fail "a release is not tagged"
done
[ "$(git describe)" = v99.0.0 ] || fail "the tag is not on the commit of the tarball"
git tag -d v0.2 >/dev/null
scripts/release --tag >"$work/said" 2>&1 || fail "the earlier releases are not tagged"
[ "$(git tag --points-at "$first" | wc -l)" -eq $(($(wc -l <tests/releases/list) - 1)) ] ||
    fail "the earlier releases have the tags $(git tag --points-at "$first")"
rm -r "$work/out"
refuses "the tag v99.0.0 is on another commit"
