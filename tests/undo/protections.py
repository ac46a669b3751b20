"""The properties that the model turns on, one after the other. None may weaken afterwards."""
import datetime
import json
import os

from undo.sites import run

BUCKET = {"Bucket": "docs"}


class Listed:
    """A setting of a directory, which a command lists."""

    def __init__(self, path, setting, listing, is_sent=True):
        self.path, self.setting, self.listing, self.is_sent = path, setting, listing, is_sent

    def add(self, site):
        site.gabion(*self.setting.format(self.path).split())

    def check(self, site):
        said = site.gabion(*self.listing.split())
        assert any(self.path in line.split() and "removed" not in line
                   for line in said.splitlines()), f"{self.listing} lacks {self.path}: {said}"


class Policy:
    def __init__(self, path, flag, is_sent):
        self.path, self.flag, self.is_sent = path, flag, is_sent

    def add(self, site):
        site.gabion("policy", site.mount / self.path, f"default,{self.flag}", "-R")

    def check(self, site):
        top = site.reader / self.path
        for path in [top, *(top.rglob("*") if self.flag == "encrypted" else [])]:
            if not path.is_symlink():
                policy = os.getxattr(path, "gabion.policy").decode()
                assert self.flag in policy, f"{path} has the policy {policy}"


class Birth:
    """A file that no user changes."""

    is_sent = True

    def __init__(self, path):
        self.path, self.time = path, None

    def read(self, site):
        return run("stat", "-c", "%.9W", site.reader / self.path)

    def add(self, site):
        (site.mount / self.path).parent.mkdir()
        (site.mount / self.path).write_bytes(b"evidence")
        self.time = self.read(site)

    def check(self, site):
        assert self.read(site) == self.time, f"{self.path} has another birth time"


class Flag:
    is_sent = True

    def __init__(self, path, letter):
        self.path, self.letter = path, letter

    def add(self, site):
        run("chattr", f"+{self.letter}", site.mount / self.path)

    def check(self, site):
        said = run("lsattr", "-d", site.reader / self.path)
        assert self.letter in said.split()[0], said


class BucketSetting:
    is_sent = True

    def __init__(self, name, **arguments):
        self.name, self.arguments, self.value = name, arguments, None

    def read(self, site):
        value = getattr(site.s3, f"get_{self.name}")(**BUCKET)
        del value["ResponseMetadata"]
        return value

    def add(self, site):
        getattr(site.s3, f"put_{self.name}")(**BUCKET, **self.arguments)
        self.value = self.read(site)

    def check(self, site):
        assert (value := self.read(site)) == self.value, f"{value} instead of {self.value}"


class Lock:
    """A locked version. The bucket's lifecycle rule would delete it once it is noncurrent."""

    is_sent = True

    def __init__(self, key, **lock):
        self.version, self.lock = dict(BUCKET, Key=f"locked/{key}"), lock

    def add(self, site):
        reply = site.s3.put_object(**self.version, Body=b"evidence", **self.lock)
        self.version["VersionId"] = reply["VersionId"]

    def check(self, site):
        reply = site.s3.get_object(**self.version)
        assert reply["Body"].read() == b"evidence"
        assert self.lock.items() <= reply.items(), f"{self.version} lacks its lock: {reply}"
        try:
            site.s3.delete_object(**self.version)
        except site.s3.exceptions.ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied", error
        else:
            raise AssertionError(f"{self.version} could be deleted")


def new_lock(key, random):
    until = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)
    until += datetime.timedelta(days=2)
    return Lock(key, **random.choice([
        dict(ObjectLockLegalHoldStatus="ON"),
        dict(ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until),
        dict(ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until)]))


def initial():
    return [
        Listed("/data", "volume create {}", "volume list"),
        Listed("/data/ann", "volume create {}", "volume list"),
        Listed("/data", "trash set {} --keep 1d", "trash list --rules"),
        Birth("data/kept/file"),
        BucketSetting("bucket_versioning", VersioningConfiguration={"Status": "Enabled"}),
        BucketSetting("bucket_lifecycle_configuration", LifecycleConfiguration={"Rules": [
            {"Status": "Enabled", "Filter": {"Prefix": "locked/"},
             "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}]}),
    ]


def later():
    """The first snapshot has none of these."""
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::docs/secret"}
    return [
        Policy("data/ann", "encrypted", is_sent=True),
        Policy("data/bob", "zstd", is_sent=False),
        Flag("data/kept", "a"),
        Flag("data/kept/file", "i"),
        Listed("/data/ann", "quota set {} --bytes 1G", "quota list"),
        Listed("/data/bob/files", "quota set {} --files 9999", "quota list"),
        Listed("/data/bob", "trash set {} --keep 2d", "trash list --rules"),
        Listed("/data/bob", "snapshot schedule {} --daily 7", "snapshot schedule", is_sent=False),
        BucketSetting("bucket_acl", ACL="private"),
        BucketSetting("bucket_policy",
                      Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]})),
        BucketSetting("object_lock_configuration",
                      ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}),
    ]
