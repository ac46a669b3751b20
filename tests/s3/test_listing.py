"""Listings of objects, versions and uploads, compared with sorted lists."""
import os
import random

import s3test

# The order of these keys differs from that of a recursive listing of directories.
KEYS = ["a-b", "a-c/d", "a.txt", "a/", "a/b", "a/b-c/d", "a/c/d", "a0", "b +%&<\1", "ä/x"]
# Prefix, delimiter and page size.
QUERIES = [("", "", 1), ("", "", 4), ("", "/", 1), ("", "-", 3), ("a", "/", 2), ("a/", "/", 1),
           ("a/b", "-", 1), ("a/../", "", 1)]


def model(entries, prefix, delimiter):
    """The entries, (key, ...) in their order, and the common prefixes of a whole listing."""
    listed, common = [], set()
    for entry in entries:
        if entry[0].startswith(prefix):
            head, found, _ = entry[0][len(prefix):].partition(delimiter or "\0")
            if found:
                common.add(prefix + head + delimiter)
            else:
                listed.append(entry)
    return listed, sorted(common)


class Listing(s3test.TestCase):
    def check(self, operation, entries, entries_of):
        """Page through each query. `entries_of` gets the entries from a page."""
        for prefix, delimiter, size in QUERIES:
            listed, common = [], []
            for page in self.second.get_paginator(operation).paginate(
                    Bucket=self.bucket, Prefix=prefix, Delimiter=delimiter,
                    PaginationConfig={"PageSize": size}):
                prefixes = [each["Prefix"] for each in page.get("CommonPrefixes", [])]
                n_items = len(entries_of(page)) + len(prefixes)
                self.assertTrue(n_items == size or n_items < size and not page["IsTruncated"])
                listed += entries_of(page)
                common += prefixes
            self.assertEqual((listed, common), model(entries, prefix, delimiter),
                             (prefix, delimiter, size))

    def enable_versioning(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})

    def test_objects(self):
        entries = [(key, self.put(key, b"x" * size)["ETag"], size) for size, key in enumerate(KEYS)]
        for operation in ["list_objects", "list_objects_v2"]:
            self.check(operation, entries, lambda page: [
                (each["Key"], each["ETag"], each["Size"]) for each in page.get("Contents", [])])

    def test_versions(self):
        keys = [key for key in KEYS if not key.endswith("/")]
        history = {key: [] for key in keys}  # newest first: (version, is a delete marker)
        for key in keys[::2]:
            self.put(key)
            history[key].append(("null", False))
        self.enable_versioning()
        draw = random.Random(1)
        for key in draw.choices(keys, k=16):
            is_marker = draw.random() < 0.4
            change = self.s3.delete_object if is_marker else self.s3.put_object
            reply = change(Bucket=self.bucket, Key=key)
            history[key].insert(0, (reply["VersionId"], is_marker))
        entries = [(key, version, is_marker, age == 0)
                   for key in keys for age, (version, is_marker) in enumerate(history[key])]

        def entries_of(page):
            found = [(each["Key"], each["VersionId"], kind == "DeleteMarkers", each["IsLatest"])
                     for kind in ["Versions", "DeleteMarkers"] for each in page.get(kind, [])]
            return sorted(found, key=entries.index)  # boto3 separates the two kinds

        self.check("list_object_versions", entries, entries_of)

    def test_no_version_is_missed_if_each_page_is_deleted(self):
        self.put("key")
        self.enable_versioning()
        expected = [self.put("key")["VersionId"] for _ in range(4)][::-1] + ["null"]
        deleted = []
        for page in self.second.get_paginator("list_object_versions").paginate(
                Bucket=self.bucket, PaginationConfig={"PageSize": 2}):
            for each in page["Versions"]:
                self.s3.delete_object(Bucket=self.bucket, Key="key", VersionId=each["VersionId"])
                deleted.append(each["VersionId"])
        self.assertEqual(deleted, expected)

    def test_uploads(self):
        long = "a/" + "b" * 200
        keys = [long + "z", long + "-2", long + "-1", long, long,
                "a-b", "a/b", "a-b", "a0", "a/c/d"]
        entries = [(key, self.s3.create_multipart_upload(Bucket=self.bucket, Key=key)["UploadId"])
                   for key in keys]
        self.check("list_multipart_uploads", sorted(entries), lambda page: [
            (each["Key"], each["UploadId"]) for each in page.get("Uploads", [])])
        page = self.s3.list_objects_v2(Bucket=self.bucket, Delimiter="/")
        self.assertEqual(page["KeyCount"], 0)
        self.assertEqual(self.keys(Prefix=".gabion-s3/uploads/"), [])

    def test_files_of_a_mount(self):
        sizes = {}
        for number in range(8):  # directories are spread over the shards
            (self.directory / f"from{number}").mkdir()
            (self.directory / f"from{number}/file").write_bytes(b"x" * number)
            (self.directory / f"from{number}/file").rename(self.directory / f"moved{number}")
            sizes[f"moved{number}"] = number
        (self.directory / "link").symlink_to("from0")
        os.mkfifo(self.directory / "fifo")
        (self.directory / os.fsdecode(b"latin\xe4")).touch()
        for number in range(50):  # enough for the mount to lease the directory
            (self.directory / f"from0/{number}").write_bytes(b"new")
            sizes[f"from0/{number}"] = 3

        page = self.second.list_objects_v2(Bucket=self.bucket)
        self.assertEqual([(each["Key"], each["Size"]) for each in page["Contents"]],
                         sorted(sizes.items()))
        for each in page["Contents"][-8:]:
            self.assertEqual(self.s3.head_object(Bucket=self.bucket, Key=each["Key"])["ETag"],
                             each["ETag"])
        self.assertEqual(self.keys(Prefix="link/"), [])

    def test_owners(self):
        self.put("key")
        arguments = {"Bucket": self.bucket}
        for page in [self.s3.list_objects(**arguments),
                     self.s3.list_objects_v2(FetchOwner=True, **arguments)]:
            self.assertEqual(page["Contents"][0]["Owner"]["ID"], self.user.name)
        self.assertNotIn("Owner", self.s3.list_objects_v2(**arguments)["Contents"][0])

    def test_bad_parameters(self):
        for query in ["max-keys=-1", "max-keys=many", "encoding-type=hex",
                      "continuation-token=xyz&list-type=2", "continuation-token=00&list-type=2",
                      "version-id-marker=null&versions=",
                      "key-marker=a&version-id-marker=x&versions=", "max-uploads=x&uploads="]:
            response = s3test.request("GET", f"/{self.bucket}?{query}", user=self.user)
            self.assertError(response, 400, "InvalidArgument")


if __name__ == "__main__":
    s3test.main()
