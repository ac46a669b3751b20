"""What the S3 tests share: users, clients, raw requests, gateways and a base class.

run.sh starts a cluster and sets these variables. To run one file against a cluster that
is already up, set them yourself and run `/usr/bin/python3 tests/s3/test_AREA.py`.

    GABION_BUILD          the build folder
    GABION_CLUSTER        the nodes, as for `gabion`; with TLS, also set GABION_IDENTITY
    GABION_S3_ENDPOINTS   http://127.0.0.1:PORT of one or two gateways, separated by a comma
    GABION_S3_MOUNT       where the root of the filesystem is mounted
    GABION_S3_DISKS       the folder that contains the nodes' data; the nodes need keys
    GABION_S3_BUCKETS     the gateways' --buckets (default: /buckets)

Files run side by side, so each test uses its own buckets and each file its own users.
"""
import atexit
import collections
import contextlib
import functools
import http.client
import json
import os
import pathlib
import re
import secrets
import subprocess
import tempfile
import time
import unittest
import urllib.parse

import boto3
import botocore.auth
import botocore.awsrequest
import botocore.config
import botocore.credentials
import botocore.exceptions

# No client may use the caller's credentials, configuration or proxy.
for _name in list(os.environ):
    if _name.startswith(("AWS_", "RCLONE_", "RESTIC_")) or _name.lower().endswith("_proxy"):
        del os.environ[_name]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull,
                  AWS_SHARED_CREDENTIALS_FILE=os.devnull, BOTO_CONFIG=os.devnull)

BUILD = pathlib.Path(os.environ["GABION_BUILD"]).resolve()
ENDPOINT = os.environ["GABION_S3_ENDPOINTS"].split(",")[0]
SECOND_ENDPOINT = os.environ["GABION_S3_ENDPOINTS"].split(",")[-1]
BUCKETS = os.environ.get("GABION_S3_BUCKETS", "/buckets")
MOUNTED_BUCKETS = pathlib.Path(os.environ["GABION_S3_MOUNT"] + BUCKETS)
REGION = "us-east-1"
TIMEOUT = 120  # seconds for any one step, on an overloaded machine
MIB = 1 << 20

User = collections.namedtuple("User", "name access_key secret_key")
Response = collections.namedtuple("Response", "status headers body")


def sized(short, long):
    """The value for the form that is running: see docs/testing.md."""
    return long if os.environ.get("GABION_TEST_LONG") else short


def unique(prefix):
    """A name for a bucket or a user that no other test has."""
    return f"{prefix}-{secrets.token_hex(5)}"


def wait_until(condition, what):
    """Poll until `condition()` is true, and return its value."""
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.1)
    return value


def mount_metadata(path):
    """The user metadata of a file that a mount has written."""
    return {"mtime": "%d.%09d" % divmod(path.stat().st_mtime_ns, 10**9)}


def run(*command, **options):
    """Run a command that must succeed, and return its output."""
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                            stdin=subprocess.DEVNULL, timeout=sized(2, 10) * TIMEOUT, **options)
    assert result.returncode == 0, f"{command} exited with {result.returncode}: {result.stderr}"
    return result.stdout


def gabion(*arguments):
    return run(BUILD / "ctl/gabion", *arguments)


def encrypt(path):
    gabion("policy", path, "default,encrypted")


def files_containing(text):
    """The files of the nodes that contain these bytes. Files may vanish meanwhile."""
    command = ["grep", "-rlaFs", "-e", text, os.environ["GABION_S3_DISKS"]]
    return subprocess.run(command, stdout=subprocess.PIPE, timeout=10 * TIMEOUT,
                          env=os.environ | {"LC_ALL": "C"}).stdout.splitlines()


def new_user(*options):
    """Add a user, with options of `gabion s3 user add`."""
    name = unique("user")
    keys = json.loads(gabion("s3", "user", "add", name, "--json", *options))
    return User(name, keys["access_key"], keys["secret_key"])


@functools.cache
def main_user():
    """The owner of the tests' buckets. It has the uid of this process."""
    return new_user("--owner", f"{os.getuid()}:{os.getgid()}")


@functools.cache
def other_user():
    """A user who has no rights in those buckets."""
    return new_user("--owner", "4242:4243")


_session = boto3.session.Session()


def client(user, endpoint=ENDPOINT, verify=None, **config):
    """A boto3 client that does not retry. The user None is anonymous."""
    settings = dict(retries={"total_max_attempts": 1}, read_timeout=TIMEOUT,
                    max_pool_connections=32, s3={"addressing_style": "path"})
    keys = {}
    if user is None:
        settings["signature_version"] = botocore.UNSIGNED
    else:
        keys = dict(aws_access_key_id=user.access_key, aws_secret_access_key=user.secret_key)
    return _session.client("s3", region_name=REGION, endpoint_url=endpoint, verify=verify,
                           config=botocore.config.Config(**settings | config), **keys)


def sign(user, method, url, headers=None, body=b""):
    """Return the headers with those of Signature V4 added."""
    message = botocore.awsrequest.AWSRequest(method, url, headers, body)
    credentials = botocore.credentials.Credentials(user.access_key, user.secret_key)
    botocore.auth.S3SigV4Auth(credentials, "s3", REGION).add_auth(message)
    return dict(message.headers)


def request(method, target, headers=None, body=b"", user=None, endpoint=ENDPOINT):
    """Send a request as it is, signed if there is a user. `target` is a URL or /PATH?QUERY."""
    url = endpoint + target if target.startswith("/") else target
    host = urllib.parse.urlsplit(url).netloc
    if user is not None:
        headers = sign(user, method, url, headers, body)
    with contextlib.closing(http.client.HTTPConnection(host, timeout=TIMEOUT)) as connection:
        connection.request(method, url.partition(host)[2], body, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())


def error_code(response):
    """The code in the body of a Response, or None."""
    match = re.search(rb"<Code>(\w+)</Code>", response.body)
    return match and match[1].decode()


class Gateway:
    """A gateway with its own options, for a `with` block. It must exit with status 0."""

    def __init__(self, *options, prefix=()):
        self._log = tempfile.NamedTemporaryFile()
        command = [BUILD / "gateway/gabion-s3", "--cluster", os.environ["GABION_CLUSTER"],
                   "--listen", "127.0.0.1:0", "--buckets", BUCKETS, *options]
        if "GABION_IDENTITY" in os.environ:
            command += ["--identity", os.environ["GABION_IDENTITY"]]
        self.process = subprocess.Popen([*prefix, *command], stdout=self._log, stderr=self._log)
        atexit.register(self.process.kill)
        wait_until(self._is_ready, "the gateway is ready")
        self.port = int(re.search(r" listening .*port=(\d+)", self.log())[1])
        scheme = "https" if "--tls-certificate" in options else "http"
        self.endpoint = f"{scheme}://127.0.0.1:{self.port}"

    def _is_ready(self):
        assert self.process.poll() is None, f"the gateway did not start: {self.log()}"
        return re.search(r" ready\b", self.log())

    def log(self):
        """Its standard output and error so far."""
        return pathlib.Path(self._log.name).read_text(errors="replace")

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        with self._log:
            self.process.terminate()
            status = self.process.wait(TIMEOUT)
            assert status == 0, f"the gateway exited with {status}: {self.log()}"


class TestCase(unittest.TestCase):
    """Gives each test a new bucket.

    user, s3, second    its owner, and that user's clients of the two gateways
    bucket, directory   its name, and its path on the mount
    """

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.user = main_user()
        cls.s3 = client(cls.user)
        cls.second = client(cls.user, SECOND_ENDPOINT)
        cls.addClassCleanup(cls.s3.close)
        cls.addClassCleanup(cls.second.close)

    def setUp(self):
        self.bucket = self.new_bucket()
        self.directory = MOUNTED_BUCKETS / self.bucket

    def new_bucket(self, **arguments):
        name = unique("test")
        self.s3.create_bucket(Bucket=name, **arguments)
        return name

    def allow_public(self):
        """Lift the block with which a bucket begins."""
        self.s3.delete_public_access_block(Bucket=self.bucket)

    def open_to_all(self):
        self.allow_public()
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")

    def temporary_directory(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def put(self, key, body=b"", **arguments):
        return self.s3.put_object(Bucket=self.bucket, Key=key, Body=body, **arguments)

    def get(self, key, **arguments):
        """The bytes of an object, through the second gateway."""
        return self.second.get_object(Bucket=self.bucket, Key=key, **arguments)["Body"].read()

    def keys(self, **arguments):
        """All keys of the bucket, through the second gateway."""
        paginator = self.second.get_paginator("list_objects_v2")
        return [entry["Key"] for page in paginator.paginate(Bucket=self.bucket, **arguments)
                for entry in page.get("Contents", [])]

    def enable_versioning(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})

    def put_parts(self, key, bodies, **arguments):
        """Upload in parts, and return the reply of the completion."""
        upload = dict(Bucket=self.bucket, Key=key)
        upload["UploadId"] = self.s3.create_multipart_upload(**upload, **arguments)["UploadId"]
        parts = [{"PartNumber": number,
                  "ETag": self.s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
                 for number, body in enumerate(bodies, 1)]
        return self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    @contextlib.contextmanager
    def assertFails(self, status, code=None):
        """The boto3 call in the `with` block must get this error."""
        with self.assertRaises(botocore.exceptions.ClientError) as caught:
            yield caught
        response = caught.exception.response
        self.assertEqual((response["ResponseMetadata"]["HTTPStatusCode"],
                          code and response["Error"]["Code"]), (status, code), response["Error"])

    def assertError(self, response, status, code):
        """The Response of request() must be this error."""
        self.assertEqual((response.status, error_code(response)), (status, code), response.body)


def main():
    """Run the tests of a file. boto3 keeps connections open, which is not worth a warning."""
    unittest.main(warnings="ignore")
