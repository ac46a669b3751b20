"""Locks, owners and rules through later changes, a failover and a failback.
properties.sh runs it."""
import datetime
import json
import os
import pathlib
import subprocess
import unittest
import unittest.mock

import botocore.exceptions

import s3test

ROOT = "/site/carried"
DOCS = {"Bucket": "docs"}
NOW = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)
HOLD = {"ObjectLockLegalHoldStatus": "ON"}


def period(mode, days):
    return dict(ObjectLockMode=mode, ObjectLockRetainUntilDate=NOW + datetime.timedelta(days))


class Site:
    def __init__(self, prefix, mount):
        self.cluster = os.environ[f"{prefix}_CLUSTER"]
        self.admin = os.environ[f"{prefix}_IDENTITY"]
        self.as_mirror = os.environ[f"{prefix}_MIRROR_IDENTITY"]
        self.root = pathlib.Path(os.environ[mount] + ROOT)

    def __call__(self, *arguments):
        return s3test.gabion(*arguments, "--cluster", self.cluster, "--identity", self.admin)

    def follow(self, source, *options):
        self("mirror", "add", f"{source.cluster}:{ROOT}", ROOT, *options,
             "--source-identity", self.as_mirror)

    def switch(self, source):
        self("mirror", "switch", ROOT, "--source-admin", source.admin,
             "--reverse-identity", source.as_mirror)

    def serve(self, test):
        with unittest.mock.patch.dict(os.environ, GABION_CLUSTER=self.cluster,
                                      GABION_IDENTITY=self.admin):
            self.gateway = test.enterContext(s3test.Gateway("--buckets", ROOT))
        self.ann, self.bob = self.user("ann"), self.user("bob")

    def user(self, name):
        keys = json.loads(self("s3", "user", "add", name, "--json"))
        return s3test.client(s3test.User(name, keys["access_key"], keys["secret_key"]),
                             self.gateway.endpoint)

    def await_writable(self):
        s3test.wait_until(lambda: subprocess.run(["touch", self.root], capture_output=True)
                          .returncode == 0, "the volume is writable")

    def pull(self, source):
        source("snapshot", "create", ROOT, s3test.unique("at"))
        self("mirror", "run", "--once")

    def receive(self, source, name, since, *options):
        source("snapshot", "create", ROOT, name)
        program = s3test.BUILD / "ctl/gabion"
        stream = subprocess.check_output(
            [program, "send", f"{ROOT}@{name}", "--since", since, "--cluster", source.cluster,
             "--identity", source.admin])
        subprocess.check_output([program, "receive", ROOT, "--force", "--cluster", self.cluster,
                                 "--identity", self.admin, *options], input=stream)

    def put(self, key, **arguments):
        version = self.ann.put_object(**DOCS, Key=key, Body=key.encode(), **arguments)["VersionId"]
        return dict(DOCS, Key=key, VersionId=version)

    def hold(self, version, status):
        self.ann.put_object_legal_hold(**version, LegalHold={"Status": status})

    def erase(self, version):
        self.hold(version, "OFF")
        self.ann.delete_object(**version, BypassGovernanceRetention=True)

    def retain(self, version, mode, days):
        self.ann.put_object_retention(**version, BypassGovernanceRetention=True, Retention={
            "Mode": mode, "RetainUntilDate": NOW + datetime.timedelta(days)})

    def lock(self, version):
        return {name: value for name, value in self.ann.head_object(**version).items()
                if name.startswith("ObjectLock")}

    def state(self):
        return [(entry["Key"], entry["IsLatest"], entry["Owner"]["ID"],
                 self.lock(dict(DOCS, Key=entry["Key"], VersionId=entry["VersionId"])))
                for entry in self.ann.list_object_versions(**DOCS)["Versions"]]

    def unpin(self, name):
        said = s3test.run(s3test.BUILD / "tests/mount/lift_retention", self.cluster, self.admin,
                          pathlib.Path(ROOT, name))
        assert said == "lifted\n", said


A = Site("GABION", "GABION_S3_MOUNT")
B = Site("GABION_SECOND", "GABION_SECOND_MOUNT")


class Carried(unittest.TestCase):
    maxDiff = None

    def assertDenied(self, call, **arguments):
        self.assertRaisesRegex(botocore.exceptions.ClientError, "AccessDenied", call, **arguments)

    def assertPinned(self, path):
        self.assertRaises(PermissionError, path.rename, f"{path}-moved")

    def begin_without_locks(self):
        """As a chain that an earlier release has begun."""
        A("volume", "create", ROOT)
        A.serve(self)
        A.ann.create_bucket(**DOCS, ObjectLockEnabledForBucket=True)
        A.ann.delete_public_access_block(**DOCS)
        self.held = A.put("a/b/held", GrantRead="id=bob", **HOLD)
        self.strict = A.put("strict", **period("COMPLIANCE", 2))
        self.mild = A.put("mild", **period("GOVERNANCE", 3))
        self.late = A.put("late")
        self.others = [A.put(key, **HOLD) for key in ("old/x/moved", "deleted", "written")]
        A("quota", "set", f"{ROOT}/docs/a", "--files", "99")
        B.follow(A, "--max-lock", "0")
        B.pull(A)
        self.assertNotIn("ann", B("s3", "user", "list") + B("client", "list"))
        self.assertIn("/docs/a", B("quota", "list"))
        B.serve(self)
        self.assertEqual(B.lock(self.held), {})
        B.follow(A, "--max-lock", "30d")
        B.pull(A)
        self.assertEqual(B.state(), A.state())

    def change_locks_and_rules(self):
        A.hold(self.late, "ON")
        A.retain(self.mild, "GOVERNANCE", 1)
        A.ann.put_object_acl(**self.mild, ACL="public-read")
        A.put("strict")
        for version in self.others:
            A.hold(version, "OFF")
        A.ann.delete_object(**self.others[1])
        (A.root / "docs/written").write_text("other bytes")
        for name in "old/x", "old", "a/b", "a", "":
            A.unpin(f"docs/{name}")
        for name in "a/b", "a", "":
            self.assertPinned(A.root / "docs" / name)
        (A.root / "docs/old").rename(A.root / "docs/new")
        A("quota", "remove", f"{ROOT}/docs/a")
        B("quota", "set", f"{ROOT}/docs/old", "--files", "99")
        B.pull(A)
        self.assertEqual(B.state(), A.state())
        self.assertEqual((B.root / "docs/written").read_text(), "other bytes")
        self.assertNotIn("/docs/a", B("quota", "list"))
        self.assertIn("/docs/new", B("quota", "list"))

    def abort_a_pipe(self):
        """The stream lacks only its end, so the new version has got its lock."""
        program = s3test.BUILD / "ctl/gabion"
        receive = [program, "receive", "/piped", "--cluster", B.cluster, "--identity", B.admin]
        A("snapshot", "create", ROOT, "one")
        self.long = A.put("far/long", **period("COMPLIANCE", 700))
        A.put("a/b/held")
        A("snapshot", "create", ROOT, "two")
        full, rest = (subprocess.check_output([program, "send", *words])
                      for words in ([f"{ROOT}@one"], [f"{ROOT}@two", "--since", "one"]))
        subprocess.check_output(receive, input=full)
        copy = B.root.parents[1] / "piped/docs"
        subprocess.run(receive, input=rest[:-1], capture_output=True)
        self.assertTrue((copy / "far/long").exists())
        B("receive", "/piped", "--abort")
        self.assertFalse((copy / "far").exists())
        self.assertRaises(PermissionError, (copy / "a/b/held").unlink)
        subprocess.check_output(receive, input=rest)
        self.assertRaises(PermissionError, (copy / "far/long").unlink)

    def use(self, site):
        site("mirror", "promote", ROOT)
        site.await_writable()
        self.assertEqual([entry["Name"] for entry in site.ann.list_buckets()["Buckets"]], ["docs"])
        self.assertEqual(site.bob.get_object(**self.held)["Body"].read(), b"a/b/held")
        self.assertDenied(site.bob.get_object, **self.strict)
        for version in self.held, self.strict:
            self.assertDenied(site.ann.delete_object, **version, BypassGovernanceRetention=True)
        for path in site.root / "docs/far", site.root.parent:
            self.assertPinned(path)

    def erase_between_switches(self):
        versions = [A.put("private", **HOLD), A.put("private", **period("GOVERNANCE", 3))]
        B.follow(A, "--force")
        B.switch(A)
        self.assertEqual([A.lock(version) for version in versions], [HOLD, period("GOVERNANCE", 3)])
        B.await_writable()
        for version in versions:
            B.erase(version)
        A.switch(B)
        self.assertNotIn("private", [entry[0] for entry in A.state()])

    def erase_between_pipes(self):
        """A site can end only a hold that it has received."""
        A.await_writable()
        version = A.put("piped", **HOLD)
        A("snapshot", "create", ROOT, "parted")
        B("mirror", "run", "--once")
        B("mirror", "promote", ROOT)
        B.await_writable()
        B.erase(version)
        A.receive(B, "back", "parted")
        self.assertNotIn("piped", [entry[0] for entry in A.state()])
        version = A.put("unsent", **HOLD)
        B.receive(A, "lockless", "back", "--max-lock", "0")
        B.ann.delete_object(**version)
        A.receive(B, "again", "lockless")
        self.assertEqual(A.lock(version), HOLD)

    def test_failover_and_failback(self):
        self.begin_without_locks()
        self.change_locks_and_rules()
        self.abort_a_pipe()
        erased = A.put("erased", **HOLD)
        renewed = A.put("renewed", **HOLD)
        B.pull(A)
        self.assertEqual((B.lock(self.long)["ObjectLockRetainUntilDate"] - NOW).days, 30)
        self.use(B)
        new = B.put("mild", GrantRead="id=bob", **HOLD)
        B.hold(self.late, "OFF")
        B.erase(erased)
        A.ann.put_object_tagging(**erased, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        B.erase(renewed)
        A.hold(renewed, "OFF")
        A.hold(renewed, "ON")
        B.retain(self.strict, "COMPLIANCE", 9)
        A.follow(B)
        A.pull(B)
        self.use(A)
        self.assertEqual(A.lock(renewed), HOLD)
        A.erase(renewed)
        self.assertEqual(A.lock(self.long), period("COMPLIANCE", 700))
        B.retain(self.long, "COMPLIANCE", 700)
        self.assertEqual(A.state(), B.state())
        A.bob.head_object(**new)
        A("s3", "user", "remove", "bob")
        self.assertDenied(A.user("bob").get_object, **new)
        self.erase_between_switches()
        self.erase_between_pipes()


if __name__ == "__main__":
    s3test.main()
