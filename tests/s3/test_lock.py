"""Object lock, through S3 and against a mount."""

import concurrent.futures
import datetime
import json
import os
import random
import re
import shutil
import subprocess
import unittest

import s3test
from s3test import MIB, run, wait_until

HISTORY = ".gabion-s3/versions"


def after(**duration):
    now = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=123000)
    return now + datetime.timedelta(**duration)


def locked(mode="COMPLIANCE", until=None):
    return dict(ObjectLockMode=mode, ObjectLockRetainUntilDate=until or after(days=1))


class LockTestCase(s3test.TestCase):
    def new_bucket(self, **arguments):
        return super().new_bucket(**{"ObjectLockEnabledForBucket": True} | arguments)

    def set_default(self, **retention):
        self.s3.put_object_lock_configuration(Bucket=self.bucket, ObjectLockConfiguration={
            "ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": retention}})

    def delete(self, key, version=None, client=None, **arguments):
        arguments |= {"VersionId": version} if version else {}
        return (client or self.s3).delete_object(Bucket=self.bucket, Key=key, **arguments)

    def retain(self, key, mode, until, client=None, **arguments):
        (client or self.s3).put_object_retention(
            Bucket=self.bucket, Key=key, Retention={"Mode": mode, "RetainUntilDate": until},
            **arguments)

    def hold(self, key, status, **arguments):
        self.s3.put_object_legal_hold(Bucket=self.bucket, Key=key, LegalHold={"Status": status},
                                      **arguments)

    def head(self, key, client=None):
        return (client or self.second).head_object(Bucket=self.bucket, Key=key)

    def versions(self, kind="Versions"):
        return [{"Key": entry["Key"], "VersionId": entry["VersionId"]}
                for entry in self.s3.list_object_versions(Bucket=self.bucket).get(kind, [])]

    def assertDenied(self):
        return self.assertFails(403, "AccessDenied")

    def assertSurvivesRemoval(self):
        result = subprocess.run(["rm", "-rf", self.directory], capture_output=True,
                                timeout=s3test.TIMEOUT)
        self.assertEqual(result.returncode, 1)


class Requests(LockTestCase):
    def test_only_a_versioned_bucket_has_locks(self):
        with self.assertFails(409, "InvalidBucketState"):
            self.s3.put_bucket_versioning(Bucket=self.bucket,
                                          VersioningConfiguration={"Status": "Suspended"})
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=False)
        with self.assertFails(400, "InvalidRequest"):
            self.put("key", **locked())
        with self.assertFails(409, "InvalidBucketState"):
            self.set_default(Mode="GOVERNANCE", Days=1)
        self.put("old", b"null")
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        self.set_default(Mode="GOVERNANCE", Days=1)
        self.hold("old", "ON")
        self.put("old", b"new")
        with self.assertDenied():
            self.delete("old", "null")
        self.assertEqual(self.get("old", VersionId="null"), b"null")

    def test_a_lock_that_cannot_be_given_is_refused(self):
        for key, arguments in [("key", {"ObjectLockMode": "COMPLIANCE"}), ("key", locked("other")),
                               ("key", locked(until=after(days=-1))), ("folder/", locked()),
                               ("key", {"ObjectLockLegalHoldStatus": "on"})]:
            with self.subTest(key=key, arguments=arguments), self.assertFails(400):
                self.put(key, **arguments)
        self.assertEqual(self.keys(), [])

    def test_no_element_of_a_protection_or_deletion_is_ignored(self):
        """Each document gets an unknown element in each place, and each value twice."""
        date = after(days=1).strftime("%FT%TZ")
        self.put("key")
        for target, path, content in [
                ("/key?retention", "Retention",
                 f"<Mode>GOVERNANCE</Mode><RetainUntilDate>{date}</RetainUntilDate>"),
                ("/key?legal-hold", "LegalHold", "<Status>ON</Status>"),
                ("/key?tagging", "Tagging/TagSet/Tag", "<Key>a</Key><Value>b</Value>"),
                ("/key?acl", "AccessControlPolicy/AccessControlList", ""),
                ("?object-lock", "ObjectLockConfiguration",
                 "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                 "<Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"),
                ("?versioning", "VersioningConfiguration", "<Status>Enabled</Status>"),
                ("?lifecycle", "LifecycleConfiguration/Rule",
                 "<Status>Enabled</Status><Prefix>a</Prefix>"
                 "<Expiration><Days>9</Days></Expiration>"),
                ("?encryption",
                 "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault",
                 "<SSEAlgorithm>AES256</SSEAlgorithm>"),
                ("?ownershipControls", "OwnershipControls/Rule",
                 "<ObjectOwnership>ObjectWriter</ObjectOwnership>"),
                ("?publicAccessBlock", "PublicAccessBlockConfiguration",
                 "<BlockPublicAcls>true</BlockPublicAcls>"),
                ("?delete", "Delete/Object", "<Key>key</Key>"),
                ("-new", "CreateBucketConfiguration", "")]:
            for name in reversed(path.split("/")):
                content = f"<{name}>{content}</{name}>"
            edits = [(end.start(), "<EventHold>ON</EventHold>")
                     for end in re.finditer("</", content)]
            edits += [(leaf.start(), leaf[0]) for leaf in re.finditer(r"<\w+>[^<]+</\w+>", content)]
            for offset, extra in edits + [(0, "")]:
                body = content[:offset] + extra + content[offset:]
                reply = s3test.request("POST" if target == "?delete" else "PUT",
                                       f"/{self.bucket}{target}", {}, body.encode(), self.user)
                self.assertEqual(reply.status, 400 if extra else 200, body)

    def test_compliance_only_grows(self):
        until = after(days=400 * 365)
        version = self.put("key", **locked())["VersionId"]
        self.retain("key", "COMPLIANCE", until)
        for mode, date in ("COMPLIANCE", after(days=2)), ("GOVERNANCE", until):
            with self.assertDenied():
                self.retain("key", mode, date, BypassGovernanceRetention=True)
        with self.assertDenied():
            self.delete("key", version, BypassGovernanceRetention=True)
        self.assertEqual(self.head("key")["ObjectLockRetainUntilDate"], until)

    def test_a_legal_hold_is_not_bypassed(self):
        version = self.put("a/" + "k" * 250, **locked("GOVERNANCE"))["VersionId"]
        key, = self.keys()
        marker = self.delete(key)["VersionId"]
        self.hold(key, "ON", VersionId=version)
        with self.assertDenied():
            self.delete(key, version, BypassGovernanceRetention=True)
        self.hold(key, "OFF", VersionId=version)
        with self.assertDenied():
            self.delete(key, version)
        self.delete(key, version, BypassGovernanceRetention=True)
        self.delete(key, marker)
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_a_default_period_is_not_rounded_up(self):
        self.set_default(Mode="COMPLIANCE", Days=1)
        fractions = set()
        for key in "abcd":
            self.put(key)
            fractions.add(self.head(key)["ObjectLockRetainUntilDate"].microsecond)
        self.assertNotEqual(fractions, {0})

    def test_the_default_covers_every_way_to_write(self):
        self.set_default(Mode="GOVERNANCE", Years=2)
        self.put("put", b"data")
        self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=f"{self.bucket}/put")
        for key, arguments in ("parts", {}), ("own", locked()):
            name = dict(Bucket=self.bucket, Key=key)
            name["UploadId"] = self.s3.create_multipart_upload(**name, **arguments)["UploadId"]
            etag = self.s3.upload_part(**name, PartNumber=1, Body=bytes(MIB))["ETag"]
            self.s3.complete_multipart_upload(
                **name, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        for key in "put", "copy", "parts":
            left = self.head(key)["ObjectLockRetainUntilDate"] - after()
            self.assertAlmostEqual(left.days, 730, delta=1)
        self.assertEqual(self.head("own")["ObjectLockMode"], "COMPLIANCE")

    def test_directories_are_pinned_while_other_requests_prune_them(self):
        def churn(i):
            client, key = (self.s3, self.second)[i % 2], f"a/b/{'k' * 220}{i}"
            version = client.put_object(Bucket=self.bucket, Key=key)["VersionId"]
            with self.assertDenied():
                self.delete(key, version, client)
            self.delete(key, version, client, BypassGovernanceRetention=True)

        self.set_default(Mode="GOVERNANCE", Days=1)
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            list(pool.map(churn, range(60)))
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_a_policy_limits_locks_and_bypasses(self):
        other = s3test.client(s3test.other_user())
        common = {"Principal": {"AWS": s3test.other_user().name}, "Effect": "Allow",
                  "Resource": f"arn:aws:s3:::{self.bucket}/*"}
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": [
            common | {"Action": ["s3:PutObject", "s3:GetObject", "s3:DeleteObjectVersion"]},
            common | {"Action": "s3:PutObjectRetention", "Condition": {
                "NumericLessThanEquals": {"s3:object-lock-remaining-retention-days": "10"}}}]}))
        version = self.put("key", **locked("GOVERNANCE"))["VersionId"]
        self.retain("key", "GOVERNANCE", after(days=9), other)
        with self.assertDenied():
            self.retain("key", "GOVERNANCE", after(days=11), other)
        with self.assertDenied():
            self.delete("key", version, other, BypassGovernanceRetention=True)
        for arguments in locked(until=after(days=11)), {"ObjectLockLegalHoldStatus": "ON"}:
            with self.assertDenied():
                other.put_object(Bucket=self.bucket, Key="new", **arguments)
        self.assertNotIn("ObjectLockMode", self.head("key", other))


class Mount(LockTestCase):
    def assertImmutable(self, path):
        other = self.directory / "other.tmp"
        other.write_bytes(b"other")
        for call, *arguments in [
                (open, path, "r+b"), (os.truncate, path, 0), (os.unlink, path), (os.chmod, path, 0),
                (os.rename, path, other), (os.rename, other, path),
                (os.link, path, self.directory / "link"),
                (os.rename, path.parent, path.parent.with_name("moved")),
                (os.rename, path.parent, s3test.MOUNTED_BUCKETS / s3test.unique("moved"))]:
            with self.subTest(call=call, arguments=arguments), self.assertRaises(PermissionError):
                call(*arguments)

    def test_a_mount_cannot_harm_a_version(self):
        body = random.randbytes(MIB)
        self.put("a/b/key", body, **locked())
        self.delete("a/b/key", self.delete("a/b/key")["VersionId"])
        for path in self.directory / "a/b/key", *(self.directory / HISTORY).iterdir():
            self.assertImmutable(path)
        for path in self.directory / ".gabion-s3", self.directory, s3test.MOUNTED_BUCKETS:
            with self.assertRaises(PermissionError):
                path.rename(f"{path}-moved")
        self.assertSurvivesRemoval()
        self.assertTrue(self.get("a/b/key") == body)

    def await_default(self, *keys):
        wait_until(lambda: all("ObjectLockMode" in self.head(key) for key in keys),
                   f"{keys} are locked")

    def test_the_default_begins_at_the_close_under_a_final_name(self):
        source, outside = self.temporary_directory(), self.new_bucket()
        (source / "sub").mkdir()
        (source / "sub/file").write_bytes(b"data")
        # Another bucket's default makes the gateway follow the feed already.
        followed = self.new_bucket(ObjectLockEnabledForBucket=True)
        self.s3.put_object_lock_configuration(
            Bucket=followed,
            ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": {
                "DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}})
        # The kernel releases a file after close() has returned, so wait for a later one.
        for bucket in outside, followed:
            (s3test.MOUNTED_BUCKETS / bucket / "earlier").write_bytes(b"data")
        run("sync", s3test.MOUNTED_BUCKETS / followed / "earlier")
        wait_until(lambda: "ObjectLockMode" in self.s3.head_object(Bucket=followed, Key="earlier"),
                   "the closes are recorded")
        (s3test.MOUNTED_BUCKETS / outside / "earlier").rename(self.directory / "earlier")
        run("sync", self.directory)
        self.set_default(Mode="GOVERNANCE", Days=2)
        (self.directory / ".late.Ab3dE9").write_bytes(b"data")
        with (self.directory / "open").open("wb", buffering=0) as file:
            file.write(b"1")
            os.fsync(file.fileno())
            for key in "upload", "tree/upload":
                self.s3.put_object(Bucket=outside, Key=key)
                name = key.split("/")[0]
                (s3test.MOUNTED_BUCKETS / outside / name).rename(self.directory / name)
            run("rsync", "-a", f"{source}/", self.directory / "rsync")
            self.await_default("upload", "tree/upload", "rsync/sub/file")
            file.write(b"2")
        (self.directory / ".late.Ab3dE9").rename(self.directory / "late")
        self.await_default("open", "late")
        self.assertEqual(self.get("open"), b"12")
        self.assertEqual((self.head("late")["ObjectLockRetainUntilDate"] - after(hours=1)).days, 1)
        self.assertImmutable(self.directory / "rsync/sub/file")
        self.assertNotIn("ObjectLockMode", self.head("earlier"))

    def test_a_copy_gets_the_default_unless_it_restores_an_upload(self):
        saved, outside = self.temporary_directory(), self.new_bucket()
        version = self.put("restored", b"data")["VersionId"]
        run("cp", "-a", self.directory / "restored", saved)
        self.delete("restored", version)
        self.set_default(Mode="GOVERNANCE", Days=1)
        run("cp", "-a", saved / "restored", self.directory)
        for key, *command in ("cp", "cp", "-a"), ("rsync", "rsync", "-aX"):
            self.s3.put_object(Bucket=outside, Key=key, Body=b"data")
            run(*command, s3test.MOUNTED_BUCKETS / outside / key, self.directory)
        self.await_default("cp", "rsync")
        self.assertNotIn("ObjectLockMode", self.head("restored"))

    def test_a_linked_file_gets_the_default_once_it_has_one_name(self):
        outside = s3test.MOUNTED_BUCKETS / self.new_bucket()
        self.set_default(Mode="GOVERNANCE", Days=1)
        (outside / "k").write_bytes(b"data")
        os.link(outside / "k", self.directory / "linked")
        for key in "later", "last":
            (self.directory / key).write_bytes(b"data")
            self.await_default(key)
        (outside / "k").unlink()
        self.await_default("linked")

    def test_no_name_escapes_the_default(self):
        self.set_default(Mode="GOVERNANCE", Days=1)
        words, temporary = ["sediments", ".env.backup"], ["a.tmp", ".a.Ab3dE9", ".~tmp~/a"]
        (self.directory / ".~tmp~").mkdir()
        for key in temporary + words:
            (self.directory / key).write_bytes(b"data")
        self.await_default(*words)
        for key in temporary:
            self.assertNotIn("ObjectLockMode", self.head(key))

        root = s3test.unique("/short-days")
        with s3test.Gateway("--buckets", root, "--lifecycle-day", "2s") as gateway:
            self.s3 = self.second = s3test.client(self.user, gateway.endpoint)
            self.bucket = self.new_bucket()
            self.set_default(Mode="GOVERNANCE", Days=1)
            top = f"{os.environ['GABION_S3_MOUNT']}{root}/{self.bucket}"
            run("cp", "-r", "--parents", *temporary, top, cwd=self.directory)
            self.await_default(*temporary)

    @unittest.skipUnless(os.getuid() == 0, "needs root")
    def test_a_locked_version_is_as_private_as_its_directories(self):
        def readable():
            """By the bucket's uid, after root has looked at the same names."""
            run("ls", "-l", self.directory / HISTORY)
            found = subprocess.run(["grep", "-rhs", "", "."], cwd=self.directory / HISTORY,
                                   user=4242, group=4243, extra_groups=[], text=True,
                                   stdout=subprocess.PIPE, timeout=s3test.TIMEOUT)
            return sorted(found.stdout.split())

        self.s3 = self.second = s3test.client(s3test.other_user())
        self.bucket = self.new_bucket()
        self.directory = s3test.MOUNTED_BUCKETS / self.bucket
        self.set_default(Mode="GOVERNANCE", Days=1)
        for name, mode in ("open", 0o755), ("later", 0o755), ("private", 0o700):
            (self.directory / name).mkdir(mode)
            (self.directory / name / "k").write_text(f"{name}\n")
        wait_until(lambda: len(os.listdir(self.directory / HISTORY)) == 3, "all are locked")
        self.assertEqual(readable(), ["later", "open"])
        (self.directory / "later").chmod(0o700)
        self.assertEqual(readable(), ["open"])
        with self.assertDenied():
            self.s3.get_object(Bucket=self.bucket, Key="private/k")

    def test_a_file_that_a_mount_has_leased_and_open_is_locked(self):
        """The mount spreads these directories over the shards."""
        for name in "abcd":
            path = self.directory / name / "key"
            path.parent.mkdir()
            path.write_bytes(b"old")
            with self.assertRaises(OSError), path.open("r+b", buffering=0) as file:
                self.hold(f"{name}/key", "ON")
                file.write(b"new")
                os.fsync(file.fileno())
            self.assertImmutable(path)
            self.assertEqual(path.read_bytes(), b"old")
            version = self.head(f"{name}/key")["VersionId"]
            self.put(f"{name}/key", b"next")
            self.assertEqual(self.get(f"{name}/key", VersionId=version), b"old")

    def test_directories_return_from_the_trash_without_their_pins(self):
        """The mount spreads these directories over the shards."""
        s3test.gabion("trash", "set", self.directory, "--keep", "1d")
        self.addCleanup(s3test.gabion, "trash", "set", self.directory, "--off")
        for name in "abcd":
            path = self.directory / name
            path.mkdir()
            self.put(f"{name}/key", b"data", ObjectLockLegalHoldStatus="ON")
            self.hold(f"{name}/key", "OFF")
            shutil.rmtree(path)
            run("sync", self.directory)
            s3test.gabion("trash", "restore", path)
            path.rename(f"{path}-moved")
            self.assertEqual(self.get(f"{name}-moved/key"), b"data")

    def test_keys_do_not_share_a_lock(self):
        version = self.put("mon", b"mail")["VersionId"]
        os.link(self.directory / "mon", self.directory / "tue")
        with self.assertFails(400, "InvalidRequest"):
            self.hold("tue", "ON")
        self.put("mon")
        with self.assertFails(400, "InvalidRequest"):
            self.retain("mon", "GOVERNANCE", after(days=1), VersionId=version)
        (self.directory / "tue").unlink()
        self.hold("mon", "ON", VersionId=version)

    def test_a_forged_file_does_not_hide_a_version(self):
        version = self.put("key", b"real", **locked())["VersionId"]
        forged = self.directory / "forged"
        forged.write_bytes(b"fake")
        shutil.copystat(self.directory / "key", forged)  # for root, with the version id
        self.delete("key")
        forged.rename(self.directory / "key")
        self.assertEqual(self.get("key", VersionId=version), b"real")

    def test_a_key_in_another_realm_is_locked(self):
        user = s3test.client(s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/home"))
        version = user.put_object(Bucket=self.bucket, Key="home/key", Body=b"data",
                                  **locked("GOVERNANCE"))["VersionId"]
        self.hold("home/key", "ON")
        self.delete("home/key", self.delete("home/key")["VersionId"])
        self.assertSurvivesRemoval()
        with self.assertDenied():
            self.delete("home/key", version, BypassGovernanceRetention=True)
        self.assertEqual(self.get("home/key"), b"data")
        self.hold("home/key", "OFF")
        self.delete("home/key", version, BypassGovernanceRetention=True)
        self.assertEqual(self.versions(), [])

    def test_a_replaced_version_in_another_realm_keeps_its_tags_and_grants(self):
        s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/home")
        name, tags = dict(Bucket=self.bucket, Key="home/key"), [{"Key": "a", "Value": "b"}]
        self.allow_public()
        old = self.put("home/key", b"old", ACL="public-read", **locked())
        self.s3.put_object_tagging(**name, Tagging={"TagSet": tags})
        self.s3.put_object_acl(**name, ACL="private")
        self.put("home/key", b"new")
        name["VersionId"] = old["VersionId"]
        with self.assertDenied():
            s3test.client(None).get_object(**name)
        self.assertEqual(self.second.get_object_tagging(**name)["TagSet"], tags)
        self.assertEqual(self.second.head_object(**name)["ETag"], old["ETag"])

    def test_a_period_ends_without_a_request(self):
        def is_removed():
            subprocess.run(["rm", "-rf", self.directory], capture_output=True,
                           timeout=s3test.TIMEOUT)
            return not self.directory.exists()

        def put_briefly():
            until = after(seconds=3)
            try:
                return self.put("key", **locked(until=until)) and until
            except self.s3.exceptions.ClientError:
                return None  # the machine was so slow that the date has passed

        until = wait_until(put_briefly, "the version is locked")
        wait_until(is_removed, "the period has ended")
        self.assertGreaterEqual(after(seconds=1), until)

    def test_a_backup_survives_its_key_and_the_mount(self):
        home = self.temporary_directory()
        data = random.randbytes(3 * MIB)
        (home / "data").write_bytes(data)

        def restic(*arguments):
            run("restic", "--no-cache", "--repo", f"s3:{s3test.ENDPOINT}/{self.bucket}", *arguments,
                cwd=home, env=dict(os.environ, HOME=str(home), RESTIC_PASSWORD="secret",
                                   AWS_ACCESS_KEY_ID=self.user.access_key,
                                   AWS_SECRET_ACCESS_KEY=self.user.secret_key))

        self.set_default(Mode="COMPLIANCE", Days=1)
        restic("init")
        restic("backup", "data")
        keys, versions = self.keys(), self.versions()
        self.assertSurvivesRemoval()
        self.assertEqual(self.keys(), keys)

        markers = {key: self.delete(key)["VersionId"] for key in keys}
        reply = self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": versions},
                                       BypassGovernanceRetention=True)
        self.assertEqual([error["Code"] for error in reply["Errors"]],
                         ["AccessDenied"] * len(versions))
        with self.assertFails(409, "BucketNotEmpty"):
            self.s3.delete_bucket(Bucket=self.bucket)
        for key in keys[::2]:
            self.delete(key, markers[key])
        self.assertSurvivesRemoval()  # which takes the other markers
        self.assertEqual(self.versions(), versions)

        for key in keys[1::2]:
            self.delete(key, self.delete(key)["VersionId"])
        restic("restore", "latest", "--target", "restored")
        self.assertTrue((home / "restored/data").read_bytes() == data)


if __name__ == "__main__":
    s3test.main()
