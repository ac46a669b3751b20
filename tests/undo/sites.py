"""One cluster of the model test, with its mounts, its gateway and its troubles."""
import contextlib
import errno
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time

import boto3
import botocore.config

TIMEOUT = 180  # seconds for any one step, on an overloaded machine
NODES = 1, 2, 3
MIB = 1 << 20
DEV_CLUSTER = pathlib.Path(__file__).parents[2] / "scripts/dev-cluster"

for _name in list(os.environ):
    if _name.startswith(("AWS_", "GIT_")) or _name.lower().endswith("_proxy"):
        del os.environ[_name]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull,
                  AWS_SHARED_CREDENTIALS_FILE=os.devnull, GIT_CONFIG_GLOBAL=os.devnull,
                  GIT_AUTHOR_DATE="2020-01-01T00:00Z", GIT_COMMITTER_DATE="2020-01-01T00:00Z")


def attempt(*command, timeout=TIMEOUT):
    """After the timeout, the command gets SIGKILL."""
    return subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          stdin=subprocess.DEVNULL, timeout=timeout)


def succeeded(result):
    assert result.returncode == 0, result
    return result.stdout


def run(*command):
    return succeeded(attempt(*command))


def wait_until(condition, what):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.2)


class Site:
    """Programs write on `mount`, and the checks read on `reader`."""

    def __init__(self, build, folder, mount, port, as_mirror):
        self.build, self.folder, self.mount = build, folder, mount
        self.reader = mount.with_suffix(".reader")
        self.nodes = ",".join(f"127.0.0.1:{port + node}" for node in NODES)
        self.admin = folder / "identities/admin.pem"
        self.as_mirror = as_mirror  # the identity with which it reads the other site
        self.s3 = None

    def control(self, *arguments):
        return run(DEV_CLUSTER, "--build", self.build, "--dir", self.folder, *arguments)

    def command(self, *arguments):
        return (self.build / "ctl/gabion", *arguments, "--cluster", self.nodes,
                "--identity", self.admin)

    def gabion(self, *arguments):
        return run(*self.command(*arguments))

    def start_gateway(self):
        keys = dict(re.findall(r"AWS_(\w+)=(\S+)", self.control(
            "s3", "ann", "--set-s3", "buckets=/data/buckets,lifecycle-day=5s")))
        self.s3 = boto3.client(
            "s3", region_name="us-east-1", endpoint_url=keys["ENDPOINT_URL"],
            aws_access_key_id=keys["ACCESS_KEY_ID"],
            aws_secret_access_key=keys["SECRET_ACCESS_KEY"],
            config=botocore.config.Config(read_timeout=TIMEOUT))

    def can_write(self):
        try:
            with open(self.mount / "filler", "ab", buffering=0) as file:
                file.write(os.urandom(2 * MIB))
                os.fsync(file.fileno())
        except OSError as error:
            assert error.errno == errno.ENOSPC, error
            return False
        return True

    @contextlib.contextmanager
    def full(self):
        """Another program takes the space of each disk, up to its reserve."""
        files = [self.folder / f"disk{node}/other" for node in NODES]
        for path in files:
            run("fallocate", "-l", shutil.disk_usage(path.parent).free - 62 * MIB, path)
        wait_until(lambda: not self.can_write(), "the cluster is full")
        yield
        for path in files:
            path.unlink()
        wait_until(self.can_write, "the cluster has space")
        (self.mount / "filler").unlink()

    @contextlib.contextmanager
    def dying(self, node, seconds):
        """The node is killed after that time, and returns after the block."""
        killer = threading.Timer(seconds, self.control, ("kill", node))
        killer.start()
        yield
        killer.join()
        self.control("start", node)
