#!/bin/bash
# The pause of an upgrade with many inodes in the kernel's cache: as the mount reports it, and the
# longest call of a program meanwhile. Then the same with the first node stopped. Three nodes.
#
#   tests/bench/handover.sh BUILD-FOLDER [INODES]
on_disk=1
# shellcheck source=tests/bench/lib.sh
. "$(dirname "$0")/lib.sh" "$1"
N_NODES=3 N_SHARDS=4

rounds() {
    python3 - "$build/fusefs/gabion-fusefs" "$mnt" <<'END'
import os
import statistics
import subprocess
import sys
import time

program, mount = sys.argv[1:]
pauses = []
for _ in range(5):
    subprocess.run(["du", "-s", mount], check=True, stdout=subprocess.DEVNULL)
    upgrade = subprocess.Popen([program, "--upgrade", mount])
    longest = 0
    while upgrade.poll() is None:
        began = time.monotonic()
        os.close(os.open(f"{mount}/1/1", os.O_RDONLY))
        longest = max(longest, time.monotonic() - began)
        time.sleep(0.001)
    assert upgrade.returncode == 0
    pauses.append(longest * 1000)
print(f"longest call, ms: {statistics.median(pauses):.0f} ({min(pauses):.0f} to {max(pauses):.0f})")
END
}

up_and_mount
for i in $(seq $((${2:-100000} / 1000))); do
    mkdir "$mnt/$i"
    touch "$mnt/$i"/{1..999}
done
echo "with all nodes"
rounds
echo "with the first node stopped"
signal_nodes STOP 1
touch "$mnt"/*/1
sync "$mnt"
rounds
