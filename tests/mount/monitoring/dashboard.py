#!/usr/bin/env python3
"""Watch the dashboard in a browser while a cluster of six nodes fails and recovers.

dashboard.py BUILD-FOLDER CLUSTER-FOLDER MOUNT-POINT

If GABION_SCREENSHOTS names a directory, a picture of each stage is saved there.
"""
import contextlib
import errno
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import browser

BUILD, CLUSTER, MOUNT_POINT = sys.argv[1:]
GABION = f"{BUILD}/ctl/gabion"
DEV_CLUSTER = Path(__file__).parents[3] / "scripts/dev-cluster"

# The elements whose figures need a quorum.
OF_SHARDS = ("#clients", "#durability", "#mounts", "#accounts", "#quotas", "#snapshots",
             "#largest", "#buckets", "#users", "#backups")


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def cluster(*arguments):
    return run(DEV_CLUSTER, "--build", BUILD, "--dir", CLUSTER, *arguments)


def status_text():
    return subprocess.run([GABION, "status"], stdout=subprocess.PIPE, text=True).stdout


def wait_until(condition):
    deadline = time.monotonic() + browser.TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"line {condition.__code__.co_firstlineno}"
        time.sleep(1)
    return result


def stop_dashboard():
    pid = int(Path(CLUSTER, "dashboard/pid").read_text())
    os.kill(pid, signal.SIGTERM)
    wait_until(lambda: str(pid) not in cluster("pids").split())


def restart_dashboard(page):
    page.open("about:blank")
    stop_dashboard()
    page.open(cluster("dashboard").strip())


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


def check_not_watched(url):
    """The costly scan waits for a page that is visible."""
    request = urllib.request.Request(url.replace("/?", "/api/state?"),
                                     headers={"Gabion-Hidden": "1"})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def read():
        with opener.open(request, timeout=browser.TIMEOUT_S) as reply:
            return json.load(reply)

    first = read()
    state = wait_until(lambda: (now := read())["time"] != first["time"] and now)
    assert state["accounts"] is None and state["space"]["total"] > 0, state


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
    for name in "#quotas", "#snapshots", "#backups":
        page.wait_for(name, r"^None\.$")
    os.makedirs(os.path.join(MOUNT_POINT, "buckets/photos"))
    write_file("buckets/photos/file", 32 << 10)
    page.wait_for("#buckets", r"photos 32(\.0)? KiB 1")
    page.wait_for("#users", r"Access \S+ / read and write")


def check_quotas(page):
    """Eight quotas, at 87.5 % and less. Then the second is filled."""
    for i in range(1, 9):
        os.mkdir(os.path.join(MOUNT_POINT, f"q{i}"))
        write_file(f"q{i}/file", (i % 8) << 17)
    with ThreadPoolExecutor(8) as pool:  # each command waits for the mounts
        list(pool.map(lambda i: run(GABION, "quota", "set", f"/q{i}", "--bytes", "1M"),
                      range(1, 9)))
    page.wait_for("#quotas .title", "^" + " ".join(f"Directory /q{i} {i % 8 * 100 // 8}%"
                                                   for i in (*range(7, 0, -1), 8)))
    assert not page.text("#quotas .warning")
    listed = run(GABION, "quota", "list")
    for share, name in re.findall(r"(\d+%)  directory (\S+)", listed):
        assert f"{name} {share}" in page.text("#quotas"), listed
    assert "87%  directory /q7" in listed, listed
    try:
        for i in range(20):
            write_file(f"q2/more{i}", 64 << 10)
        raise AssertionError("the quota is not enforced")
    except OSError as error:
        assert error.errno == errno.EDQUOT, error
    page.wait_for("#quotas .task.warning:first-child", "^Directory /q2 100%")
    assert page.evaluate("document.querySelectorAll('#quotas .bar .warning').length") == 1
    page.wait_for("#advice li.warning:first-child", "/q2")
    assert "nothing to do" not in page.text("#verdict")


def check_snapshots(page):
    """Copies share two of the three files that only the snapshot has in its directory."""
    for name in "kept", "copies":
        os.mkdir(os.path.join(MOUNT_POINT, name))
    for name in "abc":
        write_file(f"kept/{name}", 4 << 20)
    run(GABION, "snapshot", "create", "/kept", "first")
    run(GABION, "snapshot", "create", "/large", "second")
    page.wait_for("#snapshots", "/large second .* /kept first")
    run("cp", "-a", *(f"{MOUNT_POINT}/{name}" for name in ("kept/a", "kept/b", "copies")))
    for name in "abc":
        os.remove(f"{MOUNT_POINT}/kept/{name}")
    shown = wait_until(lambda: "6.00 MiB  only in snapshots" in (df := run(GABION, "df")) and df)
    restart_dashboard(page)  # on a slow machine, the next scan would be minutes away
    page.wait_for("#kept", r"frees 4\.00 MiB for files, or 6\.00 MiB on the disks")
    lines = re.findall(r"([\d.]+ \w+)  (live data|its parity|only in snapshots)", shown)
    assert len(lines) == 3, shown
    page.wait_for("#accounts", ".*".join(f"{name} {size}" for size, name in lines)
                  + " by gabion snapshot delete .* in all")
    page.wait_for(".mark", "^$")


def check_keyboard(page):
    """The focus outlasts an update of the page, and a list that is cut off scrolls."""
    n_cards = page.evaluate("document.querySelectorAll('.card').length")
    focused = """[...document.querySelectorAll('.card')]
        .findIndex((e) => e.matches(':focus-visible'))"""
    for i in range(n_cards):
        page.press(browser.TAB)
        assert page.evaluate(focused) == i
        name = page.evaluate("document.activeElement.ariaLabel")
        assert name
        if name == "Load":
            with load():
                page.wait_for("#load", "iB/s")
        elif name == "Quotas":
            page.press(browser.END)
            wait_until(lambda: page.evaluate("document.activeElement.scrollTop") > 0)
        assert page.evaluate(focused) == i
    page.evaluate("document.querySelectorAll('.card').forEach((e) => (e.blur(), e.scrollTo(0, 0)))")


def check_durability(page):
    page.wait_for("#durability", r"ec:4\+2 1\.7 \([\d.]+ if no nodes shared .* 2% fail")
    page.wait_for("#classes", r"free 6 of 6 up; can still lose 2 nodes(?!, or)")


def check_class(page):
    for name in "hdd", "ssd":
        run(GABION, "node", "class", "1-6", name)
        page.wait_for(".disk .title", rf"^(Node \d {name} up ?){{6}}$")


def check_nothing_cut_off(page):
    """On a monitor and on a phone, nothing is wider than its place, and no short word is broken."""
    directory, user = "d" * 253, "w" * 30
    for path in directory, f"buckets/{directory}":
        os.mkdir(os.path.join(MOUNT_POINT, path))
        write_file(f"{path}/file", 2 << 20)
    run(GABION, "quota", "set", f"/{directory}", "--bytes", "2M")
    run(GABION, "snapshot", "create", f"/{directory}", "s" * 60)
    cluster("s3", user)
    for name in "#largest", "#buckets", "#quotas", "#snapshots":
        page.wait_for(name, directory)
    page.wait_for("#users", user)
    for width in 1280, 1024, 360:
        page.devtools("Emulation.setDeviceMetricsOverride", width=width, height=800,
                      deviceScaleFactor=1, mobile=False)
        too_wide = """[...document.querySelectorAll('html, .path, .card, #hosts')]
            .filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel || e.className)"""
        wait_until(lambda: not page.evaluate(too_wide) or print(width, page.evaluate(too_wide)))
        broken = page.evaluate("""[...document.querySelectorAll('td, .title span')].filter((e) => {
            const range = document.createRange();
            range.selectNodeContents(e);
            return /^\\S{1,10}$/.test(e.textContent) && range.getClientRects().length > 1;
        }).map((e) => e.textContent)""")
        assert not broken, f"broken at {width} pixels: {broken}"
        take_screenshot(page, f"width_{width}")
    page.devtools("Emulation.clearDeviceMetricsOverride")
    for name in "q2", directory:
        run(GABION, "quota", "remove", f"/{name}")
    page.wait_for("#verdict", "Healthy .* nothing to do")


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


def check_narrow(page):
    for node in "56":
        cluster("kill", node)
    write_file("narrow", 8 << 20)
    page.wait_for("#advice", "narrower code.* Writes go on")
    wait_until(lambda: "narrow: 8.00 MiB" in status_text())
    page.wait_for("#work", r"Conversion 8\.00 MiB to convert .* once enough nodes are up")
    page.wait_for("#advice", r"8\.00 MiB .*conver")
    page.wait_for("#space", "estimate")
    assert "All disks" not in page.text("#work"), page.text("#work")


def check_dead(page):
    def severities():
        return page.evaluate("""[...document.querySelectorAll('#advice li')]
            .filter((e) => e.innerText.includes('systemctl start')).map((e) => e.className)""")

    when_down = severities()
    for node in "56":
        run(GABION, "node", "dead", node)
    page.wait_for(".disk.critical", "Node 5 ssd dead .* Node 6 ssd dead")
    assert set(severities()) == set(when_down) != set(), page.text("#advice")
    page.wait_for("#nodes .warning", "4 of 6")
    assert "On the disks (estimated)" in run(GABION, "df")


def check_converting(page):
    """The conversion may end between two polls, so every text of the page is recorded."""
    page.evaluate("""void (window.texts = new Set(), new MutationObserver(() => texts.add(
        ['health', 'work'].map((id) => document.getElementById(id).textContent).join('|'))
        ).observe(document.body, { childList: true, subtree: true }))""")
    for node in "56":
        cluster("start", node)
    page.wait_for("#work", "Conversion idle")
    page.wait_for("#verdict", "Healthy")
    pairs = [text.rsplit("|", 1) for text in page.evaluate("[...texts]")]
    waiting = [health for health, work in pairs if "to convert" in work]
    assert waiting and all("conver" in text and "nothing to do" not in text
                           for text in waiting), waiting
    for name in OF_SHARDS:
        page.wait_for(name, "^(?!Old|Unknown)")


def check_no_quorum(page):
    for node in "1234":
        cluster("kill", node)
    page.wait_for("#verdict", "At risk")
    page.wait_for("#advice", r"systemctl start gabion-storaged@\{1,2,3,4\}"
                             ".* No quorum in 2 of 2 metadata shards")
    page.wait_for("#figures", "2 of 6 .* no node .* free")
    for name in OF_SHARDS:
        page.wait_for(name, r"^Old, from [^.]+: metadata shard 0 has no leader\. \S")
    page.wait_for("#mounts", "S3 gateway")
    page.wait_for("#space", "^An estimate")
    page.wait_for("#work", "Conversion unknown")
    assert "All disks" not in page.text("#work"), page.text("#work")


def check_unreachable(page):
    for node in "56":
        cluster("kill", node)
    page.wait_for("#verdict", "Unreachable")
    page.wait_for("#advice", "No node replies")
    page.wait_for(".disk.critical", "Node 1 ssd down .* Node 6 ssd down")
    for name in *OF_SHARDS, "#space", "#classes":
        page.wait_for(name, r"^Old, from [^.]+: no node replies\. \S")
    for name in "#tolerance", "#load", "#work":
        page.wait_for(name, r"^Unknown: no node replies\.$")
    page.wait_for("#trend", "^old")


def check_own_resources(page):
    url = page.evaluate("location.origin") + "/"
    loaded = page.evaluate("performance.getEntriesByType('resource').map((e) => e.name)")
    assert f"{url}dygraph.min.js" in loaded and all(name.startswith(url) for name in loaded), loaded
    errors = page.errors()
    assert not errors, errors


def check_late_start(page):
    """The dashboard has never seen the nodes that are down. All six share a filesystem."""
    total = re.search(r"of ([\d.]+ .iB) used", page.text("#space"))[1]
    cluster("start", "1")
    restart_dashboard(page)
    page.wait_for("#space", "^Unknown: most nodes do not reply")
    for name in OF_SHARDS:
        page.wait_for(name, r"^Unknown: metadata shard 0 has no leader\.$")
    for node in "23":
        cluster("start", node)
    page.wait_for("#nodes", "3 of 6")
    page.wait_for("#space", f"^An estimate.* of {total} used")


def check_server_gone(page):
    page.wait_for("#stale", "^$")
    stop_dashboard()
    page.wait_for("#stale", "no connection .* not current")


def main():
    url = cluster("dashboard").strip()
    for i in range(160):
        write_file(f"file{i}", 1 << 20)
    check_not_watched(url)
    with browser.start() as page:
        page.open(url)
        for check in (check_healthy, check_user_text, check_usage, check_quotas, check_snapshots,
                      check_keyboard, check_durability, check_class, check_nothing_cut_off,
                      check_many_nodes, check_degraded, check_rebuilding, check_rebuilt,
                      check_narrow, check_dead, check_converting, check_no_quorum,
                      check_unreachable, check_own_resources, check_late_start, check_server_gone):
            print(check.__name__, flush=True)
            check(page)
            take_screenshot(page, check.__name__.removeprefix("check_"))


main()
