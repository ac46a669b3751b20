"""Multipart uploads, also through two gateways and under races."""
import base64
import concurrent.futures
import contextlib
import hashlib
import os
import random
import time
import zlib

import botocore.exceptions

import s3test

FULL_PART = random.Random(1).randbytes(5 * s3test.MIB)


def etag_of(*parts):
    digests = b"".join(hashlib.md5(part).digest() for part in parts)
    return f'"{hashlib.md5(digests).hexdigest()}-{len(parts)}"'


def crc32(data):
    return zlib.crc32(data).to_bytes(4, "big")


def encoded(digest):
    return base64.b64encode(digest).decode()


def attempt(call, *arguments):
    """Return "OK" or the code of the error."""
    try:
        call(*arguments)
        return "OK"
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]


class Upload:
    """An upload and the parts that it has been sent. `s3` selects a gateway."""

    def __init__(self, s3, bucket, key="key", **arguments):
        upload_id = s3.create_multipart_upload(Bucket=bucket, Key=key, **arguments)["UploadId"]
        self.names = {"Bucket": bucket, "Key": key, "UploadId": upload_id}
        self.target = f"/{bucket}/{key}?uploadId={upload_id}"
        self.etags = {}

    def send(self, s3, number, body):
        self.etags[number] = s3.upload_part(PartNumber=number, Body=body, **self.names)["ETag"]
        return self

    def complete(self, s3, etags=None, **arguments):
        parts = [{"PartNumber": number, "ETag": etag}
                 for number, etag in sorted((etags or self.etags).items())]
        return s3.complete_multipart_upload(MultipartUpload={"Parts": parts}, **self.names,
                                            **arguments)

    def complete_with(self, headers):
        """For headers that Debian's boto3 does not know."""
        parts = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
                        for number, etag in sorted(self.etags.items()))
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        return s3test.request("POST", self.target, headers, body, s3test.main_user())

    def abort(self, s3):
        s3.abort_multipart_upload(**self.names)


class Multipart(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())

    def start(self, key="key", **arguments):
        return Upload(self.s3, self.bucket, key, **arguments)

    def connect(self, endpoint=s3test.ENDPOINT):
        return self.enterContext(contextlib.closing(s3test.client(self.user, endpoint)))

    def leftovers(self):
        return list(self.directory.glob(".gabion-s3"))

    def versions(self):
        return self.s3.list_object_versions(Bucket=self.bucket).get("Versions", [])

    def enable_versioning(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})

    def test_parts_from_two_gateways_make_one_file(self):
        parts = {1: FULL_PART, 7: FULL_PART[::-1] + b"odd", 10000: b"end"}
        upload = self.start("a/b/key", ContentType="text/x", Metadata={"m": "1"})
        list(self.pool.map(upload.send, [self.s3, self.second, self.s3], parts, parts.values()))
        self.assertEqual(self.keys(), [])

        self.assertEqual(upload.complete(self.second)["ETag"], etag_of(*parts.values()))
        self.assertTrue((self.directory / "a/b/key").read_bytes() == b"".join(parts.values()))
        head = self.s3.head_object(Bucket=self.bucket, Key="a/b/key")
        self.assertEqual((head["ContentType"], head["Metadata"]), ("text/x", {"m": "1"}))
        self.assertEqual(self.leftovers(), [])

    def test_a_mount_creates_the_directory_meanwhile(self):
        for number in range(4):  # directories are spread over the shards
            upload = self.start(f"{number}/key").send(self.s3, 1, FULL_PART[:100000])
            (self.directory / str(number)).mkdir()
            upload.complete(self.s3)
            self.assertEqual(self.get(f"{number}/key"), FULL_PART[:100000])

    def test_the_object_has_the_policy_that_its_directory_has_by_then(self):
        upload = self.start("a/key").send(self.s3, 1, FULL_PART[:100000])
        (self.directory / "a").mkdir()
        s3test.gabion("policy", self.directory / "a", "copies:2")
        upload.complete(self.s3)
        self.assertIn("copies:2", s3test.gabion("policy", self.directory / "a/key"))
        self.assertEqual(self.get("a/key"), FULL_PART[:100000])

    def test_objects_in_a_compressed_bucket_read_back_in_any_range(self):
        text = b"".join(b"line %d\n" % i for i in range(len(FULL_PART) // 10))
        s3test.gabion("policy", self.directory, "default,zstd")
        self.start().send(self.s3, 1, text).send(self.second, 2, b"end").complete(self.s3)
        self.put("whole", text + b"end")
        self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=f"{self.bucket}/key")
        for key in "key", "whole", "copy":
            self.assertIn(",zstd", s3test.gabion("policy", self.directory / key))
            self.assertEqual(self.get(key, Range="bytes=1048000-1200000"), text[1048000:1200001])
            self.assertEqual(self.get(key), text + b"end")
            self.assertEqual((self.directory / key).read_bytes(), text + b"end")

    def test_a_refused_completion_keeps_the_upload(self):
        upload = self.start().send(self.s3, 1, b"old").send(self.s3, 2, b"")
        old = upload.etags[1]
        upload.send(self.second, 1, b"new")
        with self.assertFails(400, "InvalidPart"):
            upload.complete(self.s3, {1: old})
        with self.assertFails(400, "EntityTooSmall"):
            upload.complete(self.s3)
        del upload.etags[2]
        self.assertError(upload.complete_with({"x-amz-mp-object-size": "4"}), 400, "InvalidRequest")
        etag = self.put("key", b"first")["ETag"]
        self.assertError(upload.complete_with({"If-None-Match": "*"}), 412, "PreconditionFailed")
        self.assertEqual(self.get("key"), b"first")
        self.assertEqual(upload.complete_with({"If-Match": etag}).status, 200)
        self.assertEqual(self.get("key"), b"new")

    def test_an_id_is_valid_only_for_its_key_until_the_abort(self):
        key = "k" * 200
        upload = self.start(key).send(self.s3, 1, b"x")
        with self.assertFails(404, "NoSuchUpload"):
            self.s3.list_parts(**upload.names | {"Key": key + "2"})
        for number in [0, 10001]:
            with self.assertFails(400, "InvalidArgument"):
                upload.send(self.s3, number, b"x")
        upload.abort(self.second)
        for call in [upload.abort, upload.complete, lambda s3: upload.send(s3, 2, b"x")]:
            self.assertEqual(attempt(call, self.s3), "NoSuchUpload")
        self.assertEqual(self.leftovers(), [])

    def test_uploads_start_while_others_end(self):
        def upload_repeatedly(s3):
            for _ in range(s3test.sized(10, 200)):
                Upload(s3, self.bucket).abort(s3)

        list(self.pool.map(upload_repeatedly, [self.s3, self.second] * 2))
        self.assertEqual(self.leftovers(), [])

    def test_list_parts(self):
        upload = self.start()
        for number in [10, 2, 1, 10000, 3]:
            upload.send(self.s3, number, b"x" * number)
        pages = self.second.get_paginator("list_parts").paginate(
            **upload.names, PaginationConfig={"PageSize": 2})
        self.assertEqual(
            [[(part["PartNumber"], part["Size"], part["ETag"]) for part in page["Parts"]]
             for page in pages],
            [[(n, n, upload.etags[n]) for n in page] for page in [[1, 2], [3, 10], [10000]]])

    def test_copied_parts_outlive_their_source(self):
        self.put("source", b"<" + FULL_PART + b">")
        upload = self.start()

        def copy(number, first, last):
            upload.etags[number] = self.s3.upload_part_copy(
                PartNumber=number, CopySource=f"{self.bucket}/source", **upload.names,
                CopySourceRange=f"bytes={first}-{last}")["CopyPartResult"]["ETag"]

        copy(1, 1, len(FULL_PART))
        copy(2, 0, 0)
        self.assertEqual(attempt(copy, 3, 0, len(FULL_PART) + 2), "InvalidRange")
        self.assertEqual(attempt(copy, 3, 2, 1), "InvalidArgument")
        self.s3.delete_object(Bucket=self.bucket, Key="source")
        self.assertEqual(upload.complete(self.s3)["ETag"], etag_of(FULL_PART, b"<"))
        self.assertTrue(self.get("key") == FULL_PART + b"<")

    def test_checksums(self):
        expected = {"COMPOSITE": encoded(crc32(crc32(FULL_PART) + crc32(b"end"))) + "-2",
                    "FULL_OBJECT": encoded(crc32(FULL_PART + b"end"))}
        for kind, checksum in expected.items():
            def add_type(request, kind=kind, **_):
                request.headers["x-amz-checksum-type"] = kind

            s3 = self.connect()
            s3.meta.events.register("before-sign.s3.CreateMultipartUpload", add_type)
            upload = Upload(s3, self.bucket, ChecksumAlgorithm="CRC32")
            upload.send(self.s3, 1, FULL_PART).send(self.s3, 2, b"end")
            with self.assertFails(400, "BadDigest"):
                upload.complete(self.s3, ChecksumCRC32="AAAAAA==")
            self.assertEqual(upload.complete(self.s3, ChecksumCRC32=checksum)["ChecksumCRC32"],
                             checksum)

    def test_repeated_completions_make_one_version(self):
        self.enable_versioning()
        upload = self.start().send(self.s3, 1, b"x")
        replies = [*self.pool.map(upload.complete, [self.s3, self.second] * 2),
                   upload.complete(self.s3)]
        (version,) = self.versions()
        self.assertEqual({(reply["VersionId"], reply["ETag"]) for reply in replies},
                         {(version["VersionId"], etag_of(b"x"))})
        with self.assertFails(404, "NoSuchUpload"):
            upload.complete(self.s3, {1: "0" * 32})

    def test_of_a_completion_and_a_racing_abort_exactly_one_succeeds(self):
        for number in range(s3test.sized(8, 300)):
            upload = self.start(str(number)).send(self.s3, 1, b"x")
            abort = self.pool.submit(attempt, upload.abort, self.second)
            outcome = (attempt(upload.complete, self.s3), abort.result())
            self.assertIn(outcome, [("OK", "NoSuchUpload"), ("NoSuchUpload", "OK")])
            self.assertEqual((self.directory / str(number)).exists(), outcome[0] == "OK")
        self.assertEqual(self.leftovers(), [])

    def test_a_part_that_is_replaced_meanwhile_is_never_mixed_in(self):
        old, new = FULL_PART[:50000], FULL_PART[-50000:]
        for number in range(s3test.sized(8, 300)):
            upload = self.start(str(number)).send(self.s3, 1, old)
            etags = dict(upload.etags)
            resend = self.pool.submit(attempt, upload.send, self.second, 1, new)
            time.sleep(0.002 * (number % 8))
            outcome = attempt(upload.complete, self.s3, etags)
            self.assertIn(resend.result(), ["OK", "NoSuchUpload"])
            if outcome != "OK":
                self.assertEqual(outcome, "InvalidPart")
                upload.complete(self.s3)
            self.assertEqual(self.get(str(number)), old if outcome == "OK" else new)
        self.assertEqual(self.leftovers(), [])

    def test_another_gateway_finishes_the_completion_of_a_killed_one(self):
        self.enable_versioning()
        n_rounds = s3test.sized(1, 20)
        for number in range(n_rounds):
            gateway = s3test.Gateway()
            s3 = self.connect(gateway.endpoint)
            upload = self.start(str(number)).send(s3, 1, b"x")
            doomed = self.pool.submit(upload.complete, s3)
            if number % 2 == 0:  # after the commit, and usually before the upload has ended
                while not doomed.done() and not (self.directory / str(number)).exists():
                    time.sleep(0.001)
            else:
                time.sleep(random.Random(number).uniform(0, 0.03))
            gateway.process.kill()
            gateway.process.wait()
            with contextlib.suppress(botocore.exceptions.BotoCoreError):
                doomed.result()
            s3test.wait_until(lambda: attempt(upload.complete, self.s3) == "OK", "it is completed")
            self.assertEqual(self.get(str(number)), b"x")
        self.assertEqual(len(self.versions()), n_rounds)
        self.assertNotIn("Uploads", self.s3.list_multipart_uploads(Bucket=self.bucket))

    def test_abandoned_uploads_expire(self):
        # A gateway expires the uploads of all its buckets, so these are apart from the others.
        root = s3test.unique("expiry")
        with s3test.Gateway("--buckets", f"/{root}", "--upload-expiry", "1s") as gateway:
            s3 = self.connect(gateway.endpoint)
            s3.create_bucket(Bucket="bucket")
            s3.put_object(Bucket="bucket", Key="key", Body=b"stays")
            attempt(Upload(s3, "bucket").send, s3, 1, b"x")
            directory = f"{os.environ['GABION_S3_MOUNT']}/{root}/bucket"
            s3test.wait_until(lambda: os.listdir(directory) == ["key"], "the upload is removed")
            self.assertEqual(s3.get_object(Bucket="bucket", Key="key")["Body"].read(), b"stays")


if __name__ == "__main__":
    s3test.main()
