"""Wait until a new cluster has made the changes that follow its first start.

    new_cluster.py GABION CLUSTER-FOLDER

Then the disks are weighed, every node has the newest map, and the preferred replicas lead.
"""
import json
import re
import subprocess
import sys
import time
from pathlib import Path

GABION, CLUSTER = sys.argv[1], Path(sys.argv[2])
CONF = (CLUSTER / "cluster.conf").read_text()
FIRST_VERSION = 2
PATIENCE_S = 120


def read_status():
    seeds = re.findall(r"^address = (.*)", CONF, re.MULTILINE)
    identity = CLUSTER / "identities/admin.pem"
    options = ["--identity", identity] if identity.exists() else []
    return subprocess.run([GABION, "status", "--json", "--cluster", ",".join(seeds), *options],
                          capture_output=True, text=True)


def find_pending():
    logs = [path.read_text(errors="replace") for path in CLUSTER.glob("node*/log")]
    result = read_status()
    if not result.stdout:
        return f"there is no status: {result.stderr}"
    status = json.loads(result.stdout)
    if status["version"] <= FIRST_VERSION and "\nweight" not in CONF:
        return "the disks are not weighed"
    if not all(f"new cluster map version={status['version']}\n" in log for log in logs):
        return f"a node lacks version {status['version']} of the map"
    for shard in status["shards"]:
        if shard.get("leader") != shard["replicas"][0]["node"]:
            return f"the preferred replica does not lead: {shard}"
    return None


end = time.monotonic() + PATIENCE_S
while pending := find_pending():
    if time.monotonic() > end:
        sys.exit(f"FAIL: in the new cluster, {pending}")
    time.sleep(0.2)
