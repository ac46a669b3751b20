#!/bin/bash
# At feature level 3, which has no conversions, the empty directory of a new mirror becomes read-only.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
# shellcheck source=tests/mount/second_cluster.sh
. "$helpers/second_cluster.sh"
# shellcheck source=tests/mount/previous.bash
. "$helpers/previous.bash" 0.3.0
N_NODES=1 N_SHARDS=1

refuses_writes() {
    [[ $(touch "$mnt/home" 2>&1) == *"Read-only file system"* ]]
}

with "$old" up --nodes 1 --shards 1
up_and_mount2 --nodes 1 --shards 1
wait_until 120 shards_have_level 3 || fail "the old feature level does not rise"
cluster mount "$mnt" >/dev/null
admit_mirrors
mkdir "$mnt/home" "$mnt2/home"
"$build/ctl/gabion" policy "$mnt/home" default,zstd
sync "$mnt" "$mnt2"
add_mirror "127.0.0.1:$((port + 17)):/home" /home
wait_until 60 refuses_writes || fail "the mirror is writable"
"$build/ctl/gabion" policy "$mnt/home" | contains zstd || fail "the mirror has lost its policy"
