"""Lifecycle rules: their validation, and the passes that apply them."""

import datetime
import email.utils
import json
import os
import pathlib
import re
import time

import s3test
from s3test import wait_until

PAST = datetime.datetime(2020, 1, 1, tzinfo=datetime.timezone.utc)
TAG = {"Key": "kind", "Value": "log"}


def rule(conditions=None, **actions):
    return {"ID": s3test.unique("rule"), "Status": "Enabled", "Filter": conditions or {}} | actions


class LifecycleTestCase(s3test.TestCase):
    def set_rules(self, *rules):
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket,
                                                   LifecycleConfiguration={"Rules": rules})

    def get_rules(self):
        return self.second.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"]


class Rules(LifecycleTestCase):
    def test_rules_are_returned_as_sent(self):
        rules = [
            rule({"And": {"Prefix": "a", "Tags": [TAG], "ObjectSizeGreaterThan": 0,
                          "ObjectSizeLessThan": 9}}, Expiration={"Date": PAST}),
            rule(Expiration={"ExpiredObjectDeleteMarker": True},
                 NoncurrentVersionExpiration={"NoncurrentDays": 2, "NewerNoncurrentVersions": 3},
                 AbortIncompleteMultipartUpload={"DaysAfterInitiation": 4}),
            {"ID": "old", "Prefix": "", "Status": "Disabled", "Expiration": {"Days": 1}}]
        self.set_rules(*rules)
        self.assertEqual(self.get_rules(), rules)
        self.s3.delete_bucket_lifecycle(Bucket=self.bucket)
        with self.assertFails(404, "NoSuchLifecycleConfiguration"):
            self.get_rules()

    def test_the_minimum_size_for_transitions_is_returned_as_sent(self):
        header, target = "x-amz-transition-default-minimum-object-size", f"/{self.bucket}?lifecycle"
        self.set_rules(rule(Expiration={"Days": 9}))
        body = s3test.request("GET", target, user=self.user).body
        for value in "varies_by_storage_class", "all_storage_classes_128K":
            s3test.request("PUT", target, {header: value}, body, self.user)
            self.assertEqual(s3test.request("GET", target, user=self.user).headers[header], value)
        self.assertError(s3test.request("PUT", target, {header: "other"}, body, self.user),
                         400, "InvalidArgument")

    def test_a_rule_that_is_not_understood_is_refused(self):
        expire = "<Expiration><Days>1</Days></Expiration>"
        for content, code in [
                (f"<Filter><Suffix>a</Suffix></Filter>{expire}", "MalformedXML"),
                (expire, "MalformedXML"),
                (f"<Filter><And/></Filter>{expire}", "MalformedXML"),
                (f"<Filter>logs/<Prefix/></Filter>{expire}", "MalformedXML"),
                (f"<Filter>logs/</Filter>{expire}", "MalformedXML"),
                (f"<Prefix><A>logs/</A></Prefix>{expire}", "MalformedXML"),
                (f"<Filter/><Filter><Prefix>a</Prefix></Filter>{expire}", "MalformedXML"),
                (f"<Filter><And/><Prefix>a</Prefix></Filter>{expire}", "MalformedXML"),
                (f"<Filter><ObjectSizeLessThan>0</ObjectSizeLessThan></Filter>{expire}",
                 "InvalidArgument"),
                ("<Expiration><Days>0</Days></Expiration>", "InvalidArgument"),
                ("<Expiration><Date>2030-01-01T01:00:00Z</Date></Expiration>", "InvalidArgument"),
                (f"<Transition><Days>1</Days></Transition>{expire}", "InvalidStorageClass"),
                ("", "InvalidRequest")]:
            body = (f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{content}</Rule>"
                    "</LifecycleConfiguration>").encode()
            with self.subTest(content):
                self.assertError(s3test.request("PUT", f"/{self.bucket}?lifecycle", body=body,
                                                user=self.user), 400, code)

    def test_the_earliest_expiry_is_announced(self):
        self.set_rules(rule(Expiration={"Days": 9}), rule(Expiration={"Days": 3}, ID="soon"))
        announced = self.put("key")["Expiration"]
        head = self.second.head_object(Bucket=self.bucket, Key="key")
        midnight = (head["LastModified"].timestamp() // 86400 + 4) * 86400
        date = email.utils.formatdate(midnight, usegmt=True)
        self.assertEqual({announced, head["Expiration"]}, {f'expiry-date="{date}", rule-id="soon"'})

    def test_only_what_matches_and_is_old_enough_expires(self):
        for key, size, tags in [("a/1", 2, "kind=log"), ("a/2", 3, "kind=log&b=c"),
                                ("a/3", 4, "kind=log"), ("a/4", 3, "kind=data"),
                                ("b", 3, "kind=log"), ("c/touched", 0, ""), ("y/", 0, ""),
                                ("y/z", 0, "")]:
            self.put(key, bytes(size), Tagging=tags)
        (self.directory / "c/synced").touch()
        for name in "c/synced", "c/touched":
            os.utime(self.directory / name, (1, 1))
        self.set_rules(
            rule({"And": {"Prefix": "a/", "Tags": [TAG], "ObjectSizeGreaterThan": 2,
                          "ObjectSizeLessThan": 4}}, Expiration={"Date": PAST}),
            rule(Expiration={"Date": PAST}, Status="Disabled"),
            rule({"Prefix": "c/"}, Expiration={"Days": 1}),
            rule({"Prefix": "y"}, Expiration={"Date": PAST}))
        wait_until(lambda: "y/z" not in self.keys(), "the last key has expired")
        self.assertEqual(self.keys(), ["a/1", "a/3", "a/4", "b", "c/synced", "c/touched"])


class ShortDays(LifecycleTestCase):
    """These gateways have their own buckets, because their days last a second."""

    def setUp(self):
        self.root = s3test.unique("/lifecycle")
        self.gateway = self.enterContext(self.new_gateway())
        self.s3 = self.second = s3test.client(self.user, self.gateway.endpoint)
        self.addCleanup(self.s3.close)

    def new_gateway(self):
        return s3test.Gateway("--buckets", self.root, "--lifecycle-day", "1s")

    def versions(self):
        page = self.s3.list_object_versions(Bucket=self.bucket)
        return [[(entry["Key"], entry.get("Size")) for entry in page.get(kind, [])]
                for kind in ("Versions", "DeleteMarkers")]

    def uploads(self):
        page = self.s3.list_multipart_uploads(Bucket=self.bucket)
        return [upload["Key"] for upload in page["Uploads"]]

    def new_tiered_bucket(self, **options):
        self.bucket = self.new_bucket(**options)
        with self.assertFails(400, "InvalidStorageClass"):
            self.set_rules(rule(Transitions=[{"Days": 1, "StorageClass": "GLACIER"}]))
        s3test.gabion("policy", f"{self.root}/{self.bucket}", "copies:3",
                      "--cold", "ec:2+1", "--after", "never")

    def stored(self, key):
        report = s3test.gabion("tier", f"{self.root}/{self.bucket}/{key}", "--json")
        return [place["stored"] for place in json.loads(report)["places"]]

    def classes(self):
        page = self.s3.list_object_versions(Bucket=self.bucket)
        return [entry["StorageClass"] for entry in page["Versions"]]

    def test_uploads_go_to_the_tier_of_their_class(self):
        self.new_tiered_bucket()
        body, at = os.urandom(300000), {"Bucket": self.bucket}
        self.put("a", body)
        self.put("b", body, StorageClass="STANDARD_IA")
        self.s3.copy_object(**at, Key="c", CopySource=f"{self.bucket}/a", StorageClass="GLACIER")
        self.s3.copy_object(**at, Key="d", CopySource=f"{self.bucket}/b")
        upload = self.s3.create_multipart_upload(**at, Key="e", StorageClass="ONEZONE_IA")
        part = {"Key": "e", "UploadId": upload["UploadId"], **at}
        etag = self.s3.upload_part(**part, PartNumber=1, Body=body)["ETag"]
        self.s3.complete_multipart_upload(
            **part, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        classes = ["STANDARD", "STANDARD_IA", "GLACIER", "STANDARD", "ONEZONE_IA"]
        self.assertEqual(self.classes(), classes)
        for key, name in zip("abcde", classes):
            head = self.s3.head_object(**at, Key=key)
            self.assertEqual(head.get("StorageClass", "STANDARD"), name)
            self.assertEqual(self.stored(key), ["copies:3" if name == "STANDARD" else "ec:2+1"])
            self.assertEqual(self.get(key), body)
        with self.assertFails(400, "InvalidStorageClass"):
            self.put("f", StorageClass="<tape>")
        wish = {"Days": 1, "GlacierJobParameters": {"Tier": "Bulk"}}
        self.s3.restore_object(**at, Key="c", RestoreRequest=wish)
        self.s3.restore_object(**at, Key="c")
        with self.assertFails(404, "NoSuchKey"):
            self.s3.restore_object(**at, Key="f", RestoreRequest=wish)
        with self.assertFails(400, "MalformedXML"):
            self.s3.restore_object(**at, Key="c", RestoreRequest={"Type": "SELECT"})

    def test_transitions_move_locked_versions_and_change_no_time(self):
        self.new_tiered_bucket(ObjectLockEnabledForBucket=True)
        s3test.gabion("config", "set", "rewrite_after", "2s", "--yes")
        self.addCleanup(s3test.gabion, "config", "set", "rewrite_after", "10min", "--yes")
        body = os.urandom(200000)
        self.put("a-small", body[:50000])
        for _ in range(2):
            self.put("large", body, ObjectLockLegalHoldStatus="ON")
        path = pathlib.Path(f"{os.environ['GABION_S3_MOUNT']}{self.root}/{self.bucket}/large")
        before = path.stat()
        rules = [rule(Transitions=[{"Days": 0, "StorageClass": "STANDARD_IA"},
                                   {"Days": 99999, "StorageClass": "GLACIER"}],
                      NoncurrentVersionTransitions=[
                          {"NoncurrentDays": 1, "StorageClass": "GLACIER_IR"}])]
        self.set_rules(*rules)
        self.assertEqual(self.get_rules(), rules)
        wait_until(lambda: self.classes() == ["STANDARD", "STANDARD_IA", "GLACIER_IR"],
                   "the large versions have their classes")
        wait_until(lambda: self.stored("large") == ["ec:2+1"], "the data is cold")
        self.assertEqual(self.stored("a-small"), ["copies:3"])
        self.assertEqual(self.get("large"), body)
        self.assertEqual((path.stat().st_mtime_ns, path.stat().st_ctime_ns),
                         (before.st_mtime_ns, before.st_ctime_ns))

    def test_versions_markers_and_uploads_expire(self):
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        for size in range(4):
            self.put("kept", bytes(size))
        self.put("z/held", ObjectLockLegalHoldStatus="ON")
        self.put("z/old")
        for key in "deleted", "z/upload":
            self.s3.create_multipart_upload(Bucket=self.bucket, Key=key)
        self.s3.delete_object(Bucket=self.bucket, Key="deleted")
        self.set_rules(
            rule(Expiration={"ExpiredObjectDeleteMarker": True},
                 NoncurrentVersionExpiration={"NoncurrentDays": 1, "NewerNoncurrentVersions": 1}),
            rule({"Prefix": "z/"}, Expiration={"Days": 1},
                 NoncurrentVersionExpiration={"NoncurrentDays": 1},
                 AbortIncompleteMultipartUpload={"DaysAfterInitiation": 1}))
        expected = [[("kept", 3), ("kept", 2), ("z/held", 0)], [("z/held", None)]]
        wait_until(lambda: self.versions() == expected, "only the kept versions remain")
        wait_until(lambda: self.uploads() == ["deleted"], "one upload remains")

    def test_an_object_ages_from_its_arrival(self):
        """A pass reaches old/z last. A slow run proves nothing, but does not fail."""
        self.bucket, days = self.new_bucket(), 5
        top = pathlib.Path(f"{os.environ['GABION_S3_MOUNT']}{self.root}/{self.bucket}")
        for key in "file", "tree/a/file", "linked", "old/back", "old/z":
            self.put(key)
        time.sleep(days + 1)
        moved = time.time()
        os.link(top / "linked", top / "old/linked")
        (top / "old/back").rename(top / "back")
        for name in "file", "tree", "back":
            (top / name).rename(top / "old" / name)
        self.set_rules(rule({"Prefix": "old/"}, Expiration={"Days": days}))
        wait_until(lambda: "old/z" not in self.keys(), "the unmoved key has expired")
        keys = self.keys(Prefix="old/")
        if time.time() < moved + days - 0.5:
            self.assertEqual(keys, ["old/back", "old/file", "old/linked", "old/tree/a/file"])
        wait_until(lambda: self.keys() == ["linked"], "the moved keys have expired")

    def test_a_directory_is_released_after_its_last_lock(self):
        def can_rename(path):
            try:
                return path.rename(f"{path}-moved").rename(path)
            except PermissionError:
                return False

        def hold(key, status):
            self.s3.put_object_legal_hold(Bucket=self.bucket, Key=key, LegalHold={"Status": status})

        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        top = pathlib.Path(f"{os.environ['GABION_S3_MOUNT']}{self.root}/{self.bucket}")
        for key in "a/b/key", "c/d/key":
            self.put(key, ObjectLockLegalHoldStatus="ON")
        hold("c/d/key", "OFF")
        wait_until(lambda: can_rename(top / "c"), "c is released")
        for path in top / "a/b", top / "a", top / ".gabion-s3/versions", top, top.parent:
            self.assertFalse(can_rename(path), path)
        hold("a/b/key", "OFF")
        wait_until(lambda: can_rename(top.parent), "all are released")
        hold("c/d/key", "ON")
        for path in top / "c/d", top.parent:
            self.assertFalse(can_rename(path), path)

    def test_one_gateway_continues_where_a_killed_one_was(self):
        def total(name, *gateways):
            return sum(int(number) for gateway in gateways
                       for number in re.findall(rf" {name}=(\d+)", gateway.log()))

        self.root, self.bucket = s3test.unique("/lifecycle"), "bucket"
        directory = f"{os.environ['GABION_S3_MOUNT']}{self.root}/{self.bucket}"
        os.makedirs(directory)
        for i in range(s3test.sized(450, 1050)):
            with open(f"{directory}/{i:04}", "wb") as file:
                file.write(b"kept" if i < 50 else b"")
        killed = self.new_gateway()
        self.s3 = s3test.client(self.user, killed.endpoint)
        self.set_rules(rule({"ObjectSizeLessThan": 1}, Expiration={"Date": PAST}))
        wait_until(lambda: total("expired", killed), "the first step is stored")
        killed.process.kill()
        killed.process.wait()
        n_left = len(os.listdir(directory)) - 50
        with self.new_gateway() as first, self.new_gateway() as second:
            wait_until(lambda: len(os.listdir(directory)) == 50, "the pass is complete")
            # The killed gateway may have had one deletion in flight.
            wait_until(lambda: total("expired", first, second) >= n_left - 1, "it is logged")
            self.assertLessEqual(total("examined", first, second), n_left)


if __name__ == "__main__":
    s3test.main()
