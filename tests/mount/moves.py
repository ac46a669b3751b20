"""What moves when a cluster changes, and how it is spread then: blocks of small
files, which are so many that chance evens out.

    moves.py note CLUSTER-FOLDER FILE    remember which node has which block
    moves.py check CLUSTER-FOLDER FILE   since then no more than 1.2 times the least
                                         has moved (short form, with few files: twice),
                                         and each node has its share

Standard input is what `gabion node list --json` says. Fails, too, while a block is
at two nodes, for it is still moving."""
import glob
import json
import math
import sys

from forms import sized
from inventory import INDEX_KEY, rows

SMALL = 32768  # bytes of a block
HOMES = 6      # of a list: no node has more than one block of a stripe


def held(cluster):
    """block -> (node, bytes)"""
    blocks = {}
    for path in glob.glob(f"{cluster}/node*/data/blocks/index.db"):
        node = path.split("/")[-4][len("node"):]
        for key, length in rows(path, f"SELECT key, length FROM block WHERE length <= {SMALL}"):
            name = "-".join(map(str, INDEX_KEY.unpack(key)))
            if name in blocks:
                sys.exit(f"block {name} is at nodes {blocks[name][0]} and {node}")
            blocks[name] = (node, length)
    return blocks


def shares(total, weights):
    """The bytes that each node should have."""
    share, full = {}, set()
    while True:
        left = total - len(full) * total / HOMES
        weight = sum(w for node, w in weights.items() if node not in full)
        share = {node: total / HOMES if node in full else left * w / weight for node, w in weights.items()}
        too_much = {node for node in share if share[node] > total / HOMES * 1.000001}
        if not too_much:
            return share
        full |= too_much


def check(before, old_weights, after, weights):
    common = before.keys() & after.keys()
    total = sum(after[name][1] for name in common)
    old, new = shares(total, old_weights), shares(total, weights)
    least = sum(max(0, new[node] - old.get(node, 0)) for node in new)
    moved = sum(after[name][1] for name in common if after[name][0] != before[name][0])
    # As many objects of equal size would scatter as much.
    objects = total ** 2 / sum(after[name][1] ** 2 for name in common) / HOMES
    print(f"{len(common)} blocks: {moved} bytes have moved, {moved / least:.2f} times the least")
    bad = moved > sized(2, 1.2) * least
    for node in sorted(new, key=int):
        has = sum(after[name][1] for name in common if after[name][0] == node)
        part = new[node] * HOMES / total  # of the objects
        chance = math.sqrt(max(0, 1 - part) / (part * objects))
        off = has / new[node] - 1
        print(f"node {node}, weight {weights[node]}: {has} bytes, {100 * off:+.1f} %, by chance {100 * chance:.1f} %")
        bad = bad or abs(off) > 0.05 + sized(5, 3) * chance
    return bad


def main():
    command, cluster, path = sys.argv[1:]
    weights = {str(node["id"]): node["weight"] for node in json.load(sys.stdin)["nodes"] if node["state"] == "up"}
    blocks = held(cluster)
    if command == "note":
        with open(path, "w") as f:
            json.dump([blocks, weights], f)
        return 0
    with open(path) as f:
        return check(*json.load(f), blocks, weights)


sys.exit(main())
