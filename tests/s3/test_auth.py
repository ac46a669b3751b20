"""Signatures, presigned URLs, payload verification, browser forms and users."""
import base64
import concurrent.futures
import hashlib
import http.client
import json
import os
import subprocess
import time
import urllib.parse
import zlib

import s3test

VERSIONS = ("s3", "s3v4")  # botocore's names of Signature V2 and V4
AWKWARD_KEY = "a b/c+d=%41&é~*"


def encode(digest):
    return base64.b64encode(digest).decode()


def post(form, content, **fields):
    """Submit the result of generate_presigned_post(), with other or additional fields."""
    part = '--B\r\nContent-Disposition: form-data; name="{}"; filename="photo.png"\r\n\r\n'
    start = "".join(part.format(name) + value + "\r\n"
                    for name, value in (form["fields"] | fields).items()) + part.format("file")
    return s3test.request("POST", form["url"], {"Content-Type": "multipart/form-data; boundary=B"},
                          start.encode() + content + b"\r\n--B--\r\n")


def status_of(user, endpoint=s3test.SECOND_ENDPOINT):
    return s3test.request("GET", "/", user=user, endpoint=endpoint).status


class Signatures(s3test.TestCase):
    def test_both_versions_sign_headers(self):
        for version in VERSIONS:
            with self.subTest(version):
                s3 = s3test.client(self.user, signature_version=version)
                s3.put_object(Bucket=self.bucket, Key=AWKWARD_KEY, Body=version,
                              Metadata={"a": "b  c"})
                self.assertEqual(self.get(AWKWARD_KEY), version.encode())
                listing = s3.list_objects(Bucket=self.bucket, Prefix=AWKWARD_KEY[:7])
                self.assertEqual(len(listing["Contents"]), 1)
                wrong = s3test.client(self.user._replace(secret_key="x"), signature_version=version)
                with self.assertFails(403, "SignatureDoesNotMatch"):
                    wrong.get_object(Bucket=self.bucket, Key=AWKWARD_KEY)

    def test_default_presigned_urls_may_select_an_operation(self):
        self.put("key")
        for method, operation, params in [("GET", "list_objects_v2", {}),
                                          ("GET", "get_object_tagging", {"Key": "key"}),
                                          ("POST", "create_multipart_upload", {"Key": "key"})]:
            with self.subTest(operation):
                url = self.s3.generate_presigned_url(operation, {"Bucket": self.bucket} | params)
                self.assertEqual(s3test.request(method, url).status, 200)
        url = self.s3.generate_presigned_url("get_object", {"Bucket": self.bucket, "Key": "key"})
        self.assertError(s3test.request("GET", url.replace("?", "?acl&")),
                         403, "SignatureDoesNotMatch")

    def test_presigned_url_allows_only_what_was_signed(self):
        for version in VERSIONS:
            with self.subTest(version):
                s3 = s3test.client(self.user, signature_version=version)
                params = {"Bucket": self.bucket, "Key": AWKWARD_KEY}
                url = s3.generate_presigned_url("put_object", params)
                self.assertEqual(s3test.request("PUT", url, body=version.encode()).status, 200)
                for method, target, headers in [
                    ("DELETE", url, {}),
                    ("PUT", url.replace("a%20b", "other"), {}),
                    ("PUT", url + "&x-amz-acl=public-read", {}),
                    ("PUT", url, {"x-amz-acl": "public-read"}),
                ]:
                    response = s3test.request(method, target, headers, b"altered")
                    self.assertEqual(response.status, 403, target)
                response = s3test.request("GET", s3.generate_presigned_url("get_object", params))
                self.assertEqual(response.body, version.encode())
                url = s3.generate_presigned_url("get_object", params, ExpiresIn=1)
                s3test.wait_until(lambda: s3test.request("GET", url).status == 403, "it expires")

    def test_form_is_bound_by_its_policy(self):
        content = b"\r\n--" * 50_000
        for version in VERSIONS:
            with self.subTest(version):
                form = s3test.client(self.user, signature_version=version).generate_presigned_post(
                    self.bucket, version + "/${filename}", {"x-amz-meta-a": "b"},
                    [{"x-amz-meta-a": "b"}, ["content-length-range", 2, len(content)]])
                self.assertError(post(form, content + b"x"), 400, "EntityTooLarge")
                self.assertError(post(form, b"x"), 400, "EntityTooSmall")
                self.assertError(post(form, content, key="other"), 403, "AccessDenied")
                self.assertError(post(form, content, acl="public-read"), 403, "AccessDenied")
                self.assertError(post(form, content, policy="e30="), 403, "SignatureDoesNotMatch")
                self.assertEqual(self.keys(Prefix=version + "/"), [])
                self.assertEqual(post(form, content).status, 204)
                self.assertEqual(self.get(version + "/photo.png"), content)


class Payloads(s3test.TestCase):
    def test_wrong_digest_keeps_the_old_object(self):
        self.put("key", b"old")
        target = f"/{self.bucket}/key"
        for name, digest in [("Content-MD5", hashlib.md5), ("x-amz-checksum-sha1", hashlib.sha1),
                             ("x-amz-checksum-sha256", hashlib.sha256)]:
            headers = {name: encode(digest(b"new").digest())}
            response = s3test.request("PUT", target, headers, b"bad", self.user)
            self.assertError(response, 400, "BadDigest")
        headers = s3test.sign(self.user, "PUT", s3test.ENDPOINT + target, body=b"new")
        response = s3test.request("PUT", target, headers, b"bad")
        self.assertError(response, 400, "XAmzContentSHA256Mismatch")
        self.assertEqual(self.get("key"), b"old")

    def test_chunks_with_a_trailer(self):
        content = bytes(range(256)) * 5000
        crc = encode(zlib.crc32(content).to_bytes(4, "big"))
        self.open_to_all()
        headers = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
                   "Content-Encoding": "aws-chunked",
                   "x-amz-trailer": "x-amz-checksum-crc32", "x-amz-acl": "public-read",
                   "x-amz-decoded-content-length": str(len(content))}

        def send(checksum):
            chunks = [b"%x\r\n%s\r\n" % (len(chunk), chunk)
                      for chunk in (content[:9000], content[9000:])]
            chunks.append(b"0\r\nx-amz-checksum-crc32:%s\r\n\r\n" % checksum.encode())
            # A list is sent with Transfer-Encoding: chunked, as botocore does.
            return s3test.request("PUT", f"/{self.bucket}/key", headers, chunks)

        self.assertError(send("AAAAAA=="), 400, "BadDigest")
        self.assertEqual(self.keys(), [])
        self.assertEqual(send(crc).headers["x-amz-checksum-crc32"], crc)
        self.assertEqual(self.get("key"), content)


class Users(s3test.TestCase):
    def assertRefused(self, message, *arguments):
        result = subprocess.run([s3test.BUILD / "ctl/gabion", "s3", "user", *arguments],
                                capture_output=True, text=True, timeout=s3test.TIMEOUT)
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn(message, result.stderr)

    def wait_until_revoked(self, user):
        for endpoint in (s3test.ENDPOINT, s3test.SECOND_ENDPOINT):
            s3test.wait_until(lambda: status_of(user, endpoint) == 403, "the key is revoked")

    def test_life_of_a_user(self):
        old = s3test.new_user("--owner", "7:8")
        self.assertEqual(status_of(old), 200)
        self.assertEqual(s3test.gabion("s3", "user", "show", old.name),
                         f"AWS_ACCESS_KEY_ID={old.access_key}\n"
                         f"AWS_SECRET_ACCESS_KEY={old.secret_key}\n")
        self.assertIn(f"{old.name} {old.access_key} owner=7:8\n",
                      s3test.gabion("s3", "user", "list"))
        self.assertNotIn(old.secret_key, s3test.gabion("s3", "user", "list", "--json"))
        self.assertRefused("already exists", "add", old.name)
        bucket = s3test.unique("test")
        s3test.client(old).create_bucket(Bucket=bucket)

        keys = json.loads(s3test.gabion("s3", "user", "rotate", old.name, "--json"))
        new = s3test.User(old.name, keys["access_key"], keys["secret_key"])
        s3test.client(new).head_bucket(Bucket=bucket)
        self.wait_until_revoked(old)

        s3test.gabion("s3", "user", "remove", new.name)
        self.wait_until_revoked(new)
        self.assertNotIn(new.name, s3test.gabion("client", "list"))
        for command in ("show", "rotate", "remove"):
            self.assertRefused("does not exist", command, new.name)

    def test_removing_the_client_ends_an_upload(self):
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}")
        target = f"/{self.bucket}/key"
        self.assertEqual(s3test.request("PUT", target, body=b"old", user=user).status, 200)
        headers = s3test.sign(user, "PUT", s3test.ENDPOINT + target, body=b"new")
        connection = http.client.HTTPConnection(urllib.parse.urlsplit(s3test.ENDPOINT).netloc,
                                                timeout=s3test.TIMEOUT)
        self.addCleanup(connection.close)
        connection.request("PUT", target, b"n", headers | {"Content-Length": "3"})
        s3test.gabion("client", "remove", user.name)
        self.wait_until_revoked(user)
        connection.send(b"ew")
        self.assertEqual(connection.getresponse().status, 403)
        self.assertEqual(self.get("key"), b"old")

    def test_requests_beyond_the_limit_get_slow_down(self):
        user = s3test.new_user()
        s3test.gabion("client", "limit", user.name, "--ops", "10")
        url = s3test.SECOND_ENDPOINT + "/"
        headers = s3test.sign(user, "GET", url)

        def burst():
            with concurrent.futures.ThreadPoolExecutor(16) as pool:
                responses = pool.map(lambda _: s3test.request("GET", url, headers), range(48))
                return [response for response in responses if response.status != 200]

        self.assertError(s3test.wait_until(burst, "a request is refused")[0], 503, "SlowDown")
        self.assertEqual(status_of(self.user), 200)
        s3test.wait_until(lambda: status_of(user) == 200, "the user is admitted again")

    def test_bytes_beyond_the_limit_are_delayed(self):
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}")
        s3test.gabion("client", "limit", user.name, "--bytes", "1M")
        # A gateway that knows a later user also knows the limit.
        self.assertEqual(status_of(s3test.new_user(), s3test.ENDPOINT), 200)
        content = bytes(2 * s3test.MIB)
        for method, body in (("PUT", content), ("GET", b"")):
            start = time.monotonic()
            response = s3test.request(method, f"/{self.bucket}/key", body=body, user=user)
            self.assertEqual(response.status, 200)
            self.assertGreater(time.monotonic() - start, 0.9, method)

    def test_a_delayed_get_returns_one_version_of_an_overwritten_file(self):
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}")
        old, new = (letter * 160 * 1024 for letter in (b"a", b"b"))
        keys = [str(number) for number in range(32)]
        for key in keys:
            response = s3test.request("PUT", f"/{self.bucket}/{key}", body=old, user=user)
            self.assertEqual(response.status, 200)
        s3test.gabion("client", "limit", user.name, "--bytes", "1M")
        with s3test.Gateway() as gateway, concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
            gets = [pool.submit(s3test.request, "GET", f"/{self.bucket}/{key}", user=user,
                                endpoint=gateway.endpoint) for key in keys]
            s3test.wait_until(lambda: sum(get.done() for get in gets) >= 8, "the limit applies")
            for key in reversed(keys):
                with open(self.directory / key, "r+b", buffering=0) as file:
                    file.write(new)
                    os.fsync(file.fileno())
            for response in (get.result() for get in gets):
                self.assertEqual(response.status, 200)
                is_old = hashlib.md5(old).hexdigest() in response.headers["ETag"]
                self.assertEqual(response.body, old if is_old else new)


if __name__ == "__main__":
    s3test.main()
