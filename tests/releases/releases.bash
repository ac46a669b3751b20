# The releases. Each line of `list` has a version, its commit and its feature level, the oldest first.
# VERSION.tar.xz is a cluster that this release has stored: see tests/mount/upgrade/stored_release.sh.
# Needs $top.
#
# shellcheck shell=bash disable=SC2034,SC2154

newest_release=$(awk 'END {print $1}' "$top/tests/releases/list")
newest_level=$(sed -En 's/^ +FEATURE_LEVEL_\w+ = ([0-9]+),.*/\1/p' "$top/common/feature.h" | sort -n | tail -n 1)

list_releases() {
    cut -d' ' -f1 "$top/tests/releases/list"
}

# commit_of VERSION, level_of VERSION: print nothing for an unknown one
commit_of() {
    awk -v version="$1" '$1 "" == version {print $2}' "$top/tests/releases/list"
}

level_of() {
    awk -v version="$1" '$1 "" == version {print $3}' "$top/tests/releases/list"
}
