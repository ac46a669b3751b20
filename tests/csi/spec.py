"""The requirements of the CSI specification 1.11 for the driver's capabilities, by section, and
the driver's own promises.

The checks run side by side, because each new quota takes seconds.
"""
import errno
import os
import re
import stat
import subprocess
import time

from client import (BUILD, MIB, ROOT, WORK, Driver, Endpoint, access, check_nothing_is_left, claims,
                    data, fails, gabion, in_parallel, mounted, mounts_below, pairs, read, refused,
                    run_checks, target, wait_until, write)

CHECKS = []
INVALID = "INVALID_ARGUMENT"
BLOCK = {"block": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}}
INCOMPLETE = [{}, {"mount": {}}, {"access_mode": {"mode": 1}}, access("UNKNOWN")]
UNSUPPORTED = [BLOCK, access(99), access(fs_type="ext4"), access(mount_flags=["suid"])]

controller = Driver("controller", "--controller")
node = Driver("node", "--node", "first", "--register", f"{WORK}/registration.sock")


def section(title):
    return lambda check: CHECKS.append((title, check))


def quota(volume):
    return gabion("quota", "list", data(volume))["quotas"][0]


def snapshot_ids(**fields):
    return [
        entry.snapshot.snapshot_id for entry in controller.call("ListSnapshots", **fields).entries
    ]


def capabilities(driver, method, kind="call"):
    return {
        getattr(one, kind).type
        for one in driver.call(method).capabilities if one.HasField(kind)
    }


@section("Identity Service RPC: GetPluginInfo, GetPluginCapabilities, Probe")
def _():
    for driver in controller, node:
        info = driver.call("GetPluginInfo")
        assert info.name == "csi.gabion" and re.fullmatch(r"\d+\.\d+\.\d+", info.vendor_version)
        assert capabilities(driver, "GetPluginCapabilities") == {1}
        assert capabilities(driver, "GetPluginCapabilities", "expansion") == {1}
        assert driver.call("Probe").ready.value


@section("ControllerGetCapabilities, NodeGetCapabilities, NodeGetInfo; calls not implemented")
def _():
    assert capabilities(controller, "ControllerGetCapabilities") == {1, 5, 6, 7, 9, 13}
    assert capabilities(node, "NodeGetCapabilities") == {2, 5}
    assert node.call("NodeGetInfo").node_id == "first"
    for driver, method in ((controller, "ControllerPublishVolume"), (controller, "ListVolumes"),
                           (controller,
                            "NodeGetInfo"), (node, "NodeStageVolume"), (node, "CreateVolume")):
        refused("UNIMPLEMENTED", driver.call, method)


@section("Connectivity, CSI_ENDPOINT; the kubelet's registration")
def _():
    assert os.stat(node.path).st_mode & 0o066 == 0
    wait_until(lambda: os.path.exists(f"{WORK}/registration.sock"), "no socket for the kubelet")
    info = Endpoint(f"{WORK}/registration.sock").call("GetInfo")
    assert (info.type, info.name, info.endpoint,
            list(info.supported_versions)) == ("CSIPlugin", "csi.gabion", node.path, ["1.0.0"])
    for status, text, options in ((3, "unix:///PATH", ["--controller", "--endpoint",
                                                       "127.0.0.1:1"]), (3, "--node or both", []),
                                  (3, "domain name",
                                   ["--controller", "--endpoint", "unix:///a.sock", "--name",
                                    "-a"]),
                                  (1, "must exist",
                                   ["--node", "a", "--endpoint", f"unix://{WORK}/missing/a.sock"])):
        run = subprocess.run([f"{BUILD}/csi/gabion-csi", "--directory", ROOT, *options],
                             capture_output=True, text=True, timeout=60)
        assert run.returncode == status and text in run.stderr, run


@section("--prepare makes a mount point that the host's users cannot reach")
def _():
    for _ in range(2):
        command = [f"{BUILD}/csi/gabion-csi", "--prepare", "--directory", f"{WORK}/private/mnt"]
        subprocess.run(command, check=True)
    assert os.path.isdir(f"{WORK}/private/mnt") and os.stat(f"{WORK}/private").st_mode & 0o77 == 0


@section("Error Scheme: missing required field; Size Limits")
def _():
    for method, fields in (("CreateVolume", {
            "name": "a",
            "volume_capabilities": [access()]
    }), ("DeleteVolume", {
            "id": "a"
    }), ("ValidateVolumeCapabilities", {
            "volume_id": "a",
            "volume_capabilities": [access()]
    }), ("ControllerExpandVolume", {
            "volume_id": "a",
            "capacity_range": {
                "required_bytes": 1
            }
    }), ("CreateSnapshot", {
            "source_volume_id": "a",
            "name": "a"
    }), ("DeleteSnapshot", {
            "id": "a"
    }), ("NodePublishVolume", {
            "volume_id": "a",
            "target_path": target("a"),
            "volume_capability": access()
    }), ("NodeUnpublishVolume", {
            "volume_id": "a",
            "path": target("a")
    }), ("NodeGetVolumeStats", {
            "volume_id": "a",
            "path": target("a")
    })):
        for missing in fields:
            driver = node if method.startswith("Node") else controller
            refused(INVALID, driver.call, method,
                    **{key: value
                       for key, value in fields.items() if key != missing})
    for name in "x" * 129, "bell\a", "next\u0085line":
        refused(INVALID, controller.create, name)
        refused(INVALID, controller.snapshot, "a", name)
    refused("NOT_FOUND", controller.expand, "é" * 5000, MIB)


@section("CreateVolume: idempotency; an incompatible volume exists; DeleteVolume: idempotency")
def _():
    first = controller.create("same", 2 * MIB, {"files": "100", "csi.storage.k8s.io/pvc/name": "a"})
    assert (first.volume_id, first.capacity_bytes) == ("same", 2 * MIB)
    assert (quota("same")["bytes_limit"], quota("same")["files_limit"]) == (2 * MIB,
                                                                            100), quota("same")
    write(f"{data('same')}/kept", b"kept")
    for size in 2 * MIB, MIB, 0:
        assert controller.create("same", size, {"files": "100"}) == first
    refused("ALREADY_EXISTS", controller.create, "same", 3 * MIB, {"files": "100"})
    refused("ALREADY_EXISTS", controller.create, "same", 0, {"files": "100"},
            capacity_range={"limit_bytes": MIB})
    refused("ALREADY_EXISTS", controller.create, "same", 2 * MIB)
    refused("ALREADY_EXISTS", controller.create, "same", 2 * MIB, {"files": "100"},
            {"volume": {
                "id": "other"
            }})
    assert read(f"{data('same')}/kept") == b"kept"
    for volume in "same", "same", "never", "not/an/id", "/missing":
        controller.delete(volume)
    refused("NOT_FOUND", node.publish, "same", target("same"))
    assert controller.create("same", capacity_range=None).capacity_bytes == 1 << 30
    assert os.listdir(data("same")) == []
    controller.delete("same")


@section("CreateVolume Errors: invalid fields, unsupported capacity_range, source does not exist")
def _():
    for capability in INCOMPLETE + UNSUPPORTED:
        refused(INVALID, controller.create, "bad", volume_capabilities=[access(), capability])
    refused(INVALID, controller.create, "bad", -1)
    refused(INVALID, controller.create, "bad", mutable_parameters=pairs({"a": "b"}))
    refused(INVALID, controller.create, "bad", accessibility_requirements={})
    refused("OUT_OF_RANGE", controller.create, "bad", capacity_range={
        "required_bytes": 2,
        "limit_bytes": 1
    })
    refused("OUT_OF_RANGE", controller.create, "bad", (1 << 60) + 1)
    for source in {}, {"snapshot": {}}, {"volume": {}}:
        refused(INVALID, controller.create, "bad", source=source)
    for source in {
            "snapshot": {
                "id": "none@none"
            }
    }, {
            "snapshot": {
                "id": "none"
            }
    }, {
            "volume": {
                "id": "none"
            }
    }, {
            "volume": {
                "id": "bad"
            }
    }:
        refused("NOT_FOUND", controller.create, "bad", source=source)
    for key, value in (("colour", "red"), ("policy", "--help"), ("policy", "copies:1 -R"),
                       ("trash", "$(true)"), ("trash", ""), ("coldAfter", "1d"),
                       ("policy", "raid5"), ("files", "many"), ("trash", "soon")):
        refused(INVALID, controller.create, "bad", parameters={key: value})
    refused(INVALID, controller.create, "bad", parameters={"policy": "ec:16+8"}, saying="nodes")
    wait_until(lambda: "bad" not in claims(), "a refused claim is left")


@section("CreateVolume: any name is allowed, and stays data")
def _():
    names = [
        "../../escape", "/", "..", "-h", "a@b", ".pending", "$(true) `true`\n", "ü" * 64, "x" * 128,
        "_" + "0" * 40
    ]
    ids = [volume.volume_id for volume in in_parallel(controller.create, names, len(names))]
    assert len(set(ids)) == len(names) and all(
        re.fullmatch("_[0-9a-f]{40}", one) and one in claims() for one in ids), ids
    assert not os.path.exists(f"{WORK}/escape") and not os.path.exists(f"{ROOT}/escape")
    snapshot = controller.snapshot(ids[0], "--help/../@").snapshot_id
    assert re.fullmatch(ids[0] + "@_[0-9a-f]{40}", snapshot)
    controller.call("DeleteSnapshot", id=snapshot)
    in_parallel(controller.delete, ids, len(ids))


@section("CreateVolume: a class chooses the policy, the tier and the trash")
def _():
    controller.create("cold", parameters={"coldPolicy": "ec:2+1"})
    assert os.getxattr(data("cold"), "gabion.policy").endswith(b" then ec:2+1 after 30d")
    controller.delete("cold")
    controller.create(
        "class", parameters={
            "policy": "copies:3,zstd",
            "coldPolicy": "ec:2+1",
            "coldAfter": "10d",
            "trash": "1d"
        })
    write(f"{data('class')}/letter", b"dear")
    assert os.getxattr(f"{data('class')}/letter",
                       "gabion.policy") == b"copies:3,zstd then ec:2+1 after 10d"
    controller.delete("class")
    wait_until(lambda: "class" not in claims(), "the claim is left")
    gabion("trash", "restore", data("class"), "--to", f"{ROOT}/recovered")
    assert read(f"{ROOT}/recovered/letter") == b"dear"


@section("CreateVolume: from an existing volume")
def _():
    controller.create("original", 2 * MIB)
    write(f"{data('original')}/file", b"original")
    os.chown(data("original"), 1000, 1000)
    source = {"volume": {"id": "original"}}
    refused("OUT_OF_RANGE", controller.create, "clone", MIB, source=source)
    clone = controller.create("clone", 3 * MIB, {"policy": "copies:2"}, source)
    assert clone.content_source.volume.id == "original" and quota("clone")["bytes_limit"] == 3 * MIB
    assert os.stat(data("clone")).st_uid == 1000 and os.getxattr(f"{data('clone')}/file",
                                                                 "gabion.policy") == b"copies:2"
    assert gabion("snapshot", "list", data("original"))["snapshots"] == []
    write(f"{data('original')}/file", b"changed")
    controller.delete("original")
    assert controller.create("clone", 3 * MIB, {"policy": "copies:2"}, source) == clone
    assert read(f"{data('clone')}/file") == b"original"
    controller.delete("clone")


@section(
    "CreateSnapshot, DeleteSnapshot; CreateVolume: from a snapshot; DeleteVolume: snapshots stay")
def _():
    in_parallel(lambda name: controller.create(name, 4 * MIB), ["shot", "unshot"], 2)
    content = os.urandom(2 * MIB)
    write(f"{data('shot')}/file", content)
    snapshot = controller.snapshot("shot", "monday")
    assert (snapshot.snapshot_id, snapshot.source_volume_id,
            snapshot.ready_to_use) == ("shot@monday", "shot", True)
    assert abs(snapshot.creation_time.seconds - time.time()) < 600
    assert controller.snapshot("shot", "monday") == snapshot
    refused("ALREADY_EXISTS", controller.snapshot, "unshot", "monday")
    refused("NOT_FOUND", controller.snapshot, "none", "tuesday")
    refused(INVALID, controller.call, "CreateSnapshot", source_volume_id="shot", name="a",
            parameters=pairs({"a": "b"}))
    controller.delete("shot")
    wait_until(lambda: "shot" not in claims(), "the claim is left")
    assert snapshot_ids(source_volume_id="shot") == ["shot@monday"]
    source = {"snapshot": {"id": "shot@monday"}}
    refused("OUT_OF_RANGE", controller.create, "small", MIB, source=source)
    assert controller.create("restored", 8 * MIB,
                             source=source).content_source.snapshot.id == "shot@monday"
    gabion("snapshot", "hold", f"{data('shot')}@monday", "audit")
    refused("FAILED_PRECONDITION", controller.call, "DeleteSnapshot", id="shot@monday",
            saying="held")
    gabion("snapshot", "release", f"{data('shot')}@monday", "audit")
    for one in "shot@monday", "shot@monday", "none", "../x@y":
        controller.call("DeleteSnapshot", id=one)
    assert snapshot_ids(
        source_volume_id="shot") == [] and read(f"{data('restored')}/file") == content
    in_parallel(controller.delete, ["unshot", "restored"], 2)


@section("A snapshot keeps its id when its directory is renamed, or returns from the trash")
def _():
    os.makedirs(f"{ROOT}/moves/old")
    controller.create("trashed", parameters={"trash": "1d"})
    write(f"{ROOT}/moves/old/file", b"/moves/old@renamed")
    write(f"{data('trashed')}/file", b"trashed@returned")
    taken = [
        controller.snapshot("/moves/old", "renamed"),
        controller.snapshot("trashed", "returned")
    ]
    os.rename(f"{ROOT}/moves/old", f"{ROOT}/moves/new")
    os.mkdir(f"{ROOT}/moves/old")
    controller.delete("trashed")
    wait_until(lambda: "trashed" not in claims(), "the claim is left")
    gabion("trash", "restore", data("trashed"), "--to", f"{ROOT}/moves/back")
    controller.call("DeleteSnapshot", id="/moves/new@renamed")
    for snapshot in taken:
        handle = snapshot.snapshot_id
        name = handle.split("@")[1]
        assert controller.snapshot(snapshot.source_volume_id, name) == snapshot
        controller.create(name, source={"snapshot": {"id": handle}})
        assert read(f"{data(name)}/file") == handle.encode()
        controller.call("DeleteSnapshot", id=handle)
        controller.delete(name)
    assert gabion("snapshot", "list", f"{ROOT}/moves")["snapshots"] == []


@section("ListSnapshots")
def _():
    controller.create("listed")
    ids = [controller.snapshot("listed", f"list-{i}").snapshot_id for i in range(2)]
    gabion("snapshot", "create", data("listed"), "by hand")
    ids.append("listed@by hand")
    assert set(ids) <= set(snapshot_ids()) and snapshot_ids(source_volume_id="listed") == ids
    assert snapshot_ids(snapshot_id=ids[1]) == ids[1:2] and snapshot_ids(snapshot_id="none") == []
    page = controller.call("ListSnapshots", source_volume_id="listed", max_entries=2)
    assert len(page.entries) == 2
    controller.call("DeleteSnapshot", id=ids[0])
    page = controller.call("ListSnapshots", source_volume_id="listed", max_entries=1,
                           starting_token=page.next_token)
    assert [entry.snapshot.snapshot_id for entry in page.entries] == ids[2:] and not page.next_token
    refused("ABORTED", snapshot_ids, starting_token="nonsense")
    refused(INVALID, snapshot_ids, max_entries=-1)
    for one in ids:
        controller.call("DeleteSnapshot", id=one)
    controller.delete("listed")


@section("ValidateVolumeCapabilities")
def _():

    def validate(wanted, volume="valid", **fields):
        return controller.call("ValidateVolumeCapabilities", volume_id=volume,
                               volume_capabilities=wanted, **fields)

    everything = [access(mode) for mode in range(1, 8)]
    controller.create("valid", parameters={"files": "9"}, volume_capabilities=everything)
    confirmed = validate(everything, parameters=pairs({"files": "9"})).confirmed
    assert [one.access_mode.mode for one in confirmed.volume_capabilities] == list(range(
        1, 8)) and len(confirmed.parameters) == 1
    for reply in [validate([access(), one]) for one in UNSUPPORTED
                  ] + [validate(everything, parameters=pairs({"files": "8"}))]:
        assert not reply.HasField("confirmed") and reply.message
    refused("NOT_FOUND", validate, everything, "none")
    controller.delete("valid")


@section("ControllerExpandVolume: online; NodeGetVolumeStats")
def _():

    def usage(volume="grown", path=target("grown")):
        return [(one.unit, one.total, one.used, one.available)
                for one in node.call("NodeGetVolumeStats", volume_id=volume, path=path).usage]

    controller.create("grown", MIB, {"files": "10"})
    path = node.publish("grown", target("grown")) + "/file"
    with open(path, "wb", buffering=0) as file:
        file.write(bytes(MIB))
        fails(errno.EDQUOT, file.write, b"more")
        for size in 3 * MIB, 3 * MIB, MIB:
            reply = controller.expand("grown", size)
            assert (reply.capacity_bytes, reply.node_expansion_required) == (3 * MIB, False)
        file.write(bytes(MIB))
    wait_until(lambda: usage() == [(1, 3 * MIB, 2 * MIB, MIB), (2, 10, 1, 9)], "wrong statistics")
    refused("OUT_OF_RANGE", controller.expand, "grown", 1 << 62)
    refused("NOT_FOUND", controller.expand, "none", MIB)
    refused(INVALID, controller.call, "ControllerExpandVolume", volume_id="grown",
            capacity_range={"required_bytes": 1}, volume_capability=BLOCK)
    for arguments in ("none", target("grown")), ("grown",
                                                 target("elsewhere")), ("grown",
                                                                        WORK), ("grown",
                                                                                "relative"):
        refused("NOT_FOUND", usage, *arguments)
    node.unpublish("grown", target("grown"))
    controller.delete("grown")


@section("NodeGetVolumeStats: a claim that is larger than the cluster's free space")
def _():
    controller.create("large", 1 << 40)
    path = node.publish("large", target("large"))
    usage = node.call("NodeGetVolumeStats", volume_id="large", path=path).usage[0]
    node.unpublish("large", path)
    controller.delete("large")
    assert (usage.total, usage.used) == (1 << 40, 0) and 0 < usage.available < 1 << 32, usage


@section("NodePublishVolume: the table of second calls, and the errors; NodeUnpublishVolume")
def _():
    in_parallel(controller.create, ["shared", "second"], 2)
    one, two = target("one with\\ space"), target("two")
    for mode in range(1, 8):
        capability = access(mode)
        for _ in range(2):
            node.publish("shared", one, volume_capability=capability)
        assert len(mounts_below(target("one"))) == 1
        assert bool(os.statvfs(one).f_flag & os.ST_RDONLY) == (mode in (2, 3))
        refused("ALREADY_EXISTS", node.publish, "shared", one,
                volume_capability=access(mode, mount_flags=["noexec"]))
        if mode in (1, 2, 6):
            refused("FAILED_PRECONDITION", node.publish, "shared", two,
                    volume_capability=capability)
        else:
            node.publish("shared", two, volume_capability=capability)
        for path in one, one, two:
            node.unpublish("shared", path)
            assert not os.path.exists(path)
    os.mkdir(one)
    node.publish("shared", one)
    node.publish("shared", two + "/", readonly=True)
    refused("ALREADY_EXISTS", node.publish, "shared", one, readonly=True)
    refused("ALREADY_EXISTS", node.publish, "shared", two)
    refused("ALREADY_EXISTS", node.publish, "second", one)
    write(f"{one}/file", b"shared")
    assert read(f"{two}/file") == b"shared" and os.statvfs(
        one).f_flag & os.ST_NOSUID and os.statvfs(one).f_flag & os.ST_NODEV
    fails(errno.EROFS, write, f"{two}/file", b"")
    assert [
        usage.unit for usage in node.call("NodeGetVolumeStats", volume_id="shared", path=one).usage
    ] == [1]
    for capability in UNSUPPORTED:
        refused("FAILED_PRECONDITION", node.publish, "shared", target("three"),
                volume_capability=capability)
    for path in "relative", "/", target("missing/parent"), target(".."), f"{ROOT}/inside":
        refused(INVALID, node.publish, "shared", path)
    refused(INVALID, node.unpublish, "shared", ROOT)
    in_parallel(controller.delete, ["shared", "second"], 2)
    for path in one, two, target("missing/parent"):
        node.unpublish("shared", path)


@section("NodeUnpublishVolume: it undoes only what NodePublishVolume has done")
def _():
    path = target("foreign")
    os.mkdir(path)
    write(f"{path}/local", b"local")
    refused("INTERNAL", node.unpublish, "any", path, saying="not empty")
    os.unlink(f"{path}/local")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)
    refused("FAILED_PRECONDITION", node.unpublish, "any", path)
    subprocess.run(["umount", path], check=True)
    node.unpublish("any", path)


@section("Existing directories are not changed; ids cannot leave the driver's directory")
def _():
    os.makedirs(f"{ROOT}/films/raw")
    write(f"{ROOT}/films/raw/reel", b"reel")
    os.symlink(WORK, f"{ROOT}/films/out")
    os.symlink("../claims", f"{ROOT}/films/across")
    assert read(node.publish("/films/raw", target("films")) + "/reel") == b"reel"
    node.unpublish("/films/raw", target("films"))
    controller.create("film", source={"volume": {"id": "/films/raw"}})
    assert read(f"{data('film')}/reel") == b"reel"
    refused(INVALID, controller.delete, "/films/raw")
    refused(INVALID, controller.expand, "/films/raw", MIB)
    for volume in ("/", "//", "/..", "..", "../mnt", "/films/../claims", "/claims",
                   "/claims/film/data", "/.snapshots", "/films/out", "/films/out/pods",
                   "/films/across", "/films/raw/reel", "film/..", "film/data", ".pending", WORK):
        refused("NOT_FOUND", node.publish, volume, target("films"))
        refused("NOT_FOUND", controller.snapshot, volume, "never")
        controller.delete(volume)
    assert read(f"{ROOT}/films/raw/reel") == read(f"{data('film')}/reel") and not os.path.exists(
        target("films"))
    controller.delete("film")


def mode_of(path):
    return stat.S_IMODE(os.stat(path).st_mode)


@section("A pod sees only its own claim, also through .. and .snapshots")
def _():
    in_parallel(controller.create, ["mine", "yours"], 2)
    write(f"{data('yours')}/secret", b"secret")
    pod = node.publish("mine", target("mine"))
    assert mode_of(pod) == 0o777
    write(f"{pod}/own", b"own")
    assert mode_of(f"{ROOT}/claims") == mode_of(f"{ROOT}/claims/mine") == 0o700
    controller.snapshot("yours", "of-yours")
    controller.snapshot("mine", "of-mine")
    gabion("snapshot", "create", ROOT, "of-all")
    assert sorted(os.listdir(f"{pod}/.snapshots")) == ["of-all", "of-mine"]
    for name in "of-all", "of-mine":
        assert os.listdir(f"{pod}/.snapshots/{name}") == ["own"]
        assert os.path.samefile(f"{pod}/.snapshots/{name}/../..", pod) and os.path.samefile(
            f"{pod}/.snapshots/{name}/../../..", target(""))
        assert subprocess.run(["cat", f".snapshots/{name}/own"], cwd=pod, user=1000,
                              stdout=subprocess.PIPE).stdout == b"own"
    assert os.path.samefile(f"{pod}/..", target(""))
    gabion("snapshot", "delete", f"{ROOT}@of-all")
    node.unpublish("mine", pod)
    os.chmod(f"{ROOT}/claims", 0o711)  # as release 0.6.0 has created it
    for volume in "mine", "yours":
        controller.call("DeleteSnapshot", id=f"{volume}@of-{volume}")
        controller.delete(volume)
    wait_until(lambda: mode_of(f"{ROOT}/claims") == 0o700, "all users reach the claims")


@section("DeleteVolume: a tree of any depth goes, and what its links refer to stays")
def _():
    controller.create("deep")
    os.mkdir(f"{WORK}/outside")
    write(f"{WORK}/outside/file", b"outside")
    os.symlink(f"{WORK}/outside", f"{data('deep')}/link")
    os.mkdir(f"{data('deep')}/.snapshots")
    directory = os.open(data("deep"), os.O_RDONLY)
    for _ in range(30):  # longer than PATH_MAX
        os.mkdir("d" * 200, 0, dir_fd=directory)
        os.mkfifo("fifo", dir_fd=directory)
        parent, directory = directory, os.open("d" * 200, os.O_RDONLY, dir_fd=directory)
        os.close(parent)
    os.close(directory)
    controller.delete("deep")
    wait_until(lambda: "deep" not in claims(), "the claim is left")
    assert read(f"{WORK}/outside/file") == b"outside"


with mounted(), controller, node:
    run_checks(CHECKS, 8)
    check_nothing_is_left()
