#!/usr/bin/env python3
"""Watch the dashboard in a browser while a cluster of six nodes fails and recovers.

dashboard.py BUILD-FOLDER CLUSTER-FOLDER MOUNT-POINT

If GABION_SCREENSHOTS names a directory, a picture of each stage is saved there.
"""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

import browser

BUILD, CLUSTER, MOUNT_POINT = sys.argv[1:]
GABION = f"{BUILD}/ctl/gabion"
DEV_CLUSTER = Path(__file__).parents[3] / "scripts/dev-cluster"


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def cluster(*arguments):
    return run(DEV_CLUSTER, "--build", BUILD, "--dir", CLUSTER, *arguments)


def write_file(name, size):
    with open(os.path.join(MOUNT_POINT, name), "wb") as file:
        file.write(os.urandom(size))
        file.flush()
        os.fsync(file.fileno())


@contextlib.contextmanager
def load():
    is_over = threading.Event()

    def write():
        while not is_over.wait(0.2):
            write_file("load", 256 << 10)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def take_screenshot(page, name):
    if folder := os.environ.get("GABION_SCREENSHOTS"):
        page.save_screenshot(f"{folder}/{name}.png")


def check_healthy(page):
    page.wait_for("#verdict", "Healthy All data and metadata have full redundancy")
    page.wait_for("#figures", "6 of 6 .* 2 nodes .* free .* 1 mount and 1 S3 gateway")
    page.wait_for(".disk.good, .disk.warning",
                  r"^(Node \d (\w+ )?up \d+% of [\d.]+ .iB \S+/data ?){6}$")
    with load():
        page.wait_for("#throughput .legend", r"written [\d.]+ [KM]iB/s")
        page.wait_for("#latency .legend", r"write [\d.]+ m?s .* sync [\d.]+ m?s commit [\d.]+ m?s")
        page.wait_for("#mounts", r"Mount .* active \d+ [\d.]+ [KM]iB/s")
    page.wait_for("#throughput .dygraph-axis-label-y", "iB/s")
    page.wait_for("#capacity .dygraph-axis-label-y", "iB")
    assert page.evaluate("""[...document.querySelectorAll('#throughput canvas')].some((canvas) =>
        canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data.some(
            (byte, i, data) => i % 4 === 2 && data[i + 1] > 200 && byte > data[i - 2] + 100))
        """), "the chart has no blue line"


def check_usage(page):
    os.mkdir(os.path.join(MOUNT_POINT, "large"))
    write_file("large/file", 64 << 10)
    page.wait_for("#largest", r"/large 64(\.0)? KiB 1")
    page.wait_for("#kept", "snapshots keep 0 B")
    os.makedirs(os.path.join(MOUNT_POINT, "buckets/photos"))
    write_file("buckets/photos/file", 32 << 10)
    page.wait_for("#buckets", r"photos 32(\.0)? KiB 1")
    page.wait_for("#users", r"Access \S+ / read and write")


def check_durability(page):
    page.wait_for("#durability", r"ec:4\+2 1\.7 \([\d.]+ if no nodes shared .* 2% fail")
    page.wait_for("#classes", r"free 6 of 6 up; can still lose 2 nodes(?!, or)")


def check_class(page):
    for name in "hdd", "ssd":
        run(GABION, "node", "class", "1-6", name)
        page.wait_for(".disk .title", rf"^(Node \d {name} up ?){{6}}$")


def check_nothing_cut_off(page):
    """On a monitor and on a phone, no path or table is wider than its place."""
    directory = "a-directory-with-a-name-that-is-longer-than-the-screen-of-a-phone-is-wide"
    os.mkdir(os.path.join(MOUNT_POINT, directory))
    write_file(f"{directory}/file", 64 << 10)
    page.wait_for("#largest", directory)
    for width in 1280, 360:
        page.devtools("Emulation.setDeviceMetricsOverride", width=width, height=800,
                      deviceScaleFactor=1, mobile=False)
        too_wide = page.evaluate("""[...document.querySelectorAll('.path, .scrolls, #hosts')]
            .filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.id || e.className)""")
        assert not too_wide, f"cut off at {width} pixels: {too_wide}"
    take_screenshot(page, "phone")
    page.devtools("Emulation.clearDeviceMetricsOverride")


def check_many_nodes(page):
    """The page gets 4,000 copies of a node, of which those of one host and one more are down."""
    page.evaluate("""void (window.realJson = Response.prototype.json,
        Response.prototype.json = async function () {
            const state = await realJson.call(this);
            const nodes = Array.from({ length: 4000 }, (_, i) => ({
                ...state.nodes[0], id: i + 1, host: `host${i % 200}`, zone: `rack${i % 4}`,
                problem: false,
                ...(i % 200 === 7 || i === 3000) && { up: false, state: "down", problem: true } }));
            return { ...state, nodes, many_nodes: true };
        })""")
    page.wait_for("#hosts", "rack3 980 of 1000 .* host7 0 of 20 .* 198 others 3960 of 3960 "
                            ".* Node 3001 ssd down .* 12 more disks")
    assert page.evaluate("document.querySelectorAll('.disk').length") == 9
    page.evaluate("void (Response.prototype.json = realJson)")


def check_user_text(page):
    """The name of the mount point is markup."""
    assert MOUNT_POINT in page.text("#mounts"), page.text("#mounts")
    assert page.evaluate("document.querySelectorAll('main img').length") == 0


def check_degraded(page):
    run(GABION, "repair")  # a write may have skipped a slow node
    cluster("stop", "6")
    page.wait_for("#verdict", "Degraded 1 node down")
    page.wait_for("#advice", "Node 6 on 127.0.0.1 is down .* systemctl start gabion-storaged@6")
    page.wait_for(".disk.critical", "^Node 6 ssd down .*/node6/data")
    page.wait_for("#events", "Node 6 went down")
    assert page.evaluate("document.title").startswith("Degraded")
    write_file("degraded", 1 << 20)
    page.wait_for("#work", r"Repair waiting for nodes that are down \d+ objects? queued")
    page.wait_for("#verdict", "Degraded 1 node down")


def check_rebuilding(page):
    """The node gets an empty disk. At this limit, its rebuild would take most of a minute."""
    run(GABION, "config", "set", "repair_limit", "1M")
    data = f"{CLUSTER}/node6/data"
    shutil.rmtree(data)
    os.mkdir(data)
    cluster("start", "6")
    page.wait_for("#work", r"Repair about \d+ \w+ left \d+% done, \d+ objects? queued")
    page.wait_for("#advice", "reduced redundancy The cluster is rebuilding .* repair_limit 0")
    page.wait_for("#events", "Node 6 started with an empty disk")


def check_rebuilt(page):
    run(GABION, "config", "set", "repair_limit", "0")
    page.wait_for("#verdict", "Healthy")
    page.wait_for("#work", "Repair idle .* Scrub .* verified")
    page.wait_for("#events", "All blocks are on their assigned nodes .*Node 6 came up")


def check_no_quorum(page):
    for node in "1234":
        cluster("kill", node)
    page.wait_for("#verdict", "At risk")
    page.wait_for("#advice", r"systemctl start gabion-storaged@\{1,2,3,4\}"
                             ".* No quorum in 2 of 2 metadata shards")
    page.wait_for("#figures", "2 of 6 .* no node .* free")
    page.wait_for("#mounts", "last known list.* S3 gateway")


def check_unreachable(page):
    for node in "56":
        cluster("kill", node)
    page.wait_for("#verdict", "Unreachable")
    page.wait_for("#advice", "No node replies")
    page.wait_for(".disk.critical", "Node 1 ssd down .* Node 6 ssd down")


def check_own_resources(page):
    url = page.evaluate("location.origin") + "/"
    loaded = page.evaluate("performance.getEntriesByType('resource').map((e) => e.name)")
    assert f"{url}dygraph.min.js" in loaded and all(name.startswith(url) for name in loaded), loaded
    errors = page.errors()
    assert not errors, errors


def check_server_gone(page):
    page.wait_for("#stale", "^$")
    os.kill(int(Path(CLUSTER, "dashboard/pid").read_text()), signal.SIGTERM)
    page.wait_for("#stale", "no connection .* not current")


def main():
    url = cluster("dashboard").strip()
    for i in range(160):
        write_file(f"file{i}", 1 << 20)
    with browser.start() as page:
        page.open(url)
        for check in (check_healthy, check_user_text, check_usage, check_durability,
                      check_class, check_nothing_cut_off, check_many_nodes, check_degraded,
                      check_rebuilding, check_rebuilt, check_no_quorum, check_unreachable,
                      check_own_resources, check_server_gone):
            print(check.__name__, flush=True)
            check(page)
            take_screenshot(page, check.__name__.removeprefix("check_"))


main()
