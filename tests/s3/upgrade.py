"""The phases of upgrade.sh, which share the file GABION_S3_STATE."""
import json
import os
import pathlib
from unittest import mock

import s3test
import sample_bucket

STATE = pathlib.Path(os.environ["GABION_S3_STATE"])
OLD_PUBLIC = ["kept", "restored", "closed", "moved", "folder/k"]


class Phase(s3test.TestCase):
    bucket = "old"
    directory = s3test.MOUNTED_BUCKETS / bucket

    @classmethod
    def setUpClass(cls):
        cls.endpoint = cls.enterClassContext(s3test.Gateway()).endpoint

    def connect(self, user):
        self.s3 = self.second = s3test.client(user, self.endpoint)

    def delete(self, key, **arguments):
        self.s3.delete_object(Bucket=self.bucket, Key=key, **arguments)

    def versions(self, key):
        reply = self.s3.list_object_versions(Bucket=self.bucket, Prefix=key)
        return [entry["VersionId"] for entry in reply.get("Versions", [])]


class Before(Phase):
    def setUp(self):
        self.connect(s3test.main_user())

    def test_write(self):
        self.s3.create_bucket(Bucket=self.bucket)
        with mock.patch.object(sample_bucket, "os") as system:  # for a small archive
            system.urandom = lambda size: (os.urandom(251) * (size // 251 + 1))[:size]
            sample_bucket.fill(self)
        (self.directory / "mount").unlink()
        (self.directory / "mount").write_bytes(b"again")
        for key in "mount", "private/k", "ordinary/k":
            self.put(key)
        for key in OLD_PUBLIC:
            self.put(key, ACL="public-read")
        (self.directory / "private").chmod(0o700)
        STATE.write_text(json.dumps([s3test.main_user(), sample_bucket.describe(self)]))
        (self.directory / "linked").write_bytes(b"mount")
        self.delete("linked", VersionId=self.put("linked")["VersionId"])


class After(Phase):
    def setUp(self):
        user, self.state = json.loads(STATE.read_text())
        self.connect(s3test.User(*user))

    def test_the_bucket_is_unchanged_and_usable(self):
        linked, = self.versions("linked")
        self.delete("linked", VersionId=linked)
        self.assertEqual(sample_bucket.describe(self), self.state)

        for name, stays in ("private", True), ("ordinary", False):
            self.delete(f"{name}/k")
            self.assertEqual((self.directory / name).exists(), stays)
        for key in "a/page", "mount":
            bodies = {version: self.get(key, VersionId=version) for version in self.versions(key)}
            latest = self.put(key)["VersionId"]
            for version, body in bodies.items():
                self.delete(key, VersionId=latest)
                latest = self.versions(key)[0]
                self.assertEqual((latest, self.get(key)), (version, body))

        if sample_bucket.has_trusted_xattrs():
            before = sample_bucket.describe(self)
            saved = self.temporary_directory() / "saved"
            s3test.run("cp", "-a", self.directory, saved)
            s3test.run("rm", "-r", self.directory)
            s3test.run("cp", "-a", saved, self.directory)
            self.assertEqual(sample_bucket.describe(self), before)

    def test_the_old_grants_last_until_a_mount_moves_or_closes_their_files(self):
        self.delete("restored", VersionId=self.put("restored")["VersionId"])
        (self.directory / "closed").chmod(0o600)
        for name in "moved", "folder":
            (self.directory / name).rename(self.directory / f"new-{name}")
        folder = self.versions("new-folder/k")[0]
        self.put("new-folder/k")
        (self.directory / "new-folder").rename(self.directory / "gone")
        self.assertEqual([s3test.request("GET", f"{self.endpoint}/{self.bucket}/{key}").status
                          for key in ("kept", "restored", "closed", "new-moved",
                                      f"new-folder/k?versionId={folder}")],
                         [200, 200, 403, 403, 403])

    def test_encryption_without_keys_is_refused_with_the_remedy(self):
        with self.assertFails(400, "InvalidRequest") as caught:
            self.put("k", b"1", ServerSideEncryption="AES256")
        self.assertIn("keys = FILE", caught.exception.response["Error"]["Message"])
        with self.assertFails(400, "InvalidRequest"):
            self.s3.put_bucket_encryption(Bucket=self.bucket, ServerSideEncryptionConfiguration={
                "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]})


if __name__ == "__main__":
    s3test.main()
