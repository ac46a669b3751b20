#!/bin/bash
# A fresh mount that changes a few names of a large directory neither reads all its
# names nor waits for each change, and sees its own changes before the shard has them.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/efficiency/rpc_count.sh
. "$here/rpc_count.sh"
short_form_cluster 1 1
n=$(sized 25000 300000)

everyday() {
    python3 "$here/everyday.py" "$@"
}

# sent METHOD: in the latest count
sent() {
    awk -v method="$1" '$1 == method { n = $2 } END { print n + 0 }' "$work/rpcs"
}

up_and_mount
mkdir "$mnt/flat" "$work/flat"
for dir in "$mnt/flat" "$work/flat"; do
    everyday fill "$dir" 0 "$n"
done

everyday add_dated "$work/flat" 600
count "adding dated names" 600 everyday add_dated "$mnt/flat" 600
[ "$(sent ReadDir)" -le 6 ] || fail "the whole directory was read"

everyday fill "$work/flat" "$n" 600
count "adding random names" 600 everyday fill "$mnt/flat" "$n" 600
[ "$(sent ReadDir)" -le 6 ] || fail "the whole directory was read for random names"
[ "$(sent Lookup)" -le $((30 + n / 1000)) ] || fail "random names were looked up one by one"

everyday churn "$work/flat" "$n"
count "changing scattered names" 900 everyday churn "$mnt/flat" "$n"

remount
diff <(ls "$work/flat") <(ls "$mnt/flat") >"$work/out" || fail "the names differ: $(head "$work/out")"
check_metadata
