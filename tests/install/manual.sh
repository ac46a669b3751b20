#!/bin/bash
# The checks of the manual find a page that the navigation lacks, and a stale reference.
#
#   manual.sh BUILD-FOLDER
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "${1:?usage: manual.sh BUILD-FOLDER}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "FAIL: $*: $(cat "$work/said")" >&2
    exit 1
}

# refuses TEXT COMMAND...
refuses() {
    ! "${@:2}" >"$work/said" 2>&1 || fail "'${*:2}' succeeds"
    grep -qF -- "$1" "$work/said" || fail "'${*:2}' does not say '$1'"
}

reference() {
    scripts/reference --built "$build" "$@"
}

cd "$top"
cp -r ./*.md mkdocs.yml docs packaging scripts gateway "$work"
ln -s "$top"/{common,cluster,client,fusefs,storaged} "$work"
cd "$work"

echo '# New' | tee docs/new.md >docs/design/new.md
refuses "docs/new.md is not in the navigation: give it a row of its own in a table of docs/README.md" mkdocs build
grep -q 'docs/design/new.md is not in .* ARCHITECTURE.md' said || fail "the design page is not named"

sed -i '/cache_size=/d' docs/reference/mount-options.md
echo 'metric_write(page, "gabion_new", METRIC_GAUGE, "Two " "strings", 1);' >gateway/new.c
refuses "docs/reference/mount-options.md is stale: run scripts/reference" reference --check
grep -qF '+- `gabion_new` (gauge): Two strings' said || fail "the new metric is not found"
reference
grep -q '^- `cache_size=SIZE`: .*default: auto' docs/reference/mount-options.md || fail "the option is not restored"
reference --check >said 2>&1 || fail "a new reference is stale"
echo 'write_somehow("gabion_other");' >>gateway/new.c
refuses "finds no help for the metric gabion_other" reference
