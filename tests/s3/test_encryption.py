"""Server-side encryption, and directories that demand encryption."""
import http.client
import os
import urllib.parse

import s3test
from s3test import MIB, request

AES = {"ServerSideEncryption": "AES256"}
SIZES = [100, 100_000, 2 * MIB]  # inline, one stripe, a staged draft


class Encryption(s3test.TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.marker = s3test.unique("salary").encode()

    @classmethod
    def tearDownClass(cls):
        assert not (files := s3test.files_containing(cls.marker)), f"plaintext in {files}"

    def secret(self, size=100):
        return self.marker * (size // len(self.marker))

    def assertEncrypted(self, key, body, **arguments):
        reply = self.second.get_object(Bucket=self.bucket, Key=key, **arguments)
        self.assertEqual(reply.get("ServerSideEncryption"), "AES256")
        self.assertTrue(reply["Body"].read() == body)

    def set_default(self, algorithm="AES256", **arguments):
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": algorithm, **arguments}}
        self.s3.put_bucket_encryption(Bucket=self.bucket,
                                      ServerSideEncryptionConfiguration={"Rules": [rule]})

    def test_the_header_encrypts_one_object(self):
        for body in map(self.secret, SIZES):
            self.assertEqual(self.put("k", body, **AES)["ServerSideEncryption"], "AES256")
            self.assertEncrypted("k", body)
            self.assertTrue((self.directory / "k").read_bytes() == body)
        self.assertEqual(self.put_parts("k", [body], **AES)["ServerSideEncryption"], "AES256")
        self.assertEncrypted("k", body)
        self.assertNotIn("ServerSideEncryption", self.put("k", b"plain"))
        self.s3.copy_object(Bucket=self.bucket, Key="k", CopySource=f"{self.bucket}/k", **AES)
        self.assertEncrypted("k", b"plain")

    def test_the_default_covers_old_directories_and_mounts(self):
        self.put("old/plain")
        self.set_default()
        reply = self.second.get_bucket_encryption(Bucket=self.bucket)
        rule, = reply["ServerSideEncryptionConfiguration"]["Rules"]
        self.assertEqual(rule["ApplyServerSideEncryptionByDefault"], {"SSEAlgorithm": "AES256"})
        self.put("old/k", self.secret())
        self.put_parts("old/parts", [self.secret()])
        (self.directory / "mount").write_bytes(self.secret())
        self.s3.delete_bucket_encryption(Bucket=self.bucket)
        self.put("later", self.secret())
        for key in "old/k", "old/parts", "mount", "later":
            self.assertEncrypted(key, self.secret())
        with self.assertFails(404, "ServerSideEncryptionConfigurationNotFoundError"):
            self.second.get_bucket_encryption(Bucket=self.bucket)

    def test_other_kinds_of_encryption_are_refused(self):
        for status, arguments in [(400, {"ServerSideEncryption": "AES192"}),
                                  (501, {"ServerSideEncryption": "aws:kms"}),
                                  (501, {"SSEKMSKeyId": "key", **AES}),
                                  (501, {"SSECustomerAlgorithm": "AES256"})]:
            with self.subTest(arguments), self.assertFails(status):
                self.put("k", self.secret(), **arguments)
        with self.assertFails(501):
            self.set_default("aws:kms")
        with self.assertFails(400, "InvalidArgument"):
            self.set_default(KMSMasterKeyID="key")
        with self.assertFails(400, "InvalidArgument"):
            self.put("folder/", self.secret(), **AES)
        header = {"x-amz-server-side-encryption": "AES256"}
        self.assertEqual(request("GET", f"/{self.bucket}/k", header, user=self.user).status, 400)
        self.assertEqual(self.keys(), [])

    def test_a_directory_stays_encrypted_without_keys(self):
        self.put("hr/sub/old")
        s3test.encrypt(self.directory / "hr")
        self.s3.delete_object(Bucket=self.bucket, Key="hr/sub/old")
        self.put("hr/sub/new", self.secret())
        self.assertEncrypted("hr/sub/new", self.secret())
        with self.assertFails(400, "InvalidArgument"):
            self.put("hr/folder/", self.secret())

    def test_versions_are_as_encrypted_as_their_directory(self):
        self.enable_versioning()
        s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/realm")
        for key in "realm/k", "linked/k":
            plain = self.put(key, b"plain")["VersionId"]
            s3test.encrypt((self.directory / key).parent)
            secret = self.put(key, self.secret())["VersionId"]
            self.put(key)
            self.assertEncrypted(key, b"plain", VersionId=plain)
            self.assertEncrypted(key, self.secret(), VersionId=secret)

    def test_encrypting_a_tree_includes_its_old_versions(self):
        self.enable_versioning()
        name = "h r/" + "." * 150
        keys = {f"{name}/k": True, f"{name}/gone/k": True, f"{name}2/k": False}
        versions = {key: self.put(key, b"1")["VersionId"] for key in keys}
        for key in keys:
            self.s3.delete_object(Bucket=self.bucket, Key=key)
        self.put(f"{name}/k")
        s3test.gabion("policy", self.directory / name, "default,encrypted", "-R")
        for key, is_encrypted in keys.items():
            reply = self.s3.head_object(Bucket=self.bucket, Key=key, VersionId=versions[key])
            self.assertEqual("ServerSideEncryption" in reply, is_encrypted, key)

    def test_parts_follow_a_directory_that_is_encrypted_during_the_upload(self):
        def parts():
            yield bytes(5 * MIB)
            (self.directory / "hr").mkdir()
            s3test.encrypt(self.directory / "hr")
            yield self.secret()
        self.put_parts("hr/k", parts())
        self.assertEncrypted("hr/k", bytes(5 * MIB) + self.secret())

    def test_a_put_follows_a_directory_that_is_encrypted_during_it(self):
        host = urllib.parse.urlsplit(s3test.ENDPOINT).netloc
        for body in self.secret(), os.urandom(2 * MIB):
            name = str(len(body))
            path = f"/{self.bucket}/{name}/k"
            headers = s3test.sign(self.user, "PUT", s3test.ENDPOINT + path, body=body)
            connection = http.client.HTTPConnection(host, timeout=s3test.TIMEOUT)
            self.addCleanup(connection.close)
            connection.request("PUT", path, None,
                               headers | {"Content-Length": name, "Expect": "100-continue"})
            self.assertIn(b" 100 ", connection.sock.recv(100))
            (self.directory / name).mkdir()
            s3test.encrypt(self.directory / name)
            connection.send(body)
            self.assertEqual(connection.getresponse().status, 200)
            self.assertEncrypted(f"{name}/k", body)


if __name__ == "__main__":
    s3test.main()
