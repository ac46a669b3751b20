# Sourced after lib.sh: checks of the data that an earlier release has written.
#
# shellcheck shell=bash disable=SC2154

is_over_quota() {
    [[ $(dd if=/dev/urandom of="$(mktemp -up "$1")" bs=1M count=1 conv=fsync 2>&1) == *"quota exceeded"* ]]
}

# check_usage PATH: what the old release has written counts for du of that path, and for a quota on /kept
check_usage() {
    await_du "$mnt$1" "$1"
    gabion quota set "$mnt/kept" --bytes 1M >/dev/null
    wait_until 60 is_over_quota "$mnt/kept" || fail "the quota does not apply: $(gabion quota list)"
    gabion quota remove "$mnt/kept" >/dev/null
}

# begin_next_segment NODE: which is stopped. Only a segment that has a successor is compacted.
begin_next_segment() {
    local dir=$work/cluster/node$1/data/blocks/segments last
    last=$(basename -a "$dir"/*.seg | tail -n 1)
    touch "$dir/$(printf %016x $((16#${last:0:16} + 1)))${last:16}"
}

old_segments_are_gone() {
    local segment
    for segment in "${old_segments[@]}"; do
        [ ! -e "$segment" ] || return 1
    done
}
