#!/bin/bash
# gabion volume convert: contents, rules, history and writers, also if it is killed.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 3
mounts_need dir_placement=spread

up_and_mount
home=$mnt/top/home
mkdir -p "$home"/{a/deep,b,leaves} "$mnt"/busy/{1..4}
gabion trash set /top/home --keep 1h &
rule=$!

has_volume() {
    gabion volume list | contains -x "$1"
}

echo "no acknowledged write is lost, wherever the command is killed"
(
    for ((n = 0; ; n++)); do
        [ ! -e "$work/stop" ] || break
        ! dd of="$mnt/busy/$((n % 4 + 1))/$n" status=none <<<$n 2>/dev/null || echo "$((n % 4 + 1))/$n"
        sleep 0.05
    done >"$work/written"
) &
writer=$!
wait_until 60 test -s "$work/written"
for ((ms = 100; ; ms += ms / 4)); do
    status=0
    timeout --foreground -s KILL "${ms}e-3" "$build/ctl/gabion" volume convert "$mnt/busy" || status=$?
    [ $status -ge 124 ] || break
    env -C "$mnt" ls busy >/dev/null || fail "a killed conversion leaves the directory unreadable"
    if [ $((ms % 3)) = 0 ] && gabion volume convert /busy --abort; then
        touch "$mnt"/busy/{1..4}/writable
    fi
done
touch "$work/stop"
wait $writer
[ $status = 0 ] && has_volume /busy || fail "the repeated command does not finish"
while read -r name; do
    [ "$(<"$mnt/busy/$name")" = "${name#*/}" ] || fail "$name is lost"
done <"$work/written"
[ "$(ls -A "$mnt")" = $'busy\ntop' ] || fail "left over: $(ls -A "$mnt")"

echo "contents and rules stay"
wait $rule
add_client inner --path /top/home/b/inner
head -c 1500k /dev/urandom >"$home/a/large"
echo text | tee "$home"/{shared,removed,leaves/file,b/inner/file} >"$home/a/deep/small"
ln "$home/a/large" "$home/a/deep/link"
ln "$home/shared" "$mnt/top/outside"
ln -s a/large "$home/symlink"
setfattr -n user.note -v kept "$home" "$home/a/large"
chown 1000:1000 "$home"
rm "$home/removed"
gabion quota set /top/home/a --bytes 100M
gabion snapshot schedule /top/home --monthly 3
gabion snapshot create /top whole
mv "$home/leaves" "$mnt/top"
gabion snapshot create /top/home old
gabion send /top/home@old | gabion receive /copy
# The link across the border is split, so its count is not compared.
contents() {
    fingerprint "$1" | sed -E '/^$/d; s/^(shared\|f(\|[0-9]+){3})\|2/\1|1/'
}
before=$(contents "$home")
expect_error "the client inner is confined to /top/home/b/inner" gabion volume convert /top/home
gabion client remove inner
exec 5>>"$home/a/deep/small"
gabion volume convert /top/home 2>&1 | tee "$work/said"
! dd conv=fsync status=none <<<late >&5 || fail "a write to the original succeeds"
exec 5>&-
diff <(echo "$before") <(contents "$home") || fail "the volume differs"
diff <(echo "$before") <(contents "$home/.snapshots/old") || fail "the snapshot differs"
has_volume /top/home && has_volume /top/home/b/inner || fail "volumes: $(gabion volume list)"
! gabion snapshot list | contains converting || fail "a temporary snapshot remains"
gabion snapshot schedule /top/home | contains "next at" || fail "the schedule is lost"
[ "$(df --output=size -B1M "$home/a" | tail -1)" -eq 100 ] || fail "the quota is lost"
echo more >>"$mnt/top/outside"
add_client ann --path /top/home

echo "the trash, streams and rollbacks continue"
gabion policy "$mnt/top" default,encrypted -R
expect_error "the trash has nothing" gabion trash restore /top
gabion trash restore "$(grep -o '/top/.gabion-volume-.*' "$work/said")" --to /top/back
grep -q text "$mnt/top/back/removed"
! gabion trash list / | contains large || fail "the original is in the trash"
rm "$home/a/deep/small"
gabion trash list /top/home | contains small || fail "the trash rule is lost"
gabion snapshot create /top/home new
gabion send /top/home@new --since old --plaintext | gabion receive /copy
diff -r "$home" "$mnt/copy"
gabion snapshot rollback /top/home@old
diff <(echo "$before") <(contents "$home") || fail "the rollback differs"
gabion snapshot rollback /top@whole
diff -r "$mnt/top" "$mnt/top/.snapshots/whole"
has_volume /top/home || fail "a rollback ends the volume"
check_metadata
