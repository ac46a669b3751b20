# Sourced after lib.sh by tests that count the RPCs of the mount at $mnt.
#
# shellcheck shell=bash disable=SC2034,SC2154
own=$((port + 10007))
MOUNT_OPTIONS=metrics=127.0.0.1:$own

# The RPCs that programs cause, by method. The others are periodic.
scrape() {
    python3 "$helpers/metrics.py" "$own" |
        sed -n 's/^gabion_rpc_sent_seconds_count{method="\(.*\)"} /\1 /p' |
        grep -E '^(Submit|Lookup|GetAttr|GetXattr|ReadDir|GetLayout|Inspect) ' | sort
}

# count NAME FILES COMMAND...: on a fresh mount, the command needs at most one RPC
# for every three files. Each of them took one or more without write-back.
count() {
    local name=$1 files=$2 n
    shift 2
    remount
    scrape >"$work/before"
    "$@" >"$work/out" || fail "$name"
    sync "$mnt"
    scrape >"$work/after"
    join -a 2 -e 0 -o 0,1.2,2.2 "$work/before" "$work/after" |
        awk '$3 > $2 {print $1, $3 - $2}' >"$work/rpcs"
    n=$(awk '{n += $2} END {print n + 0}' "$work/rpcs")
    echo "$name: $n RPCs for $files files: $(paste -sd, "$work/rpcs")"
    [ "$n" -le $((files / 3)) ] || fail "$name: $n RPCs for $files files"
}

# is_same LOCAL MOUNTED
is_same() {
    remount
    diff -r "$1" "$2" >"$work/out" || fail "$2 differs: $(head "$work/out")"
}
