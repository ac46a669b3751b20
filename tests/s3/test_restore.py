"""Copying a bucket out of a mount and back, as root."""
import errno
import os
import subprocess
import unittest

import s3test
import sample_bucket
from s3test import run

XATTR = "trusted.gabion.s3"


@unittest.skipUnless(sample_bucket.has_trusted_xattrs(), "needs root")
class Restore(s3test.TestCase):
    def copy_out_and_back(self, *command):
        saved = self.temporary_directory() / "saved"
        run(*command, f"{self.directory}/", saved)
        run("rm", "-r", self.directory)
        run(*command, f"{saved}/", self.directory)

    def test_a_bucket_comes_back_whole(self):
        sample_bucket.fill(self)
        self.put("encrypted", b"1", ServerSideEncryption="AES256")
        self.put("edited", b"old", Metadata={"md5": "old"}, Tagging="a=b")
        (self.directory / "edited").write_bytes(b"new")
        before = sample_bucket.describe(self)
        for command in ["cp", "-a"], ["rsync", "-aX"]:
            self.copy_out_and_back(*command)
            self.assertEqual(sample_bucket.describe(self), before, command)
        added = [{"Key": "undeleted", **self.put("undeleted")}]
        for entry in added + before["Versions"] + before["DeleteMarkers"]:
            self.s3.delete_object(Bucket=self.bucket, Key=entry["Key"],
                                  VersionId=entry["VersionId"])
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_objects_come_back_from_the_trash(self):
        s3test.gabion("trash", "set", self.directory, "--keep", "1d")
        self.addCleanup(s3test.gabion, "trash", "set", self.directory, "--off")
        bodies = {"a/b/small": b"1", "large": os.urandom(300000)}
        etags = {}
        for key, body in bodies.items():
            self.put(key, b"replaced")
            etags[key] = self.put(key, body, Metadata={"note": key})["ETag"]
        self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": k} for k in bodies]})
        s3test.gabion("trash", "restore", self.directory)
        for key, body in bodies.items():
            got = self.s3.get_object(Bucket=self.bucket, Key=key)
            self.assertEqual((got["Body"].read(), got["ETag"], got["Metadata"]),
                             (body, etags[key], {"note": key}))
        s3test.gabion("trash", "restore", self.directory / "large")
        self.assertEqual([path.read_bytes() for path in self.directory.glob("large.restored-*")],
                         [b"replaced"])
        self.check_purged_versions_come_back()

    def check_purged_versions_come_back(self):
        def versions():
            listing = self.s3.list_object_versions(Bucket=self.bucket, Prefix="v")
            return [(entry["Key"], entry["VersionId"], entry["IsLatest"])
                    for entry in listing["DeleteMarkers"] + listing["Versions"]]

        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        for key in ["v/kept", "v/deleted"] * 3:
            self.put(key)
        self.s3.delete_object(Bucket=self.bucket, Key="v/deleted")
        before = versions()
        for order in before, before[::-1]:
            self.s3.delete_objects(Bucket=self.bucket, Delete={
                "Objects": [{"Key": key, "VersionId": version} for key, version, _ in order]})
            s3test.gabion("trash", "restore", self.directory)
            self.assertEqual(versions(), before)

    def test_a_bucket_comes_back_from_a_snapshot(self):
        sample_bucket.fill(self)
        self.put("encrypted", b"1", ServerSideEncryption="AES256")
        before = sample_bucket.describe(self)
        snapshot, saved = f"{self.directory}@s", self.temporary_directory() / "saved"
        s3test.gabion("snapshot", "create", self.directory, "s")
        self.addCleanup(s3test.gabion, "snapshot", "delete", snapshot)
        (self.directory / "encrypted").write_bytes(b"2")
        self.put("undeleted", b"later")
        run("cp", "-a", self.directory / ".snapshots/s", saved)
        previous = s3test.gabion("snapshot", "rollback", snapshot).split()[-1]
        s3test.gabion("snapshot", "delete", previous)
        self.assertEqual(sample_bucket.describe(self), before)
        restore = [s3test.BUILD / "ctl/gabion", "snapshot", "restore", snapshot]
        for command in restore, ["cp", "-a", saved]:
            run("rm", "-r", self.directory)
            run(*command, self.directory)
            self.assertEqual(sample_bucket.describe(self), before, command)

    def test_a_bucket_comes_back_from_streams(self):
        def send(name, *options):
            s3test.gabion("snapshot", "create", self.directory, name)
            return subprocess.check_output(
                [gabion, "send", f"{self.directory}@{name}", "--plaintext", *options])

        def delete_snapshots():
            for name in os.listdir(self.directory / ".snapshots"):
                s3test.gabion("snapshot", "delete", f"{self.directory}@{name}")

        gabion = s3test.BUILD / "ctl/gabion"
        self.addCleanup(delete_snapshots)
        sample_bucket.fill(self)
        self.put("tagged", b"1")
        self.put("edited", b"old", Metadata={"md5": "old"})
        streams = [send("a")]
        self.put("encrypted", b"1", ServerSideEncryption="AES256")
        self.put("undeleted", b"later")
        self.s3.put_object_tagging(Bucket=self.bucket, Key="tagged",
                                   Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        (self.directory / "edited").write_bytes(b"new")
        streams.append(send("b", "--since", "a"))
        before = sample_bucket.describe(self)
        delete_snapshots()
        run("rm", "-r", self.directory)
        for stream in streams:
            subprocess.check_output([gabion, "receive", self.directory], input=stream)
        self.assertEqual(sample_bucket.describe(self), before)

    def test_a_rollback_skips_locked_objects(self):
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        directory = s3test.MOUNTED_BUCKETS / self.bucket
        s3test.gabion("snapshot", "create", directory, "s")
        self.put("locked", b"1", ObjectLockLegalHoldStatus="ON")
        self.put("other", b"2")
        with self.assertRaisesRegex(AssertionError, "(?s)with 1: .*/locked: Operation not perm"):
            s3test.gabion("snapshot", "rollback", f"{directory}@s")
        for name in os.listdir(directory / ".snapshots"):
            s3test.gabion("snapshot", "delete", f"{directory}@{name}")
        self.assertEqual(self.get("locked"), b"1")
        self.assertFalse((directory / "other").exists())

    def test_a_rollback_brings_back_locked_keys(self):
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        directory = s3test.MOUNTED_BUCKETS / self.bucket
        keys = ["a/b/deleted", "overwritten", "locked-later"]
        held = {"ObjectLockLegalHoldStatus": "ON"}
        old = {key: self.put(key, b"old", **lock)["VersionId"]
               for key, lock in zip(keys, [held, held, {}])}
        s3test.gabion("snapshot", "create", directory, "s")
        self.s3.delete_object(Bucket=self.bucket, Key=keys[0])
        s3test.gabion("snapshot", "rollback", f"{directory}@s")
        self.assertRaises(PermissionError, (directory / "a").rename, directory / "moved")
        new = self.put(keys[1], b"new", ObjectLockLegalHoldStatus="ON")["VersionId"]
        self.s3.put_object_legal_hold(Bucket=self.bucket, Key=keys[2], LegalHold={"Status": "ON"})
        self.s3.delete_object(Bucket=self.bucket, Key=keys[2])
        with self.assertRaisesRegex(AssertionError, "(?s)with 1: .*/versions/"):
            s3test.gabion("snapshot", "rollback", f"{directory}@s")
        for name in os.listdir(directory / ".snapshots"):
            s3test.gabion("snapshot", "delete", f"{directory}@{name}")
        for key in keys:
            self.assertEqual(self.get(key), b"old")
            self.put(key, b"later")
            self.assertEqual(self.get(key, VersionId=old[key]), b"old")
        for key, version in [*old.items(), (keys[1], new)]:
            with self.assertFails(403):
                self.s3.delete_object(Bucket=self.bucket, Key=key, VersionId=version)

    def test_encryption_lock_and_lifecycle_settings_come_back(self):
        self.enable_versioning()
        self.s3.put_bucket_encryption(Bucket=self.bucket, ServerSideEncryptionConfiguration={
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]})
        self.put("k", b"1")
        self.s3.put_object_lock_configuration(Bucket=self.bucket, ObjectLockConfiguration={
            "ObjectLockEnabled": "Enabled",
            "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}})
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket, LifecycleConfiguration={
            "Rules": [{"Status": "Enabled", "Prefix": "tmp/", "Expiration": {"Days": 9}}]})
        before = sample_bucket.describe(self)
        self.copy_out_and_back("cp", "-a")
        self.assertEqual(sample_bucket.describe(self), before)
        self.assertIn(b"encrypted", os.getxattr(self.directory, "gabion.policy"))
        self.put("locked", b"1")
        self.assertRaises(PermissionError, (self.directory / "locked").unlink)

    def test_an_upload_continues(self):
        def parts():
            yield b"part"
            self.copy_out_and_back("cp", "-a")
        self.put_parts("k", parts())
        self.assertEqual(self.get("k"), b"part")

    def test_a_copy_with_other_bytes_is_another_version(self):
        self.enable_versioning()
        saved = self.temporary_directory() / "k"
        for body in b"new", b"longer":
            old = self.put("k", b"old", Metadata={"md5": "old"})
            run("cp", "-a", self.directory / "k", saved)
            saved.write_bytes(body)
            run("cp", "-a", saved, self.directory / "k")
            new = self.second.head_object(Bucket=self.bucket, Key="k")
            self.assertEqual(new["Metadata"], s3test.mount_metadata(self.directory / "k"))
            for name in "ETag", "VersionId":
                self.assertNotEqual(new[name], old[name])

    def test_a_version_without_an_md5_is_verified_too(self):
        self.enable_versioning()
        path, saved = self.directory / "k", self.temporary_directory() / "k"
        for size in 3, 17 * s3test.MIB:
            self.put("k")
            os.truncate(path, size)
            version = self.second.head_object(Bucket=self.bucket, Key="k")["VersionId"]
            run("cp", "-a", path, saved)
            run("cp", "-a", saved, path)
            self.second.head_object(Bucket=self.bucket, Key="k", VersionId=version)
            saved.write_bytes(bytes(size - 1) + b"x")
            run("cp", "-a", saved, path)
            self.assertNotEqual(self.second.head_object(Bucket=self.bucket, Key="k")["VersionId"],
                                version)
            self.assertTrue(self.get("k", VersionId=version) == bytes(size))

    def test_a_restored_copy_of_a_locked_version_can_be_locked_and_replaced(self):
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        path, saved = s3test.MOUNTED_BUCKETS / self.bucket / "k", self.temporary_directory() / "k"
        name = dict(Bucket=self.bucket, Key="k")
        version = self.put("k", b"old", ObjectLockLegalHoldStatus="ON")["VersionId"]
        run("cp", "-a", path, saved)
        for _ in range(2):  # the second time, its entry is not the newest
            self.s3.delete_object(**name)
            run("cp", "-a", saved, path)
            self.s3.put_object_legal_hold(**name, LegalHold={"Status": "ON"})
            self.assertRaises(PermissionError, path.unlink)
            self.put("k", b"new")
            self.assertEqual(self.get("k", VersionId=version), b"old")

    def test_files_from_elsewhere_leave_the_settings_alone(self):
        self.enable_versioning()
        self.put("sub/k")
        for source in self.directory / "sub", self.temporary_directory():
            run("rsync", "-aX", f"{source}/", self.directory)
            self.assertEqual(self.s3.get_bucket_versioning(Bucket=self.bucket)["Status"], "Enabled")

    def test_another_bucket_leaves_versioning_and_locks_alone(self):
        name = self.new_bucket(ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockEnabled": "Enabled",
                "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
        self.s3.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration=lock)
        for source in self.bucket, self.new_bucket(ObjectLockEnabledForBucket=True):
            run("rsync", "-aX", f"{source}/", name, cwd=s3test.MOUNTED_BUCKETS)
            self.assertEqual(self.s3.get_bucket_versioning(Bucket=name).get("Status"), "Enabled")
            self.assertEqual(
                self.s3.get_object_lock_configuration(Bucket=name)["ObjectLockConfiguration"], lock)

    def test_a_copy_into_another_bucket_adds_to_its_versions(self):
        def fill(mark):
            self.bucket = self.new_bucket()
            directory = s3test.MOUNTED_BUCKETS / self.bucket
            bodies = [mark + str(i).encode() for i in range(4)]
            self.put("k", bodies[0])
            self.enable_versioning()
            self.put("k", bodies[1])
            for body in bodies[2:]:
                (directory / "k").write_bytes(body)
            self.put("first", b"1")
            (directory / "written").write_bytes(mark)
            (directory / "written").write_bytes(mark + b"!")
            return directory, {*bodies[1:], mark, mark + b"!", b"1"}

        source, added = fill(b"source")
        saved = self.temporary_directory() / "saved"
        run("cp", "-a", source, saved)
        for command in ["cp", "-a"], ["rsync", "-aXI"]:
            target, own = fill(b"own")
            for origin in source, source, saved:
                run(*command, f"{origin}/.", target)
                versions = self.s3.list_object_versions(Bucket=self.bucket)["Versions"]
                self.assertEqual({self.get(entry["Key"], VersionId=entry["VersionId"])
                                  for entry in versions if entry["VersionId"] != "null"},
                                 own | added, command)
                self.assertIn(b"own0", [path.read_bytes()
                                        for path in target.glob(".gabion-s3/versions/*")])

    def test_only_root_has_the_attribute(self):
        self.put("k")
        path = self.directory / "k"
        value = os.getxattr(path, XATTR)
        self.directory.chmod(0o755)
        os.chown(path, 2001, 2001)
        owner = dict(user=2001, cwd=self.directory)
        self.assertEqual(run("getfattr", "-m-", "k", **owner), "")
        result = subprocess.run(["setfattr", "-n", XATTR, "-v", f"0x{value.hex()}", "k"],
                                capture_output=True, env=os.environ | {"LC_ALL": "C"}, **owner)
        self.assertIn(b"not permitted", result.stderr)
        top = os.environ["GABION_S3_MOUNT"]
        self.assertNotIn(XATTR, os.listxattr(top))
        for code, call, *arguments in [(errno.ENODATA, os.getxattr, top, XATTR),
                                       (errno.EPERM, os.setxattr, top, XATTR, value),
                                       (errno.EINVAL, os.setxattr, self.directory, XATTR, value),
                                       (errno.EINVAL, os.setxattr, path, XATTR, value[:-1])]:
            with self.assertRaises(OSError) as caught:
                call(*arguments)
            self.assertEqual(caught.exception.errno, code)


if __name__ == "__main__":
    s3test.main()
