"""The driver is killed after each step of a call, and runs twice.

Then its mount dies, and its cluster becomes full and unreachable.
"""
import concurrent.futures
import errno
import glob
import os
import shutil
import signal
import subprocess

import crashes
from client import (BUILD, MIB, ROOT, WORK, Driver, check_nothing_is_left, claims, data, fails,
                    gabion, in_parallel, mount, mounted, read, refused, retry, run_checks, target,
                    wait_until, write)

# In place of `gabion`. The file `kill` or `wait` beside it has the first words of a command.
WRAPPER = f"""#!/bin/sh
here=${{0%/*}}
is_chosen() {{
    [ -e "$here/$1" ] && read -r words <"$here/$1" && case $2 in "$words"*) ;; *) false ;; esac
}}
while is_chosen wait "$*"; do : >"$here/waiting"; sleep 0.1; done
"{BUILD}/ctl/gabion" "$@"
status=$?
if is_chosen kill "$*"; then rm "$here/kill"; kill -9 $PPID; fi
exit $status
"""


class Trapped(Driver):
    """A controller with its own directory, whose commands can be made to wait, or to kill it."""

    def __init__(self, name, root=ROOT):
        self.programs, self.directory = f"{WORK}/{name}", f"{ROOT}/{name}"
        os.mkdir(self.programs)
        os.mkdir(self.directory)
        subprocess.run(["install", "/dev/stdin", f"{self.programs}/gabion"], input=WRAPPER,
                       text=True, check=True)
        super().__init__(name, "--controller", directory=f"{root}/{name}", programs=self.programs)

    def trap(self, action, words):
        write(f"{self.programs}/{action}", f"{words}\n".encode())

    def restart_after_kill(self):
        assert self.process.wait(120) == -signal.SIGKILL
        self.start()

    def interrupt(self, words, function, *arguments):
        self.trap("kill", words)
        refused("UNAVAILABLE", function, *arguments)
        self.restart_after_kill()

    def await_claims(self, *names):
        wait_until(
            lambda: sorted(os.listdir(f"{self.directory}/claims")) ==
            [".locks", ".pending", *names] and not os.listdir(f"{self.directory}/claims/.pending"),
            f"{self.directory} has more than {names}")


def killed_clone(words):
    with Trapped(words.replace(" ", "-")) as driver:
        os.mkdir(f"{driver.directory}/source")
        write(f"{driver.directory}/source/file", b"content")
        request = ("clone", MIB, {
            "policy": "copies:2",
            "trash": "0"
        }, {
            "volume": {
                "id": "/source"
            }
        })
        driver.interrupt(words, driver.create, *request)
        retry(driver.create, *request)
        assert os.listdir(f"{driver.directory}/claims/clone/data") == ["file"]
        assert [
            quota["bytes_limit"] for quota in gabion("quota", "list", driver.directory)["quotas"]
        ] == [MIB]
        driver.delete("clone")
        driver.await_claims()


def killed_and_never_repeated():
    with Trapped("abandoned") as driver:
        os.mkdir(f"{driver.directory}/source")
        driver.interrupt("snapshot create", driver.create, "clone", MIB, {},
                         {"volume": {
                             "id": "/source"
                         }})
        driver.await_claims()


def killed_in_other_calls():
    with Trapped("others") as driver:
        driver.create("claim")
        driver.interrupt("quota set", driver.expand, "claim", 2 * MIB)
        assert retry(driver.expand, "claim", 2 * MIB).capacity_bytes == 2 * MIB
        driver.interrupt("snapshot create", driver.snapshot, "claim", "once")
        assert retry(driver.snapshot, "claim", "once").snapshot_id == "claim@once"
        driver.interrupt("snapshot delete", lambda: driver.call("DeleteSnapshot", id="claim@once"))
        retry(driver.call, "DeleteSnapshot", id="claim@once")
        driver.trap("kill", "quota remove")
        driver.delete("claim")
        driver.restart_after_kill()
        driver.await_claims()


def two_controllers():
    """A call excludes those of another machine. Deletion does not wait for the removal."""
    other_root = f"{WORK}/other-machine"
    with Trapped("twice") as driver, mounted(path=other_root), \
            concurrent.futures.ThreadPoolExecutor() as pool, \
            Driver("twin", "--controller", directory=f"{other_root}/twice") as twin:
        driver.trap("wait", "quota set")
        creation = pool.submit(driver.create, "claim")
        try:
            wait_until(lambda: os.path.exists(f"{driver.programs}/waiting"),
                       "the creation has not begun")
            in_parallel(lambda one: refused("ABORTED", one.create, "claim"), [driver, twin], 2)
        finally:
            driver.trap("wait", "quota remove")
        assert creation.result() == twin.create("claim")
        try:
            twin.kill()
            for _ in range(2):
                driver.delete("claim")
            assert os.listdir(f"{driver.directory}/claims/.pending") == ["claim"]
        finally:
            os.unlink(f"{driver.programs}/wait")
        twin.start()
        driver.await_claims()


def unmounted_during_removal():
    """Without the mount, a command would take its operand for a path in the cluster."""
    root = f"{WORK}/leaving"
    driver = Trapped("detached", root)
    with driver:
        with mounted(path=root):
            driver.create("claim")
            driver.trap("wait", "quota remove")
            driver.delete("claim")
            wait_until(lambda: os.path.exists(f"{driver.programs}/waiting"), "no removal has begun")
        os.unlink(f"{driver.programs}/wait")
        wait_until(
            lambda: b"was unmounted" in read(f"{WORK}/driver.log") or
            not os.listdir(f"{driver.directory}/claims/.pending"), "the removal has not ended")
    with mounted(path=root), driver:
        driver.await_claims()
    assert "/detached/" not in str(gabion("quota", "list")), "the quota is left"


def inherited_hot_tier():
    with Trapped("inherited") as driver:
        os.setxattr(driver.directory, "gabion.policy", b"copies:3,zstd")
        driver.create("claim", parameters={"coldPolicy": "ec:2+1"})
        policy = os.getxattr(f"{driver.directory}/claims/claim/data", "gabion.policy")
        driver.delete("claim")
        driver.await_claims()
        assert policy == b"copies:3,zstd then ec:2+1 after 30d", policy


def encrypted_later():
    with Trapped("encrypted") as driver:
        driver.create("before")
        os.setxattr(f"{driver.directory}/claims", "gabion.policy", b"default,encrypted")
        driver.create("after")
        policy = os.getxattr(f"{driver.directory}/claims/after/data", "gabion.policy")
        for name in "before", "after":
            driver.delete(name)
        driver.await_claims()
        assert b"encrypted" in policy, policy


def directory_without_record():
    with Trapped("stray") as driver:
        os.makedirs(f"{driver.directory}/claims/stray/data")
        refused("ALREADY_EXISTS", driver.create, "stray", saying="no record")
        driver.delete("stray")
        driver.create("other")
        driver.delete("other")
        driver.await_claims("stray")


def immutable_file():
    with Trapped("immutable") as driver:
        in_parallel(driver.create, ["stuck", "free"], 2)
        path = f"{driver.directory}/claims/stuck/data/file"
        write(path, b"")
        subprocess.run(["chattr", "+i", path], check=True)
        driver.delete("stuck")
        wait_until(lambda: b"cannot remove a claim yet" in read(f"{WORK}/driver.log"), "no warning")
        refused("FAILED_PRECONDITION", retry, driver.create, "stuck", saying="immutable")
        subprocess.run(["chattr", "-i", path], check=True)
        driver.delete("free")
        driver.await_claims()


def no_mount(driver):
    os.makedirs(f"{ROOT}/films")
    assert not driver.call("Probe").ready.value and driver.call("Probe").HasField("ready")
    refused("FAILED_PRECONDITION", driver.create, "local", saying="Gabion mount")
    refused("FAILED_PRECONDITION", driver.delete, "local", saying="Gabion mount")
    refused("FAILED_PRECONDITION", driver.publish, "/films", f"{WORK}/local", saying="Gabion mount")
    os.rmdir(f"{ROOT}/films")
    assert os.listdir(ROOT) == [] and not os.path.exists(f"{WORK}/local")


def client_pid():
    return int(read(f"{ROOT}.pid"))


def lost_mount(driver):
    driver.create("claim")
    pods = [driver.publish("claim", target(name)) for name in ("stopped", "dead", "replaced")]
    write(f"{pods[0]}/file", b"synced")
    subprocess.run(["sync", f"{pods[0]}/file"], check=True)
    os.kill(client_pid(), signal.SIGSTOP)
    try:
        driver.unpublish("claim", pods[0])
    finally:
        crashes.crash_machine(client_pid())
    wait_until(lambda: subprocess.run(["stat", "-f", ROOT], capture_output=True).returncode != 0,
               "the mount has not died")
    fails(errno.ENOTCONN, write, f"{pods[1]}/new", b"")
    refused("UNAVAILABLE", driver.publish, "claim", target("new"))
    refused("UNAVAILABLE", driver.delete, "claim")
    refused("UNAVAILABLE", driver.call, "NodeGetVolumeStats", volume_id="claim", path=pods[1])
    driver.unpublish("claim", pods[1])
    mount("timeout=5s")
    assert read(driver.publish("claim", pods[2]) + "/file") == b"synced"


def is_full():
    try:
        os.mkdir(f"{ROOT}/probe")
        subprocess.run(["sync", ROOT], capture_output=True)
        os.rmdir(f"{ROOT}/probe")
    except OSError as error:
        return error.errno == errno.ENOSPC
    return False


def full_cluster(driver):
    driver.create("doomed")
    write(f"{data('doomed')}/file", bytes(MIB))
    subprocess.run(["sync", f"{data('doomed')}/file"], check=True)
    disks = glob.glob(f"{WORK}/disk?")
    for disk in disks:
        surplus = shutil.disk_usage(disk).free - 24 * MIB
        subprocess.run(["fallocate", "-l", str(surplus), f"{disk}/other"], check=True)
    wait_until(is_full, "the cluster is not full")
    refused("RESOURCE_EXHAUSTED", driver.create, "late")
    refused("RESOURCE_EXHAUSTED", driver.snapshot, "doomed", "late")
    driver.delete("doomed")
    wait_until(lambda: claims() == ["claim"], "a full cluster keeps the claim")
    for disk in disks:
        os.unlink(f"{disk}/other")
    wait_until(lambda: not is_full(), "the cluster stays full")


def lost_cluster(driver):
    nodes = [
        int(read(f"{WORK}/cluster/{name}/pid")) for name in os.listdir(f"{WORK}/cluster")
        if name.startswith("node")
    ]
    for pid in nodes:
        os.kill(pid, signal.SIGSTOP)
    try:
        refused("UNAVAILABLE", driver.create, "later")
        driver.unpublish("claim", target("replaced"))
    finally:
        for pid in nodes:
            os.kill(pid, signal.SIGCONT)
    retry(driver.create, "later")
    assert claims() == ["claim", "later"] and read(f"{data('claim')}/file") == b"synced"
    for name in claims():
        retry(driver.delete, name)


with Driver("both", "--controller", "--node", "first") as both:
    no_mount(both)
    with mounted():
        steps = [
            "policy", "quota set", "snapshot create", "snapshot restore", "snapshot delete",
            "trash set"
        ]
        checks = [
            killed_and_never_repeated, killed_in_other_calls, two_controllers,
            unmounted_during_removal, inherited_hot_tier, directory_without_record, immutable_file,
            encrypted_later
        ]
        run_checks([(check.__name__, check) for check in checks] +
                   [(f"killed after {step}", lambda step=step: killed_clone(step))
                    for step in steps], 10)
        lost_mount(both)
        full_cluster(both)
        lost_cluster(both)
        check_nothing_is_left()
