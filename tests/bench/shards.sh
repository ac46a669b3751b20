#!/bin/bash
# How a deep tree spreads over shards and slots, and what doubling the shards moves
# and how long that takes.
#
#   tests/bench/shards.sh BUILD-FOLDER [FILES]
#
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"

report() {
    gabion shards --json | python3 -c 'import json, sys
state = json.load(sys.stdin)
sizes = [sum(s["inodes"] for s in state["slots"] if s["shard"] == i) for i in range(state["shards"])]
print(f"{sys.argv[1]}: {sum(sizes)} inodes in {sum(n > 100 for n in sizes)} of {len(sizes)} shards,",
      f"the largest has {max(sizes)}, the largest slot", max(s["inodes"] for s in state["slots"]))' "$1"
}

cluster up >/dev/null
wait_until 60 gabion shards >/dev/null 2>&1
cluster mount "$mnt" >/dev/null
python3 - "$mnt/home/ann/project/src" "${2:-1000000}" <<'PYTHON'
import os, sys

for i in range(int(sys.argv[2])):
    directory = f"{sys.argv[1]}/{i // 1000}/{i // 25 % 40}"
    if i % 25 == 0:
        os.makedirs(directory)
    os.close(os.open(f"{directory}/{i}", os.O_CREAT | os.O_WRONLY))
PYTHON
sync "$mnt"
report "as written"
SECONDS=0
gabion shards grow $((2 * N_SHARDS)) | sed -n 1p
report "after $SECONDS s"
