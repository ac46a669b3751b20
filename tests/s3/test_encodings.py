"""Requests as clients other than Debian's boto3 spell them, and replies as those read them."""
import base64
import hashlib
import http.client
import json
import urllib.parse
import xml.etree.ElementTree

import s3test


class Checksums(s3test.TestCase):
    HEADER = "x-amz-checksum-sha512"

    def sha512(self, data):
        return base64.b64encode(hashlib.sha512(data).digest()).decode()

    def send(self, method, query="", headers=None, body=b""):
        return s3test.request(method, f"/{self.bucket}/key{query}", headers, body, self.user)

    def stored(self):
        return self.send("HEAD", "", {"x-amz-checksum-mode": "ENABLED"}).headers[self.HEADER]

    def test_sha512_of_an_object(self):
        headers = {self.HEADER: self.sha512(b"right")}
        self.assertError(self.send("PUT", "", headers, b"wrong"), 400, "BadDigest")
        self.assertEqual(self.send("PUT", "", headers, b"right").status, 200)
        self.s3.delete_object_tagging(Bucket=self.bucket, Key="key")
        self.assertEqual(self.stored(), self.sha512(b"right"))

    def test_sha512_of_parts(self):
        upload = self.s3.create_multipart_upload(Bucket=self.bucket, Key="key",
                                                 ChecksumAlgorithm="SHA512")["UploadId"]
        part = self.send("PUT", f"?partNumber=1&uploadId={upload}", body=b"part").headers
        self.send("POST", f"?uploadId={upload}", body=(
            f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{part['ETag']}</ETag>"
            f"<ChecksumSHA512>{part[self.HEADER]}</ChecksumSHA512></Part>"
            "</CompleteMultipartUpload>").encode())
        self.assertEqual(self.stored(), self.sha512(hashlib.sha512(b"part").digest()) + "-1")


class Headers(s3test.TestCase):
    def copy(self, source):
        return s3test.request("PUT", f"/{self.bucket}/copy", {"x-amz-copy-source": source},
                              user=self.user)

    def test_a_plus_in_the_source_of_a_copy_is_a_space(self):
        for key in "a b", "a+b":
            self.put(key, key.encode())
        for key in "a b", "a+b":
            self.copy(urllib.parse.quote_plus(f"{self.bucket}/{key}"))
            self.assertEqual(self.get("copy"), key.encode())

    def test_a_policy_sees_the_source_that_is_copied(self):
        self.put("a b")
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": {
            "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "*",
            "Condition": {"StringEquals": {"s3:x-amz-copy-source": f"{self.bucket}/a b"}}}}))
        for spelling in "a+b", "a%20b", "a%20b?versionId=null":
            self.assertError(self.copy(f"/{self.bucket}/{spelling}"), 403, "AccessDenied")

    def test_metadata_in_both_url_and_header_counts_once(self):
        name = {"Bucket": self.bucket, "Key": "key"}
        url = s3test.client(self.user, signature_version="s3").generate_presigned_url(
            "put_object", {**name, "Metadata": {"owner": "ann"}})
        self.assertEqual(s3test.request("PUT", url, {"x-amz-meta-owner": "bob"}).status, 403)
        self.assertEqual(s3test.request("PUT", url, {"x-amz-meta-owner": "ann"}).status, 200)
        self.assertEqual(self.s3.head_object(**name)["Metadata"], {"owner": "ann"})

    def test_all_lines_of_a_condition_count_and_a_304_has_the_objects_length(self):
        self.allow_public()
        etag = self.put("key", b"abc", ACL="public-read")["ETag"]
        connection = http.client.HTTPConnection(urllib.parse.urlsplit(s3test.ENDPOINT).netloc,
                                                timeout=s3test.TIMEOUT)
        self.addCleanup(connection.close)
        for header, status, body in ("If-None-Match", 304, b""), ("If-Match", 200, b"abc"):
            connection.putrequest("GET", f"/{self.bucket}/key")
            for value in '"first"', etag, '"last"':
                connection.putheader(header, value)
            connection.endheaders()
            response = connection.getresponse()
            self.assertEqual((response.status, response.headers["Content-Length"], response.read()),
                             (status, "3", body))


class Replies(s3test.TestCase):
    def page(self, **query):
        query = urllib.parse.urlencode(query, quote_via=urllib.parse.quote).replace("_", "-")
        response = s3test.request("GET", f"/{self.bucket}?{query}", user=self.user)
        self.assertEqual(response.status, 200, response.body)
        return xml.etree.ElementTree.fromstring(response.body)

    def test_a_client_may_decode_the_prefix_of_a_listing(self):
        for prefix in "a+b/", "10%3A00", "a b/ä", "\1", "\uffff":
            repeated = self.page(prefix=prefix, encoding_type="url").findtext("{*}Prefix")
            self.assertEqual(urllib.parse.unquote_plus(repeated), prefix)

    def test_no_name_makes_a_listing_unparsable(self):
        plain, odd = ["a\r\n", "a<&", "z"], ["a\1", "b\x1b/c", "c\ufffe", "d\uffff"]
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        for key in plain + odd:
            (self.directory / key).parent.mkdir(exist_ok=True)
            (self.directory / key).touch()
            self.s3.create_multipart_upload(Bucket=self.bucket, Key=key)
        self.put(odd[0])  # adds an entry to the history
        for query in {}, {"list_type": 2}, {"versions": ""}, {"uploads": ""}, {"delimiter": "/"}:
            self.assertEqual([key.text for key in self.page(**query).iterfind("*/{*}Key")], plain)
        self.assertEqual(self.page(max_keys=1).findtext("{*}NextMarker"), plain[0])
        self.assertEqual(self.keys(), sorted(plain + odd))

    def test_no_name_makes_the_list_of_buckets_unparsable(self):
        odd = s3test.MOUNTED_BUCKETS / f"{self.bucket}\1"
        odd.mkdir()
        self.addCleanup(odd.rmdir)
        names = [bucket["Name"] for bucket in self.s3.list_buckets()["Buckets"]]
        self.assertEqual([name for name in names if name.startswith(self.bucket)], [self.bucket])


if __name__ == "__main__":
    s3test.main()
