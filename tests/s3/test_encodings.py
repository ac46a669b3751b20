"""Requests as clients other than Debian's boto3 spell them, and replies as those read them."""
import base64
import hashlib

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


if __name__ == "__main__":
    s3test.main()
