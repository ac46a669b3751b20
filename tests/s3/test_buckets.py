"""Creation, deletion, listing and settings of buckets."""
import concurrent.futures
import os
import re

import botocore.exceptions

import s3test


def attempt(call, **arguments):
    """Return "OK" or the code of the error."""
    try:
        call(**arguments)
        return "OK"
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]


class Creation(s3test.TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.other = s3test.client(s3test.other_user())
        cls.addClassCleanup(cls.other.close)

    def test_an_invalid_name_creates_nothing(self):
        for name in ["ab", "Capital", "under_score", "10.1.2.3", "a" * 64]:
            response = s3test.request("PUT", f"/{name}", user=self.user)
            self.assertError(response, 400, "InvalidBucketName")
            self.assertFalse((s3test.MOUNTED_BUCKETS / name).exists())

    def test_only_the_owner_may_repeat_it_and_nothing_changes(self):
        self.put("key")
        self.second.create_bucket(Bucket=self.bucket)
        with self.assertFails(409, "BucketAlreadyExists"):
            self.other.create_bucket(Bucket=self.bucket)
        with self.assertFails(409):
            self.s3.create_bucket(Bucket=self.bucket, GrantRead=f"id={s3test.other_user().name}")
        self.assertEqual(self.keys(), ["key"])

    def test_the_location_is_kept(self):
        self.assertIsNone(self.s3.get_bucket_location(Bucket=self.bucket)["LocationConstraint"])
        name = self.new_bucket(CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
        self.assertEqual(self.second.get_bucket_location(Bucket=name)["LocationConstraint"],
                         "eu-west-1")
        headers = self.second.head_bucket(Bucket=name)["ResponseMetadata"]["HTTPHeaders"]
        self.assertEqual(headers["x-amz-bucket-region"], "eu-west-1")

    def test_a_new_bucket_gets_the_tags_of_the_request(self):
        def create(key):
            body = (f"<CreateBucketConfiguration><Tags><Tag><Key>{key}</Key><Value>web</Value>"
                    "</Tag></Tags></CreateBucketConfiguration>")
            return s3test.request("PUT", f"/{name}", body=body.encode(), user=self.user)

        name = s3test.unique("test")
        self.assertError(create("aws:team"), 400, "InvalidTag")
        self.assertEqual(create("team").status, 200)
        self.assertError(create("other"), 409, "BucketAlreadyOwnedByYou")
        self.assertEqual(self.second.get_bucket_tagging(Bucket=name)["TagSet"],
                         [{"Key": "team", "Value": "web"}])

    def test_a_refused_configuration_creates_nothing(self):
        name = s3test.unique("test")
        self.assertError(s3test.request("PUT", f"/{name}", body=b"<Create", user=self.user),
                         400, "MalformedXML")
        with self.assertFails(400, "InvalidLocationConstraint"):
            self.s3.create_bucket(Bucket=name,
                                  CreateBucketConfiguration={"LocationConstraint": "a b"})
        self.assertError(s3test.request("PUT", f"/{name}", user=self.user,
                                        headers={"x-amz-bucket-object-lock-enabled": "yes"}),
                         400, "InvalidArgument")
        with self.assertFails(404):
            self.s3.head_bucket(Bucket=name)

    def test_list_buckets_pages_through_the_users_own(self):
        stem = s3test.unique("paged")
        self.s3.create_bucket(Bucket=f"{stem}-a")
        self.other.create_bucket(Bucket=f"{stem}-b")
        (s3test.MOUNTED_BUCKETS / f"{stem}-c").mkdir()
        (s3test.MOUNTED_BUCKETS / f"{stem}-d").touch()
        self.s3.create_bucket(Bucket=f"{stem}-e")
        pages, token = [], [""]
        while token:
            target = f"/?continuation-token={token[0]}&max-buckets=2&prefix={stem}"
            body = s3test.request("GET", target, user=self.user).body.decode()
            pages.append(re.findall(f"<Name>{stem}-(.)</Name>", body))
            token = re.findall("<ContinuationToken>(.+?)<", body)
        self.assertEqual(pages, [["a", "c"], ["e"]])


class Deletion(s3test.TestCase):
    def assertNotEmpty(self):
        with self.assertFails(409, "BucketNotEmpty"):
            self.s3.delete_bucket(Bucket=self.bucket)

    def test_uploads_and_empty_directories_go_with_the_bucket(self):
        upload = self.s3.create_multipart_upload(Bucket=self.bucket, Key="key")["UploadId"]
        self.s3.upload_part(Bucket=self.bucket, Key="key", UploadId=upload, PartNumber=1, Body=b"x")
        (self.directory / "a/b").mkdir(parents=True)
        self.second.delete_bucket(Bucket=self.bucket)
        self.assertFalse(self.directory.exists())
        with self.assertFails(404, "NoSuchBucket"):
            self.s3.delete_bucket(Bucket=self.bucket)

    def test_a_refusal_changes_nothing(self):
        self.s3.create_multipart_upload(Bucket=self.bucket, Key="key")
        (self.directory / "empty").mkdir()
        (self.directory / "link").symlink_to("nowhere")
        self.assertNotEmpty()
        self.assertLessEqual({"empty", "link"}, set(os.listdir(self.directory)))
        self.assertEqual(len(self.s3.list_multipart_uploads(Bucket=self.bucket)["Uploads"]), 1)

    def test_a_file_beyond_the_length_of_keys_is_noticed_before_any_change(self):
        self.s3.create_multipart_upload(Bucket=self.bucket, Key="key")
        deep = self.directory.joinpath(*["d" * 250] * 9)
        deep.mkdir(parents=True)
        (deep / "file").touch()
        self.assertNotEmpty()
        self.assertIn("Uploads", self.s3.list_multipart_uploads(Bucket=self.bucket))

    def test_a_folder_and_a_delete_marker_are_content(self):
        self.put("folder/")
        self.assertNotEmpty()
        self.s3.delete_object(Bucket=self.bucket, Key="folder/")
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        marker = self.s3.delete_object(Bucket=self.bucket, Key="key")["VersionId"]
        self.assertNotEmpty()
        self.s3.delete_object(Bucket=self.bucket, Key="key", VersionId=marker)
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_of_a_deletion_and_a_racing_put_exactly_one_succeeds(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for key in ["key", "a/b/key", "folder/"] * s3test.sized(3, 100):
                name = self.new_bucket()
                put = pool.submit(attempt, self.s3.put_object, Bucket=name, Key=key)
                outcome = (attempt(self.second.delete_bucket, Bucket=name), put.result())
                self.assertIn(outcome, [("OK", "NoSuchBucket"), ("BucketNotEmpty", "OK")])
                self.assertEqual((s3test.MOUNTED_BUCKETS / name / key).exists(), outcome[1] == "OK")


class Settings(s3test.TestCase):
    def test_tags(self):
        tags = [{"Key": "a<", "Value": "&"}, {"Key": "b", "Value": ""}]
        self.s3.put_bucket_tagging(Bucket=self.bucket, Tagging={"TagSet": tags})
        self.assertEqual(self.second.get_bucket_tagging(Bucket=self.bucket)["TagSet"], tags)
        self.s3.delete_bucket_tagging(Bucket=self.bucket)
        with self.assertFails(404, "NoSuchTagSet"):
            self.second.get_bucket_tagging(Bucket=self.bucket)

    def test_versioning(self):
        def configure(**configuration):
            self.s3.put_bucket_versioning(Bucket=self.bucket, VersioningConfiguration=configuration)

        with self.assertFails(501, "NotImplemented"):
            configure(Status="Enabled", MFADelete="Enabled")
        with self.assertFails(400, "MalformedXML"):
            configure(Status="On")
        self.assertNotIn("Status", self.second.get_bucket_versioning(Bucket=self.bucket))
        for status in ["Enabled", "Suspended"]:
            configure(Status=status)
            reply = self.second.get_bucket_versioning(Bucket=self.bucket)
            self.assertEqual(reply["Status"], status)


class Properties(s3test.TestCase):
    def test_a_directory_with_a_rule_is_neither_pruned_nor_deleted(self):
        path = f"{s3test.BUCKETS}/{self.bucket}"
        for name in "plain", "quota", "schedule", "trash":
            self.put(f"{name}/a/key")
        s3test.gabion("quota", "set", f"{path}/quota", "--bytes", "1M")
        s3test.gabion("snapshot", "schedule", f"{path}/schedule", "--every", "300d", "--last", "1")
        s3test.gabion("trash", "set", f"{path}/trash", "--keep", "1d")

        def is_limited():
            return s3test.request("PUT", f"/{self.bucket}/quota/big", {}, bytes(2 * s3test.MIB),
                                  self.user).status != 200

        s3test.wait_until(is_limited, "the gateway knows the quota")
        for key in self.keys():
            self.s3.delete_object(Bucket=self.bucket, Key=key)
        self.assertEqual(sorted(entry.name for entry in self.directory.rglob("*")),
                         ["quota", "schedule", "trash"])
        for command in [("quota", "remove", f"{path}/quota"),
                        ("snapshot", "schedule", f"{path}/schedule", "--off"),
                        ("trash", "set", path, "--keep", "1d"),
                        ("trash", "set", f"{path}/trash", "--off"),
                        ("trash", "set", path, "--off")]:
            with self.assertFails(409, "InvalidBucketState"):
                self.s3.delete_bucket(Bucket=self.bucket)
            s3test.gabion(*command)
        s3test.wait_until(
            lambda: s3test.request("DELETE", f"/{self.bucket}", user=self.user).status == 204,
            "the bucket is deleted")

    def test_a_key_takes_the_name_of_the_snapshots(self):
        self.put("a/f")
        s3test.gabion("snapshot", "create", f"/buckets/{self.bucket}", "1")
        self.addCleanup(s3test.gabion, "snapshot", "delete", f"/buckets/{self.bucket}@1")
        self.assertEqual(os.listdir(self.directory / "a/.snapshots"), ["1"])
        self.s3.put_object(Bucket=self.bucket, Key="a/.snapshots/1/f", Body=b"real")
        self.assertEqual((self.directory / "a/.snapshots/1/f").read_bytes(), b"real")
        self.assertEqual(os.listdir(self.directory / ".snapshots/1/a"), ["f"])


if __name__ == "__main__":
    s3test.main()
