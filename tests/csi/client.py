"""The orchestrator's side of CSI, and the driver and mount that it talks to.

A script that imports this has the arguments BUILD WORK PORT of lib.sh. Messages are
dictionaries with the field names of csi/call/csi.proto. Only other clients, such as the kubelet
and csi-sanity, can check the numbers of those fields.
"""
import concurrent.futures
import contextlib
import json
import os
import signal
import subprocess
import sys
import time
import traceback

import grpc
from google.protobuf import descriptor_pb2, json_format, message_factory

BUILD, WORK, PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
ROOT = f"{WORK}/mnt"
SOURCE = f"127.0.0.1:{PORT + 1}"
MIB = 1 << 20
PATIENCE = 120

METHODS = {
    "Identity": {
        "GetPluginInfo": ("Empty", "PluginInfo"),
        "GetPluginCapabilities": ("Empty", "Capabilities"),
        "Probe": ("Empty", "Readiness"),
    },
    "Controller": {
        "ControllerGetCapabilities": ("Empty", "Capabilities"),
        "CreateVolume": ("CreateVolume", "CreatedVolume"),
        "DeleteVolume": ("Reference", "Empty"),
        "ValidateVolumeCapabilities": ("Validate", "Validated"),
        "ControllerExpandVolume": ("Expand", "Expanded"),
        "CreateSnapshot": ("CreateSnapshot", "SnapshotEntry"),
        "DeleteSnapshot": ("Reference", "Empty"),
        "ListSnapshots": ("ListSnapshots", "SnapshotList"),
        "ControllerPublishVolume": ("Empty", "Empty"),
        "ListVolumes": ("Empty", "Empty"),
    },
    "Node": {
        "NodeGetCapabilities": ("Empty", "Capabilities"),
        "NodeGetInfo": ("Empty", "NodeInfo"),
        "NodePublishVolume": ("Publish", "Empty"),
        "NodeUnpublishVolume": ("Publication", "Empty"),
        "NodeGetVolumeStats": ("Publication", "Stats"),
        "NodeStageVolume": ("Empty", "Empty"),
    },
}
ROUTES = {
    name: (f"/csi.v1.{service}/{name}", *types)
    for service, calls in METHODS.items() for name, types in calls.items()
}
ROUTES["GetInfo"] = ("/pluginregistration.Registration/GetInfo", "Empty", "Registration")

with open(f"{WORK}/csi.pb", "rb") as schema:
    TYPES = message_factory.GetMessages(
        descriptor_pb2.FileDescriptorSet.FromString(schema.read()).file)


class Refusal(Exception):

    def __init__(self, code, text):
        super().__init__(f"{code}: {text}")
        self.code, self.text = code, text


def access(mode="MULTI_NODE_MULTI_WRITER", **mount):
    return {"mount": mount, "access_mode": {"mode": mode}}


def pairs(mapping):
    return [{"key": key, "value": value} for key, value in mapping.items()]


class Endpoint:

    def __init__(self, path):
        self.path = path

    def call(self, method, **fields):
        route, request_type, reply_type = ROUTES[method]
        request = json_format.ParseDict(fields, TYPES[f"csi.{request_type}"]())
        # Like the kubelet, this connects for each call.
        with grpc.insecure_channel(f"unix://{self.path}",
                                   [("grpc.use_local_subchannel_pool", 1)]) as channel:
            try:
                reply = channel.unary_unary(route)(request.SerializeToString(), timeout=PATIENCE)
            except grpc.RpcError as error:
                raise Refusal(error.code().name, error.details()) from None
        return TYPES[f"csi.{reply_type}"].FromString(reply)

    def create(self, name, size=MIB, parameters=None, source=None, **fields):
        request = {
            "name": name,
            "capacity_range": {
                "required_bytes": size
            },
            "volume_capabilities": [access()],
            "parameters": pairs(parameters or {}),
            "volume_content_source": source
        }
        return self.call("CreateVolume", **{**request, **fields}).volume

    def delete(self, volume):
        self.call("DeleteVolume", id=volume)

    def expand(self, volume, size):
        return self.call("ControllerExpandVolume", volume_id=volume,
                         capacity_range={"required_bytes": size})

    def snapshot(self, volume, name):
        return self.call("CreateSnapshot", source_volume_id=volume, name=name).snapshot

    def publish(self, volume, target, **fields):
        self.call(
            "NodePublishVolume", **{
                "volume_id": volume,
                "target_path": target,
                "volume_capability": access(),
                **fields
            })
        return target

    def unpublish(self, volume, target):
        self.call("NodeUnpublishVolume", volume_id=volume, path=target)


class Driver(Endpoint):
    """A process of gabion-csi. It finds `gabion` in `programs`."""

    def __init__(self, name, *options, directory=ROOT, programs=f"{BUILD}/ctl"):
        super().__init__(f"{WORK}/{name}.sock")
        self.command = [f"{BUILD}/csi/gabion-csi", "--directory", directory, *options]
        self.environment = {
            **os.environ, "PATH": f"{programs}:{os.environ['PATH']}",
            "CSI_ENDPOINT": f"unix://{self.path}"
        }
        self.process = None

    def start(self):
        with open(f"{WORK}/driver.log", "a") as log:
            self.process = subprocess.Popen(self.command, env=self.environment, stderr=log)
        retry(self.call, "GetPluginInfo")

    def kill(self):
        self.process.kill()
        assert self.process.wait() == -signal.SIGKILL, "the driver had ended by itself"

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, kind, *_):
        self.process.terminate()
        status = self.process.wait()
        if kind is not None:
            subprocess.run(["tail", "-n", "10", f"{WORK}/driver.log"], stdout=sys.stderr)
        assert kind is not None or status == 0, f"the driver has exited with {status}"


def retry(function, *arguments, **keywords):
    """Repeat a call after the codes for which the specification prescribes that."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return function(*arguments, **keywords)
        except Refusal as refusal:
            if refusal.code not in ("UNAVAILABLE", "ABORTED") or time.monotonic() > end:
                raise
        time.sleep(0.1)


def refused(code, function, *arguments, saying="", **keywords):
    try:
        function(*arguments, **keywords)
    except Refusal as refusal:
        assert refusal.code == code, f"{arguments} {keywords}: {refusal}"
        assert refusal.text and saying in refusal.text, refusal
    else:
        raise AssertionError(f"{arguments} {keywords}: OK instead of {code}")


def fails(number, function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == number, error
    else:
        raise AssertionError(f"{function.__name__}{arguments[:1]} has succeeded")


def wait_until(condition, what):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, f"timed out: {what}"
        time.sleep(0.2)


def in_parallel(function, items, width):
    with concurrent.futures.ThreadPoolExecutor(width) as pool:
        return list(pool.map(function, items))


def run_checks(checks, width):
    """Run all pairs of a title and a function, and report each one that fails."""

    def run(check):
        try:
            check[1]()
        except Exception:
            print(f"FAILED: {check[0]}\n{traceback.format_exc()}", flush=True)
            return False
        print("ok:", check[0], flush=True)
        return True

    assert all(in_parallel(run, checks, width))


def gabion(*words):
    command = [f"{BUILD}/ctl/gabion", *words, "--json", "--cluster", SOURCE]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def mount(options="defaults", path=ROOT):
    subprocess.run([
        f"{BUILD}/fusefs/gabion-fusefs", f"{SOURCE}:/kubernetes", path, "-o",
        f"identity={WORK}/machine.pem,allow_other,nosharecache,"
        f"pid_file={path}.pid,log_file={path}.log,{options}"
    ], check=True)


@contextlib.contextmanager
def mounted(options="defaults", path=ROOT):
    os.makedirs(path, exist_ok=True)
    os.makedirs(f"{WORK}/pods", exist_ok=True)
    mount(options, path)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", path], check=False)


def target(name):
    return f"{WORK}/pods/{name}"


def data(volume):
    return f"{ROOT}/claims/{volume}/data"


def write(path, content):
    with open(path, "wb") as file:
        file.write(content)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def mounts_below(path):
    return [
        line.split()[4] for line in read("/proc/self/mountinfo").decode().splitlines()
        if line.split()[4].startswith(path)
    ]


def claims():
    return sorted(set(os.listdir(f"{ROOT}/claims")) - {".locks", ".pending"})


def check_nothing_is_left():
    wait_until(lambda: not os.listdir(f"{ROOT}/claims/.pending"), "pending records are left")
    assert claims() == [], claims()
    assert gabion("quota", "list")["quotas"] == [], gabion("quota", "list")
    assert gabion("snapshot", "list")["snapshots"] == [], gabion("snapshot", "list")
    assert mounts_below(target("")) == [] and os.listdir(target("")) == [], os.listdir(target(""))
