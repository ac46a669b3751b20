#!/bin/bash
# The cost of taking, reading and comparing snapshots, of `gabion du`, and the space that
# remains after all snapshots are deleted. Six nodes, 16 shards.
#
#   tests/bench/snapshots.sh BUILD-FOLDER [FILES [SNAPSHOTS [SPACE-SECONDS]]]
#
# The tree has FILES files of 64 bytes, 100 per directory, and one of 1 MiB per 1,000 of those.
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
n_files=${2:-300000}
n_snapshots=${3:-100}
space_s=${4:-300}
n_changes=$((n_files < 10000 ? n_files / 10 : 1000))
n_large=$((n_files / 1000))
tree=$mnt/tree

# write_files FIRST END STEP: create or overwrite the small files with these numbers
write_files() {
    python3 - "$tree" "$@" <<'PY'
import os, sys
for i in range(*map(int, sys.argv[2:])):
    directory = f"{sys.argv[1]}/a{i // 10000}/b{i // 100 % 100}"
    if i % 100 == 0:
        os.makedirs(directory, exist_ok=True)
    fd = os.open(f"{directory}/f{i}", os.O_WRONLY | os.O_CREAT)
    os.write(fd, os.urandom(64))
    os.close(fd)
PY
}

write_large() {
    head -c "${n_large}M" /dev/urandom | split -b 1M -a 4 - "$tree/large"
}

# ms COMMAND...: its duration. Its output goes to $work/said.
ms() {
    local start=${EPOCHREALTIME//[.,]/}
    "$@" >"$work/said"
    echo $(((${EPOCHREALTIME//[.,]/} - start + 500) / 1000))
}

median_ms() {
    for _ in 1 2 3 4 5; do ms "$@"; done | sort -n | sed -n 3p
}

# ratio WHAT A B UNIT
ratio() {
    awk -v what="$1" -v a="$2" -v b="$3" -v unit="$4" 'BEGIN { printf "%s: %d %s against %d, %.3f x\n", what, a, unit, b, a / b }'
}

take() {
    gabion snapshot create /tree "s$EPOCHREALTIME" --json | tee -a "$work/taken"
}

delete_all() {
    local path
    for path in "$tree"/.snapshots/*; do
        gabion snapshot delete "/tree@${path##*/}" >/dev/null
    done
}

# The first 30,000 files.
read_tree() {
    (cd "$1" && tar cf - a[012] | wc -c)
}

du_is_current() {
    gabion du /tree --json | grep -Eq "\"bytes\": ?$((n_files * 64 + (n_large << 20)))\b"
}

# The segments, and the shards' databases as after a checkpoint. The size of the logs is bounded.
used_kib() {
    local db
    {
        find "$work"/cluster/node*/data/blocks/segments -ignore_readdir_race -type f -printf '%k\n'
        for db in "$work"/cluster/node*/data/meta/shard-*.db; do
            sqlite3 -readonly -cmd '.timeout 9000' "$db" 'SELECT page_count * page_size / 1024 FROM pragma_page_count, pragma_page_size'
        done
    } | awk '{ n += $1 } END { print n }'
}

is_freed() {
    [ $(($(used_kib) * 100)) -le $((before_kib * 101)) ]
}

up_and_mount
wait_healthy "at the start"
write_files 0 1000 1
remount
small_ms=$(median_ms take)
delete_all
write_files 1000 "$n_files" 1
write_large
behind_ms=$(ms wait_until 60 du_is_current)
du_is_current || fail "du does not catch up: $(gabion du /tree --json)"
echo "du of $n_files files: $(median_ms gabion du /tree) ms, at most $behind_ms ms behind"

remount
find_ms=$(ms find "$tree" -newer "$tree")
remount
before_kib=$(used_kib)
gabion snapshot create /tree oldest >/dev/null
rm "$work/taken"
ratio "taking a snapshot of $n_files files, and of 1000" "$(median_ms take)" "$small_ms" ms
echo "pauses in ms: $(grep -o '"pause_ms": *[0-9]*' "$work/taken" | tr -dc '0-9\n' | paste -sd' ')"

write_files 0 "$n_files" $((n_files / n_changes))
gabion snapshot create /tree changed >/dev/null
diff_ms=$(median_ms gabion snapshot diff /tree@oldest /tree@changed)
ratio "diff of $(wc -l <"$work/said") changes, and find -newer" "$diff_ms" "$find_ms" ms

write_large
for i in $(seq 8 "$n_snapshots"); do
    write_files "$i" $((n_files < 30000 ? n_files : 30000)) 997
    take >/dev/null
done
remount
live_ms=$(ms read_tree "$tree")
remount
ratio "tar in the oldest of $n_snapshots snapshots, and live" "$(ms read_tree "$tree/.snapshots/oldest")" "$live_ms" ms

ratio "space with the snapshots, and before them" "$(used_kib)" "$before_kib" KiB
delete_all
start=$SECONDS
wait_until "$space_s" is_freed || true
ratio "space $((SECONDS - start)) s after the last deletion, and before the snapshots" "$(used_kib)" "$before_kib" KiB
