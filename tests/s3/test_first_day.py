"""What a team expects that comes from MinIO: an administrator, proxies, origins and more."""
import json
import subprocess

import s3test

INSIDE, OUTSIDE = "10.1.2.3", "203.0.113.9"
ORIGIN = "https://app.example.com"


class FirstDay(s3test.TestCase):
    """`special` has all the options, and the other gateways have none of them."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.admin, cls.guest = s3test.new_user(), s3test.new_user()
        cls.first = [s3test.unique("first"), s3test.unique("first")]
        cls.special = cls.enterClassContext(
            s3test.Gateway("--admin", cls.admin.name, "--create-buckets", ", ".join(cls.first),
                           "--access-log", "-", "--default-origins", "https://*.example.com",
                           "--trusted-proxies", "127.0.0.1,192.168.0.0/16"))

    def setUp(self):
        super().setUp()
        self.allow_public()

    def set_policy(self, *statements):
        arn = f"arn:aws:s3:::{self.bucket}"
        common = {
            "Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": [arn, arn + "/*"]}
        self.s3.put_bucket_policy(
            Bucket=self.bucket, Policy=json.dumps({"Statement": [common | s for s in statements]}))

    def send(self, method, target, headers=None, **arguments):
        return s3test.request(method, target, headers, endpoint=self.special.endpoint, **arguments)

    def statuses(self, headers):
        """Of a GET through a listed proxy, and through one that is not listed."""
        target = f"/{self.bucket}/a"
        return self.send("GET", target, headers).status, s3test.request("GET", target,
                                                                        headers).status

    def listed(self, user, endpoint=s3test.ENDPOINT):
        return [
            bucket["Name"] for bucket in s3test.client(user, endpoint).list_buckets()["Buckets"]]

    def test_the_administrator_sees_and_reads_what_others_own(self):
        self.set_policy({"Principal": {"AWS": self.guest.name}, "Action": "s3:PutObject"})
        self.put("a", b"owner")
        s3test.client(self.guest).put_object(Bucket=self.bucket, Key="b", Body=b"guest")
        self.assertIn(self.bucket, self.listed(self.admin, self.special.endpoint))
        self.assertEqual(
            [self.send("GET", f"/{self.bucket}/{key}", user=self.admin).body for key in "ab"],
            [b"owner", b"guest"])
        self.assertNotIn(self.bucket, self.listed(self.admin))
        self.assertError(self.send("GET", f"/{self.bucket}/a", user=self.guest), 403,
                         "AccessDenied")

    def test_buckets_are_created_at_the_start_and_then_left_alone(self):
        admin = s3test.client(self.admin)
        self.assertEqual(self.listed(self.admin), sorted(self.first))
        admin.put_object(Bucket=self.first[0], Key="a", Body=b"kept")
        names = f"{self.first[0]},{self.bucket},{s3test.unique('orphan')}"
        with s3test.Gateway("--admin", "nobody-at-all", "--create-buckets", names) as gateway:
            self.assertEqual(gateway.log().count("nobody-at-all does not exist"), 1)
        self.assertEqual(admin.get_object(Bucket=self.first[0], Key="a")["Body"].read(), b"kept")

    def test_bad_lists_are_refused(self):
        for option, value, text in [("--create-buckets", "good,media:public", "'media:public'"),
                                    ("--create-buckets", "good", "--admin"),
                                    ("--default-origins", "https://example.com/", "without a path"),
                                    ("--trusted-proxies", "10.0.0.0/33", "'10.0.0.0/33'"),
                                    ("--trusted-proxies", "::1 " * 101, "more than 100")]:
            result = subprocess.run(
                [s3test.BUILD / "gateway/gabion-s3", "--cluster", "127.0.0.1", option, value],
                capture_output=True, text=True, timeout=s3test.TIMEOUT)
            self.assertEqual(result.returncode, 1)
            self.assertIn(text, result.stderr)

    def test_only_a_listed_proxy_names_the_client(self):
        self.put("a")
        networks = {"aws:SourceIp": ["10.0.0.0/8", "127.0.0.0/24", "fd00::/32"]}
        for statements in ([{"Condition": {"IpAddress": networks}}],
                           [{}, {"Effect": "Deny", "Condition": {"NotIpAddress": networks}}]):
            self.set_policy(*statements)
            self.assertEqual(self.statuses({}), (200, 200))
            for hops, status in [(INSIDE, 200), (OUTSIDE, 403), (f"{INSIDE}, {OUTSIDE}", 403),
                                 (f"{OUTSIDE}, {INSIDE}, 192.168.1.1", 200),
                                 (f"{INSIDE}:4711", 200), ("[fd00::1]:4711", 200),
                                 (f"::ffff:{INSIDE}", 200), ("unknown", 403), (f"{INSIDE},", 403),
                                 ("10.0.0.0/8", 403), ("", 403)]:
                with self.subTest(hops):
                    self.assertEqual(self.statuses({"X-Forwarded-For": hops}), (status, 403))
            for name in "Forwarded", "X-Real-IP", "X-Forwarded-Proto", "Via":
                self.assertEqual(self.statuses({name: INSIDE}), (403, 403))
            # A proxy may add a header of its own after the client's.
            self.assertEqual(self.statuses({"X-Forwarded-For": INSIDE, "x-forwarded-for": OUTSIDE}),
                             (403, 403))
        s3test.wait_until(lambda: f" client={OUTSIDE} " in self.special.log(),
                          "the client is logged")

    def test_only_a_listed_proxy_names_the_scheme(self):
        self.put("a")
        self.set_policy({"Condition": {"Bool": {"aws:SecureTransport": "true"}}})
        for scheme, status in ("https", 200), ("http", 403), ("https, http", 403):
            self.assertEqual(self.statuses({"X-Forwarded-Proto": scheme}), (status, 403))
        upload = dict(Bucket=self.bucket, Key="b")
        upload["UploadId"] = self.s3.create_multipart_upload(**upload)["UploadId"]
        etag = self.s3.upload_part(**upload, PartNumber=1, Body=b"1")["ETag"]
        body = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
                f"<ETag>{etag}</ETag></Part></CompleteMultipartUpload>")
        response = self.send("POST", f"/{self.bucket}/b?uploadId={upload['UploadId']}",
                             {"X-Forwarded-Proto": "https"}, body=body.encode(), user=self.user)
        self.assertIn(b"<Location>https://", response.body)

    def test_a_shared_bucket_is_listed_but_not_a_public_one(self):
        guest = {"Principal": {"AWS": self.guest.name}}
        for statements, is_listed in [([guest], True), ([{}], False), ([{}, guest], True),
                                      ([guest, {"Effect": "Deny"}], False),
                                      ([guest | {"Action": "s3:GetObject"}], False)]:
            self.set_policy(*statements)
            self.assertEqual(self.bucket in self.listed(self.guest), is_listed, statements)
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        self.assertNotIn(self.bucket, self.listed(self.guest))
        self.s3.put_bucket_acl(Bucket=self.bucket, GrantRead=f"id={self.guest.name}")
        self.assertIn(self.bucket, self.listed(self.guest))

    def test_a_leading_slash_is_dropped(self):
        self.put("/up/a", b"1")
        self.s3.copy_object(Bucket=self.bucket, Key="//up/b", CopySource=f"{self.bucket}//up/a")
        self.put_parts("/up/c", [b"1"])
        form = self.s3.generate_presigned_post(self.bucket, "/up/d")
        fields = "".join(f'--x\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
                         for name, value in (form["fields"] | {"file": "1"}).items())
        self.assertEqual(
            s3test.request("POST", form["url"], {"Content-Type": "multipart/form-data; boundary=x"},
                           fields.encode() + b"--x--\r\n").status, 204)
        self.assertEqual(self.keys(), ["up/a", "up/b", "up/c", "up/d"])
        self.assertEqual([self.get("/up/" + name) for name in "abcd"], [b"1"] * 4)
        reply = self.s3.delete_objects(Bucket=self.bucket,
                                       Delete={"Objects": [{"Key": "/up/a"}, {"Key": "up/b"}]})
        self.assertEqual([entry["Key"] for entry in reply["Deleted"]], ["/up/a", "up/b"])
        self.assertEqual(self.keys(), ["up/c", "up/d"])

    def test_a_leading_slash_evades_no_deny(self):
        self.put("secret")
        self.set_policy({"Effect": "Deny", "Resource": f"arn:aws:s3:::{self.bucket}/secret"})
        with self.assertFails(403):
            self.get("/secret")
        with self.assertFails(403):
            self.s3.copy_object(Bucket=self.bucket, Key="b", CopySource=f"{self.bucket}//secret")
        reply = self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [{"Key": "/secret"}]})
        self.assertEqual([entry["Code"] for entry in reply["Errors"]], ["AccessDenied"])

    def test_default_origins_apply_where_a_bucket_has_no_rules(self):
        def preflight(target, origin=ORIGIN):
            return self.send(
                "OPTIONS", target, {
                    "Origin": origin, "Access-Control-Request-Method": "PUT",
                    "Access-Control-Request-Headers": "x-amz-date"}).status

        target = f"/{self.bucket}/a"
        self.assertEqual([preflight(target), preflight("/"), preflight("/no-such-bucket"),
                          preflight(target, "https://example.org")], [200, 200, 200, 403])
        for user, status in (self.user, 200), (None, 403):
            response = self.send("PUT", target, {"Origin": ORIGIN}, user=user)
            self.assertEqual((response.status, response.headers["Access-Control-Allow-Origin"]),
                             (status, ORIGIN))
            self.assertIn("ETag", response.headers["Access-Control-Expose-Headers"])
        self.s3.put_bucket_cors(Bucket=self.bucket, CORSConfiguration={
            "CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]})
        self.assertEqual(preflight(target), 403)

    def test_minio_health_checks_are_answered_unless_signed(self):
        for name in "live", "ready", "cluster", "cluster/read", "cluster?maintenance=true":
            for method in "GET", "HEAD":
                self.assertEqual(s3test.request(method, "/minio/health/" + name).status, 200)
        self.assertError(s3test.request("GET", "/minio/health/live", user=self.user), 404,
                         "NoSuchBucket")

    def test_an_admin_call_names_the_command(self):
        for method, call, command in [("PUT", "add-user?accessKey=ann", "gabion s3 user add"),
                                      ("GET", "info", "gabion status"),
                                      ("POST", "heal/", "gabion repair"),
                                      ("GET", "%22", "gabion --help")]:
            for headers in {}, {"User-Agent": "MinIO (linux; amd64) madmin-go/3.0.70"}:
                response = s3test.request(method, "/minio/admin/v3/" + call, headers,
                                          user=self.user)
                self.assertEqual(response.status, 501)
                self.assertTrue(
                    json.loads(response.body)["Message"].endswith(command), response.body)


if __name__ == "__main__":
    s3test.main()
