#!/bin/bash
# The commands of docs/moving-data.md take a tree into a mount and out again, and its checks
# find a difference.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1
page=$top/docs/moving-data.md
old=$work/srv/old/photos
n_run=0

# Stands in for the unit of the mount.
systemctl() {
    [ "$*" = "restart $mnt" ] || fail "unexpected: systemctl $*"
    remount
}

# manual HEADING: run the commands of that section, with their paths in the test's folder
manual() {
    sed -n "/^## $1\$/,/^## /s/^    //p" "$page" |
        sed -E "s, /mnt/gabion, $mnt,g; s,([ >])/(srv|etc)/,\1$work/\2/,g" >"$work/commands"
    [ -s "$work/commands" ] || fail "no commands under '$1'"
    n_run=$((n_run + $(wc -l <"$work/commands")))
    # shellcheck source=/dev/null
    . "$work/commands" >"$work/said"
}

# describe DIR: all that a copy must keep
describe() (
    cd "$1"
    find . -type f -printf '%p %m %U:%G %n %T@ ' -exec md5sum {} \; -o -printf '%p %y %m %l\n' | sort
    getfattr -d a/first
    getfacl -n a/first
    [ "$(stat -c %b sparse)" -lt 1024 ] || fail "$1 has lost a hole"
)

# expect_copy DIR
expect_copy() {
    describe "$1" | diff "$work/expected" - || fail "$1 differs from the original"
}

up_and_mount
mkdir -p "$old/a" "$work"/{srv/new,etc/cron.daily}
head -c 300K /dev/urandom >"$old/a/first"
echo text | tee "$old/changed" >"$old/removed"
ln "$old/a/first" "$old/hard"
ln -s a/first "$old/soft"
truncate -s 4M "$old/sparse"
setfattr -n user.note -v kept "$old/a/first"
setfacl -m u:1234:r "$old/a/first"
describe "$old" >"$work/expected"

manual "The first copy"
expect_copy "$mnt/photos"

manual "A nightly update"
echo more >>"$old/changed"
rm "$old/removed"
describe "$old" >"$work/expected"
"$work/etc/cron.daily/photos"
expect_copy "$mnt/photos"

# Only the contents differ.
sed -i s/text/next/ "$mnt/photos/changed"
touch -r "$old/changed" "$mnt/photos/changed"
manual "Checking a copy"
grep -q ' changed$' "$work/said" || fail "the check misses a difference"
cp -p "$old/changed" "$mnt/photos/"
"$work/etc/cron.daily/photos"
n_run=$((n_run - $(wc -l <"$work/commands")))
manual "Checking a copy"
[ ! -s "$work/said" ] || fail "the check reports: $(cat "$work/said")"

manual "When the originals may go"
[ ! -e "$old" ] || fail "the originals stay: $(cat "$work/said")"

manual "The way out"
expect_copy "$work/srv/new/photos"
[ "$(wc -l <"$work/said")" -eq 1 ] || fail "the check reports: $(cat "$work/said")"
[ "$n_run" -eq "$(grep -c '^    ' "$page")" ] || fail "the page has commands that were not run"
