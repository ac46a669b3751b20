"""Objects: keys as paths, conditions, ranges, copies, and what a mount sees."""
import base64
import concurrent.futures
import hashlib
import os
import signal
import time
import urllib.parse
import zlib

import s3test
from s3test import MIB


class ObjectTest(s3test.TestCase):
    def send(self, method, key, headers=None, body=b"", query="", endpoint=s3test.ENDPOINT):
        target = f"/{self.bucket}/{urllib.parse.quote(key)}{query}"
        return s3test.request(method, target, headers, body, self.user, endpoint)

    def head(self, key, **arguments):
        return self.second.head_object(Bucket=self.bucket, Key=key, **arguments)

    def delete(self, key):
        self.s3.delete_object(Bucket=self.bucket, Key=key)

    def names(self):
        """Everything in the bucket's directory on the mount."""
        return sorted(str(path.relative_to(self.directory)) for path in self.directory.rglob("*"))

    def race(self, n, function):
        """Call function(index, endpoint) from n threads, through both gateways."""
        with concurrent.futures.ThreadPoolExecutor(n) as pool:
            return list(pool.map(function, range(n), [s3test.ENDPOINT, s3test.SECOND_ENDPOINT] * n))


class Keys(ObjectTest):
    def test_objects_of_each_size_class_are_files(self):
        for size in 0, 1, 16385, 3 * MIB + 1:
            body = os.urandom(size)
            self.assertEqual(self.put("a/k", body)["ETag"], f'"{hashlib.md5(body).hexdigest()}"')
            self.assertEqual(self.get("a/k"), body)
            self.assertEqual((self.directory / "a/k").read_bytes(), body)

    def test_keys_that_cannot_be_paths_are_refused(self):
        for key in ("../k", "a/../k", "a/.", "a//k", "/", "/../k", "/.gabion-s3/k",
                    "a/" + "k" * 256, ".gabion-s3/k"):
            for method in "PUT", "GET", "DELETE":
                with self.subTest(key=key, method=method):
                    self.assertError(self.send(method, key), 400, "InvalidObjectName")
        self.assertEqual(self.names(), [])

    def test_a_name_is_either_a_file_or_a_directory(self):
        self.put("a/k", b"kept")
        for key in "a", "a/k/b", "a/k/":
            self.assertError(self.send("PUT", key), 409, "KeyConflict")
            self.assertError(self.send("GET", key), 404, "NoSuchKey")
            self.assertEqual(self.send("DELETE", key).status, 204)
        self.assertEqual(self.get("a/k"), b"kept")

    def test_symbolic_links_are_not_followed(self):
        other = self.new_bucket()
        self.s3.put_object(Bucket=other, Key="k", Body=b"kept")
        (self.directory / "directory").symlink_to(f"../{other}")
        (self.directory / "file").symlink_to(f"../{other}/k")
        self.assertError(self.send("GET", "directory/k"), 404, "NoSuchKey")
        self.assertError(self.send("GET", "file"), 404, "NoSuchKey")
        self.assertError(self.send("PUT", "directory/k"), 409, "KeyConflict")
        self.delete("directory/k")
        self.assertEqual(self.send("PUT", "file", {"If-None-Match": "*"}, b"new").status, 200)
        self.assertEqual((s3test.MOUNTED_BUCKETS / other / "k").read_bytes(), b"kept")

    def test_only_directories_made_for_keys_go_with_their_last_key(self):
        (self.directory / "mount").mkdir()
        self.put("mount/folder/", b"body")
        self.put("mount/folder/a/b/k")
        self.delete("mount/folder/a/b/k")
        self.assertEqual(self.names(), ["mount", "mount/folder"])
        self.assertEqual(self.get("mount/folder/"), b"body")
        self.assertError(self.send("GET", "mount/"), 404, "NoSuchKey")
        self.delete("mount/folder/")
        self.assertEqual(self.names(), ["mount"])

    def test_racing_puts_and_deletions_leave_no_directory(self):
        def put_and_delete(index, endpoint):
            return [self.send(method, f"a/b/{index}", endpoint=endpoint).status
                    for method in ("PUT", "GET", "DELETE") * 5]
        self.assertEqual(self.race(6, put_and_delete), [[200, 200, 204] * 5] * 6)
        self.assertEqual(self.names(), [])

    def test_a_refused_put_leaves_nothing(self):
        wrong_md5 = base64.b64encode(bytes(16)).decode()
        for key, headers, status, code in (
                ("a/k", {"Content-MD5": wrong_md5}, 400, "BadDigest"),
                ("a/k", {"If-Match": "*"}, 404, "NoSuchKey"),
                ("a/k", {"x-amz-meta-a": "x" * 2048}, 400, "MetadataTooLarge"),
                ("a/k", {"x-amz-storage-class": "GLACIER"}, 400, "InvalidStorageClass"),
                ("a/k", {"x-amz-tagging": "a=1&a=2"}, 400, "InvalidTag"),
                ("a/k", {"x-amz-write-offset-bytes": "1"}, 501, "NotImplemented"),
                ("a/k/", {}, 400, "InvalidArgument")):
            self.assertError(self.send("PUT", key, headers, bytes(20000)), status, code)
        self.assertEqual(self.names(), [])

    def test_delete_objects_reports_each_key(self):
        for key in "a/1", "a/2", "a/b/1", "c":
            self.put(key)
        objects = [{"Key": key} for key in ("a/1", "a/b", "a/2", "../c", "a/b/1", "a/b/2")]
        result = self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": objects})
        self.assertEqual(len(result["Deleted"]), 5)
        self.assertEqual([(error["Key"], error["Code"]) for error in result["Errors"]],
                         [("../c", "InvalidObjectName")])
        self.assertEqual(self.names(), ["c"])


class Conditions(ObjectTest):
    def test_exactly_one_of_racing_writers_wins(self):
        headers = {"If-None-Match": "*"}
        for turn in range(2):
            responses = self.race(32, lambda index, endpoint: self.send(
                "PUT", "a/k", headers, b"%d %d" % (turn, index), endpoint=endpoint))
            statuses = [response.status for response in responses]
            self.assertEqual(sorted(statuses), [200] + [412] * 31)
            self.assertEqual(self.get("a/k"), b"%d %d" % (turn, statuses.index(200)))
            headers = {"If-Match": responses[statuses.index(200)].headers["ETag"]}

    def test_a_conditional_deletion_spares_a_newer_object(self):
        old, new = (self.put("k", body)["ETag"] for body in (b"old", b"new"))
        self.assertError(self.send("DELETE", "k", {"If-Match": old}), 412, "PreconditionFailed")
        self.assertEqual(self.get("k"), b"new")
        self.assertEqual(self.send("DELETE", "k", {"If-Match": new}).status, 204)
        self.assertEqual(self.names(), [])

    def test_conditions_and_ranges_of_a_get(self):
        etag = self.put("k", b"0123456789")["ETag"]
        past = "Sat, 01 Jan 2000 00:00:00 GMT"
        for headers, status, body in (
                ({"If-None-Match": etag}, 304, b""),
                ({"If-Modified-Since": self.send("HEAD", "k").headers["Last-Modified"]}, 304, b""),
                ({"If-Match": etag, "If-Unmodified-Since": past}, 200, b"0123456789"),
                ({"Range": "bytes=-3"}, 206, b"789"),
                ({"Range": "bytes=2-3", "If-Range": etag}, 206, b"23"),
                ({"Range": "bytes=2-3", "If-Range": '"other"'}, 200, b"0123456789")):
            response = self.send("GET", "k", headers)
            self.assertEqual((response.status, response.body), (status, body), headers)
        self.assertError(self.send("GET", "k", {"If-Unmodified-Since": past}),
                         412, "PreconditionFailed")
        self.assertError(self.send("GET", "k", {"Range": "bytes=10-"}), 416, "InvalidRange")

    def test_a_get_in_progress_keeps_its_version(self):
        old = os.urandom(16 * MIB)
        self.put("k", old)
        body = self.second.get_object(Bucket=self.bucket, Key="k")["Body"]
        start = body.read(1)
        self.put("k", b"new")
        self.assertTrue(start + body.read() == old)


class Metadata(ObjectTest):
    def test_the_etag_changes_exactly_with_the_bytes(self):
        path = self.directory / "page.html"
        etags = [self.put(path.name, b"old", Metadata={"a": "b"})["ETag"]]
        for body in b"one", b"two":
            with path.open("r+b") as file:
                file.write(body)
            etags.append(self.head(path.name)["ETag"])
            path.chmod(0o640)
            self.assertEqual(self.head(path.name)["ETag"], etags[-1])
        self.assertEqual(len(set(etags)), 3)
        self.assertEqual(self.head(path.name)["Metadata"], s3test.mount_metadata(path))

    def test_small_synced_writes_change_the_etag_no_later_than_their_close(self):
        path = self.directory / "journal"

        def etags():
            return {self.head(path.name)["ETag"] for _ in range(20)}

        with path.open("wb", buffering=0) as file:
            for _ in range(5):
                file.write(bytes(8192))
                os.fsync(file.fileno())
            synced = etags()
            path.read_bytes()
            self.assertEqual(etags(), synced)
            os.close(os.dup(file.fileno()))  # a close whose release comes later
            closed = etags()
        self.assertEqual(len(closed | etags()), 1)

    def test_a_file_of_a_mount_has_a_content_type_and_takes_tags(self):
        (self.directory / "page.HTML").write_bytes(b"text")
        etag = self.head("page.HTML")["ETag"]
        self.assertRegex(etag, '^"[0-9a-f]{32}-1"$')
        self.s3.put_object_tagging(Bucket=self.bucket, Key="page.HTML",
                                   Tagging={"TagSet": [{"Key": "a", "Value": "<é>"}]})
        tags = self.second.get_object_tagging(Bucket=self.bucket, Key="page.HTML")["TagSet"]
        self.assertEqual(tags, [{"Key": "a", "Value": "<é>"}])
        head = self.head("page.HTML")
        self.assertEqual((head["ETag"], head["ContentType"]), (etag, "text/html"))

    def test_a_checksum_is_sent_only_with_the_bytes_that_it_covers(self):
        name, value = "x-amz-checksum-crc32", base64.b64encode(zlib.crc32(b"ab").to_bytes(4, "big"))
        self.assertEqual(self.send("PUT", "k", {name: value.decode()}, b"ab").status, 200)
        mode = {"x-amz-checksum-mode": "ENABLED"}
        self.assertEqual(self.send("GET", "k", mode).headers[name], value.decode())
        self.assertNotIn(name, self.send("GET", "k", mode | {"Range": "bytes=1-"}).headers)
        os.truncate(self.directory / "k", 1)
        self.assertNotIn(name, self.send("GET", "k", mode).headers)

    def test_overrides_need_a_user_and_cannot_add_headers(self):
        self.allow_public()
        self.put("k", ACL="public-read")
        query = "?response-content-type=a%0D%0AInjected%3A%201"
        headers = self.send("GET", "k", query=query).headers
        self.assertEqual((headers["Content-Type"], headers["Injected"]), ("a  Injected: 1", None))
        self.assertError(s3test.request("GET", f"/{self.bucket}/k{query}"), 400, "InvalidRequest")


class Copies(ObjectTest):
    def copy(self, key, source, **arguments):
        return self.s3.copy_object(Bucket=self.bucket, Key=key, **arguments,
                                   CopySource={"Bucket": self.bucket, "Key": source})

    def test_a_copy_is_independent_of_its_source(self):
        body = os.urandom(2 * MIB)
        etag = self.put("a +?", body, Metadata={"a": "b"}, Tagging="t=1")["ETag"]
        self.assertEqual(self.copy("b/k", "a +?")["CopyObjectResult"]["ETag"], etag)
        (self.directory / "a +?").write_bytes(b"other")
        copy = self.second.get_object(Bucket=self.bucket, Key="b/k")
        self.assertEqual((copy["Metadata"], copy["TagCount"]), ({"a": "b"}, 1))
        self.assertTrue(copy["Body"].read() == body)

    def test_a_copy_onto_itself_must_change_something(self):
        self.put("k", b"body", Metadata={"a": "old"})
        with self.assertFails(400, "InvalidRequest"):
            self.copy("k", "k")
        with self.assertFails(412, "PreconditionFailed"):
            self.copy("k", "k", MetadataDirective="REPLACE", CopySourceIfMatch='"other"')
        self.copy("k", "k", MetadataDirective="REPLACE", Metadata={"b": "new"},
                  ChecksumAlgorithm="SHA256")
        head = self.head("k", ChecksumMode="ENABLED")
        self.assertEqual(head["Metadata"], {"b": "new"})
        self.assertEqual(base64.b64decode(head["ChecksumSHA256"]), hashlib.sha256(b"body").digest())

    def test_folders_are_copied_like_files(self):
        self.put("a/", b"body")
        self.copy("b/", "a/")
        self.copy("c", "b/")
        self.assertEqual(self.get("c"), b"body")

    def test_a_source_cannot_leave_its_bucket(self):
        self.put("k")
        source = {"x-amz-copy-source": f"{self.bucket}/%2E%2E/{self.bucket}/k"}
        self.assertError(self.send("PUT", "copy", source), 400, "InvalidObjectName")


class Versions(ObjectTest):
    def setUp(self):
        super().setUp()
        self.put("a/k", b"null")
        self.set_versioning("Enabled")

    def set_versioning(self, status):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": status})

    def versions(self):
        listing = self.second.list_object_versions(Bucket=self.bucket)
        return [[entry["VersionId"] for entry in listing.get(kind, [])]
                for kind in ("Versions", "DeleteMarkers")]

    def test_the_mount_always_has_the_latest_version(self):
        path = self.directory / "a/k"
        version = self.put("a/k", b"second")["VersionId"]
        marker = self.s3.delete_object(Bucket=self.bucket, Key="a/k")["VersionId"]
        self.assertFalse(path.parent.exists())
        self.assertEqual(self.send("GET", "a/k").headers["x-amz-delete-marker"], "true")
        self.assertError(self.send("GET", "a/k", query=f"?versionId={marker}"),
                         405, "MethodNotAllowed")
        self.assertEqual(self.get("a/k", VersionId=version), b"second")
        for deleted, body in (marker, b"second"), (version, b"null"):
            self.s3.delete_object(Bucket=self.bucket, Key="a/k", VersionId=deleted)
            self.assertEqual(path.read_bytes(), body)
        self.s3.delete_object(Bucket=self.bucket, Key="a/k", VersionId="null")
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_suspension_replaces_only_the_null_version(self):
        version = self.put("a/k", b"second")["VersionId"]
        self.set_versioning("Suspended")
        self.put("a/k", b"third")
        self.assertEqual(self.versions(), [["null", version], []])
        self.assertEqual(self.get("a/k", VersionId="null"), b"third")
        self.delete("a/k")
        self.assertEqual(self.versions(), [[version], ["null"]])

    def test_racing_writers_lose_no_version(self):
        def write(index, endpoint):
            return [self.send(method, "a/k", endpoint=endpoint).headers["x-amz-version-id"]
                    for method in ("PUT", "DELETE")]
        versions, markers = (sorted(ids, reverse=True) for ids in zip(*self.race(8, write)))
        self.assertEqual(self.versions(), [versions + ["null"], markers])
        ids = versions + markers
        self.race(len(ids), lambda index, endpoint: self.send(
            "DELETE", "a/k", query=f"?versionId={ids[index]}", endpoint=endpoint))
        self.assertEqual(self.versions(), [["null"], []])
        self.assertEqual(self.get("a/k"), b"null")

    def test_files_of_a_mount_become_versions_in_any_shard(self):
        for key in (f"{index}/k" for index in range(4)):
            path = self.directory / key
            path.parent.mkdir()
            path.write_bytes(b"mount")
            first = self.head(key)
            version = self.put(key, b"second")["VersionId"]
            self.assertEqual(self.head(key, VersionId=first["VersionId"])["ETag"], first["ETag"])
            self.s3.delete_object(Bucket=self.bucket, Key=key, VersionId=version)
            self.assertEqual(path.read_bytes(), b"mount")

    def test_a_slow_copy_reports_its_version(self):
        self.put("large", bytes(64 * MIB))
        with s3test.Gateway() as gateway, concurrent.futures.ThreadPoolExecutor() as pool:
            copy = pool.submit(s3test.client(self.user, gateway.endpoint).copy_object,
                               Bucket=self.bucket, Key="a/k", CopySource=f"{self.bucket}/large",
                               ChecksumAlgorithm="SHA256")
            # Slow it down for longer than the 5 s after which it sends the headers.
            for _ in range(35):
                gateway.process.send_signal(signal.SIGSTOP)
                time.sleep(0.25)
                gateway.process.send_signal(signal.SIGCONT)
                time.sleep(0.002)
            self.assertEqual(copy.result()["VersionId"], self.head("a/k")["VersionId"])

    def test_keys_of_a_confined_client_have_versions(self):
        s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/realm")
        first, second = (self.put("realm/k", body)["VersionId"] for body in (b"first", b"second"))
        self.assertEqual(self.get("realm/k", VersionId=first), b"first")
        self.s3.delete_object(Bucket=self.bucket, Key="realm/k", VersionId=second)
        self.assertEqual(self.get("realm/k"), b"first")


if __name__ == "__main__":
    s3test.main()
