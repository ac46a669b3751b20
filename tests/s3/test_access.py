"""Authorization: ACLs, policies, the public access block, ownership, and a user's limits."""
import hashlib
import http.client
import json
import os
import subprocess
import unittest

import s3test

ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"

# A request for each operation on the bucket or on its object "a".
READS = ["", "?list-type=2", "?versions", "?uploads", "?location", "?versioning", "?tagging",
         "?acl", "?policy", "?policyStatus", "?cors", "?publicAccessBlock", "?ownershipControls",
         "/a", "/a?acl", "/a?tagging", "/a?attributes", "/a?uploadId=1"]
CHANGES = [("DELETE", ""), ("POST", "?delete"), ("PUT", "?versioning"), ("PUT", "?acl"),
           ("PUT", "/a"), ("DELETE", "/a"), ("PUT", "/a?acl"), ("POST", "/a?uploads"),
           ("PUT", "/a?uploadId=1&partNumber=1"), ("POST", "/a?uploadId=1"),
           ("DELETE", "/a?uploadId=1"), ("DELETE", "/a?versionId=null")]
CHANGES += [(method, target) for method in ("PUT", "DELETE")
            for target in ("?tagging", "?policy", "?cors", "?publicAccessBlock",
                           "?ownershipControls", "/a?tagging")]


class AccessTestCase(s3test.TestCase):
    """Settings change through one gateway, and must hold at once on the other."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.other_user = s3test.other_user()
        cls.other = s3test.client(cls.other_user, s3test.SECOND_ENDPOINT)
        cls.anonymous = s3test.client(None, s3test.SECOND_ENDPOINT)

    def setUp(self):
        super().setUp()
        self.allow_public()

    def denied(self):
        return self.assertFails(403, "AccessDenied")

    def read(self, client, key, **arguments):
        return client.get_object(Bucket=self.bucket, Key=key, **arguments)["Body"].read()

    def write(self, client, key, **arguments):
        return client.put_object(Bucket=self.bucket, Key=key, Body=b"new", **arguments)

    def statement(self, effect, action, resource="/*", principal="*", **more):
        return {"Effect": effect, "Principal": {"AWS": principal}, "Action": action,
                "Resource": f"arn:aws:s3:::{self.bucket}{resource}", **more}

    def set_policy(self, *statements):
        policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=policy)
        return policy

    def assertAllDenied(self, user, requests):
        for method, target in requests:
            with self.subTest(method=method, target=target):
                headers = {"x-amz-object-attributes": "ETag", "x-amz-acl": "public-read"}
                body = b"<Tagging><TagSet/></Tagging>" if target.endswith("tagging") else b""
                response = s3test.request(method, f"/{self.bucket}{target}", headers, body, user)
                self.assertError(response, 403, "AccessDenied")


class Acls(AccessTestCase):
    def grants(self, acl):
        return [(grant["Grantee"].get("ID") or grant["Grantee"]["URI"], grant["Permission"])
                for grant in acl["Grants"]]

    def test_everything_is_private_by_default(self):
        self.put("a", b"secret")
        for user in None, self.other_user:
            self.assertAllDenied(user, [("GET", target) for target in READS] + CHANGES)
        self.assertError(s3test.request("GET", "/"), 403, "AccessDenied")
        self.assertError(s3test.request("PUT", "/" + s3test.unique("test")), 403, "AccessDenied")
        self.assertNotIn(self.bucket, [b["Name"] for b in self.other.list_buckets()["Buckets"]])
        self.assertEqual(self.get("a"), b"secret")

    def test_only_a_user_who_may_list_learns_what_is_missing(self):
        with self.denied():
            self.read(self.anonymous, "missing")
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        with self.assertFails(404, "NoSuchKey"):
            self.read(self.anonymous, "missing")

    def test_a_delete_marker_is_concealed(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        self.put("a")
        marker = self.s3.delete_object(Bucket=self.bucket, Key="a")["VersionId"]
        for target in "a", f"a?versionId={marker}":
            response = s3test.request("GET", f"/{self.bucket}/{target}")
            self.assertError(response, 403, "AccessDenied")
            self.assertNotIn("x-amz-delete-marker", response.headers)

    def test_an_acl_belongs_to_one_version(self):
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Enabled"})
        public = self.put("a", b"public", ACL="public-read")["VersionId"]
        self.put("a", b"private")
        self.assertEqual(self.read(self.anonymous, "a", VersionId=public), b"public")
        with self.denied():
            self.read(self.anonymous, "a")

    def test_a_grant_gives_one_permission_to_one_user(self):
        self.put("a", b"old", GrantRead=f'id="{self.other_user.name}"')
        self.assertEqual(self.read(self.other, "a"), b"old")
        with self.denied():
            self.read(self.anonymous, "a")
        with self.denied():
            self.other.get_object_acl(Bucket=self.bucket, Key="a")
        self.s3.put_object_acl(Bucket=self.bucket, Key="a", ACL="private")
        with self.denied():
            self.read(self.other, "a")

    def test_an_acl_survives_a_round_trip_as_xml(self):
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        acl = self.s3.get_bucket_acl(Bucket=self.bucket)
        acl["Grants"].append({"Grantee": {"Type": "CanonicalUser", "ID": self.other_user.name},
                              "Permission": "WRITE"})
        self.s3.put_bucket_acl(Bucket=self.bucket, AccessControlPolicy={
            "Owner": acl["Owner"], "Grants": acl["Grants"]})
        self.assertEqual(self.grants(self.second.get_bucket_acl(Bucket=self.bucket)), [
            (ALL_USERS, "READ"), (self.user.name, "FULL_CONTROL"), (self.other_user.name, "WRITE")])
        self.write(self.other, "a")

    def test_a_bad_acl_is_refused_and_stores_nothing(self):
        for status, code, arguments in [
                (400, "InvalidArgument", dict(ACL="public")),
                (400, "InvalidArgument", dict(GrantRead="id=nobody-has-this-name")),
                (400, "InvalidArgument", dict(GrantRead="uri=http://example.com/")),
                (400, "InvalidArgument", dict(GrantRead=",".join([f"id={self.user.name}"] * 101))),
                (400, "UnresolvableGrantByEmailAddress", dict(GrantRead="emailAddress=a@b.c")),
                (400, "InvalidRequest", dict(ACL="private", GrantRead=f"uri={ALL_USERS}"))]:
            with self.subTest(arguments), self.assertFails(status, code):
                self.put("a", **arguments)
        self.assertEqual(self.keys(), [])
        response = s3test.request("PUT", f"/{self.bucket}?acl", body=b"<a>", user=self.user)
        self.assertError(response, 400, "MalformedACLError")
        with self.denied():
            self.s3.put_bucket_acl(Bucket=self.bucket, AccessControlPolicy={
                "Owner": {"ID": self.other_user.name}, "Grants": []})

    def test_the_source_of_a_copy_is_checked(self):
        self.put("private", b"1")
        self.put("public", b"2", ACL="public-read")
        target = dict(Bucket=s3test.unique("test"), Key="copy")
        self.other.create_bucket(Bucket=target["Bucket"])
        upload = self.other.create_multipart_upload(**target)["UploadId"]
        for key in "private", "missing":
            with self.denied():
                self.other.copy_object(**target, CopySource=f"{self.bucket}/{key}")
            with self.denied():
                self.other.upload_part_copy(**target, CopySource=f"{self.bucket}/{key}",
                                            UploadId=upload, PartNumber=1)
        with self.denied():
            self.other.copy_object(**target, CopySource=f"{self.bucket}/public",
                                   ExpectedSourceBucketOwner=self.other_user.name)
        self.other.copy_object(**target, CopySource=f"{self.bucket}/public",
                               ExpectedSourceBucketOwner=self.user.name)
        with self.denied():
            self.anonymous.get_object(**target)

    def test_a_v2_url_cannot_become_another_operation(self):
        client = s3test.client(self.user, signature_version="s3")
        for operation, key, names in [
                ("put_object", {"Key": "a"}, ["acl", "legal-hold", "retention"]),
                ("create_bucket", {}, ["encryption", "lifecycle", "object-lock"])]:
            url = client.generate_presigned_url(operation, {"Bucket": self.bucket, **key})
            for name in names:
                self.assertIn(s3test.error_code(s3test.request("PUT", f"{url}&{name}")),
                              ["SignatureDoesNotMatch", "NotImplemented"], name)

    def test_the_expected_owner_is_checked(self):
        self.put("a", ExpectedBucketOwner=self.user.name)
        with self.denied():
            self.put("b", ExpectedBucketOwner=self.other_user.name)

    def test_the_mode_follows_the_acl(self):
        def mode(path):
            return path.stat().st_mode & 0o7777

        self.put("a")
        self.put("b", ACL="public-read")
        self.assertEqual([mode(self.directory / name) for name in (".", "a", "b")],
                         [0o700, 0o600, 0o644])
        (self.directory / "a").chmod(0o700)
        self.s3.put_object_acl(Bucket=self.bucket, Key="a", ACL="public-read")
        self.s3.put_object_acl(Bucket=self.bucket, Key="b", ACL="private")
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        self.assertEqual([mode(self.directory / name) for name in (".", "a", "b")],
                         [0o755, 0o744, 0o600])

    def test_a_mounts_directory_belongs_to_its_uid_whatever_its_mode(self):
        self.bucket = s3test.unique("test")
        directory = s3test.MOUNTED_BUCKETS / self.bucket
        directory.mkdir(0o777)
        (directory / "a").write_bytes(b"1")
        self.assertEqual(self.get("a"), b"1")
        with self.denied():
            self.read(self.other, "a")
        os.chown(directory, 4242, -1)
        self.assertEqual(self.read(self.other, "a"), b"1")
        with self.denied():
            self.get("a")

    def test_ownership_controls_decide_who_owns_an_object(self):
        def owner(key):
            return self.s3.get_object_acl(Bucket=self.bucket, Key=key)["Owner"]["ID"]

        def set_ownership(name):
            self.s3.put_bucket_ownership_controls(
                Bucket=self.bucket, OwnershipControls={"Rules": [{"ObjectOwnership": name}]})

        self.set_policy(self.statement("Allow", "s3:PutObject"))
        self.write(self.other, "private")
        self.write(self.other, "shared", ACL="bucket-owner-full-control")
        self.put("public", ACL="public-read")
        self.assertEqual((self.directory / "private").stat().st_uid, 4242)
        self.assertEqual(owner("shared"), self.other_user.name)
        with self.denied():
            self.get("private")

        set_ownership("BucketOwnerPreferred")
        self.write(self.other, "given", ACL="bucket-owner-full-control")
        self.assertEqual(owner("given"), self.user.name)

        set_ownership("BucketOwnerEnforced")
        self.assertEqual(self.get("private"), b"new")
        with self.denied():
            self.read(self.anonymous, "public")
        with self.assertFails(400, "AccessControlListNotSupported"):
            self.put("a", ACL="public-read")
        self.put("a", ACL="private")


class Policies(AccessTestCase):
    def test_a_policy_is_stored_as_sent(self):
        policy = self.set_policy(self.statement("Allow", "s3:GetObject"))
        self.assertEqual(self.second.get_bucket_policy(Bucket=self.bucket)["Policy"], policy)
        self.s3.delete_bucket_policy(Bucket=self.bucket)
        with self.assertFails(404, "NoSuchBucketPolicy"):
            self.second.get_bucket_policy(Bucket=self.bucket)

    def test_a_bad_policy_leaves_the_old_one(self):
        policy = self.set_policy(self.statement("Deny", "s3:GetObject"))
        for bad in "{", policy + "\0", policy + " " * 20480, policy.replace("Get", "Git"):
            with self.assertFails(400, "MalformedPolicy"):
                self.s3.put_bucket_policy(Bucket=self.bucket, Policy=bad)
        self.assertEqual(self.s3.get_bucket_policy(Bucket=self.bucket)["Policy"], policy)

    def test_a_deny_binds_the_owner_but_cannot_lock_it_out(self):
        self.put("a", b"1", ACL="public-read")
        self.set_policy(self.statement("Deny", "s3:*", "*"))
        for client in self.second, self.anonymous:
            with self.denied():
                self.read(client, "a")
        self.s3.delete_bucket_policy(Bucket=self.bucket)
        self.assertEqual(self.read(self.anonymous, "a"), b"1")

    def test_a_variable_gives_each_user_a_prefix(self):
        home = f"{self.other_user.name}/"
        self.set_policy(self.statement("Allow", "s3:*", "/${aws:username}/*"),
                        self.statement("Allow", "s3:ListBucket", "", Condition={
                            "StringLike": {"s3:prefix": "${aws:username}/*"}}))
        self.write(self.other, home + "a")
        self.other.list_objects_v2(Bucket=self.bucket, Prefix=home)
        with self.denied():
            self.other.list_objects_v2(Bucket=self.bucket)
        with self.denied():
            self.write(self.other, "a")
        with self.denied():
            self.write(self.anonymous, home + "a")

    def test_each_key_of_a_bulk_deletion_is_checked(self):
        for key in "keep", "tmp/a", "tmp/b":
            self.put(key)
        self.set_policy(self.statement("Allow", "s3:DeleteObject", "/tmp/*", self.other_user.name))
        result = self.other.delete_objects(Bucket=self.bucket, Delete={"Objects": [
            {"Key": "keep"}, {"Key": "tmp/a"}, {"Key": "tmp/b", "VersionId": "null"}]})
        self.assertEqual(sorted((error["Key"], error["Code"]) for error in result["Errors"]),
                         [("keep", "AccessDenied"), ("tmp/b", "AccessDenied")])
        self.assertEqual(self.keys(), ["keep", "tmp/b"])

    def test_a_bulk_deletion_that_nothing_allows_is_refused_unread(self):
        self.set_policy(self.statement("Allow", "s3:GetObject"),
                        self.statement("Allow", "s3:*", principal=self.other_user.name))
        self.assertAllDenied(None, [("POST", "?delete")])

    def test_a_form_is_checked_with_its_key(self):
        def post(key):
            body = (f'--x\r\nContent-Disposition: form-data; name="key"\r\n\r\n{key}\r\n'
                    '--x\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\n'
                    "new\r\n--x--\r\n")
            headers = {"Content-Type": "multipart/form-data; boundary=x"}
            return s3test.request("POST", f"/{self.bucket}", headers, body.encode()).status

        self.set_policy(self.statement("Allow", "s3:PutObject", "/inbox/*"))
        self.assertEqual((post("inbox/a"), post("a")), (204, 403))
        self.assertEqual(self.keys(), ["inbox/a"])

    def test_conditions_read_the_connection(self):
        self.put("a", b"1")
        for condition, status in [({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, 200),
                                  ({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, 403),
                                  ({"Bool": {"aws:SecureTransport": "true"}}, 403)]:
            self.set_policy(self.statement("Allow", "s3:GetObject", Condition=condition))
            self.assertEqual(s3test.request("GET", f"/{self.bucket}/a").status, status, condition)

    def test_conditions_read_old_and_new_tags(self):
        self.set_policy(
            self.statement("Allow", "s3:GetObject",
                           Condition={"StringEquals": {"s3:ExistingObjectTag/is": "open"}}),
            self.statement("Deny", ["s3:PutObject", "s3:PutObjectTagging"],
                           Condition={"StringEquals": {"s3:RequestObjectTag/is": "bad"}}))
        self.put("a", b"1", Tagging="is=open")
        with self.denied():
            self.put("a", b"2", Tagging="is=bad")
        with self.denied():
            self.s3.put_object_tagging(Bucket=self.bucket, Key="a",
                                       Tagging={"TagSet": [{"Key": "is", "Value": "bad"}]})
        self.assertEqual(self.read(self.anonymous, "a"), b"1")
        self.s3.delete_object_tagging(Bucket=self.bucket, Key="a")
        with self.denied():
            self.read(self.anonymous, "a")

    def test_a_condition_on_the_acl_applies_when_an_upload_starts(self):
        self.set_policy(self.statement("Allow", "s3:PutObject", Condition={
            "StringEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}}))
        upload = dict(Bucket=self.bucket, Key="a")
        with self.denied():
            self.other.create_multipart_upload(**upload)
        upload["UploadId"] = self.other.create_multipart_upload(
            **upload, ACL="bucket-owner-full-control")["UploadId"]
        etag = self.other.upload_part(**upload, PartNumber=1, Body=b"1")["ETag"]
        self.other.list_parts(**upload)
        self.other.complete_multipart_upload(
            **upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        self.assertEqual(self.get("a"), b"1")

    def check_write_once(self):
        def send(method, target, etag, body=b"", **headers):
            headers |= {"If-None-Match": etag} if etag is not None else {}
            return s3test.request(method, f"/{self.bucket}/{target}", headers, body,
                                  self.other_user).status

        upload = dict(Bucket=self.bucket, Key="a")
        upload["UploadId"] = self.other.create_multipart_upload(**upload)["UploadId"]
        part = self.other.upload_part(**upload, PartNumber=1, Body=b"new")["ETag"]
        target = f"a?uploadId={upload['UploadId']}"
        parts = (f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{part}</ETag>"
                 "</Part></CompleteMultipartUpload>").encode()
        copy = {"x-amz-copy-source": f"{self.bucket}/a", "x-amz-metadata-directive": "REPLACE"}
        self.assertEqual(send("PUT", "a", "*", b"old"), 200)
        for etag, status in (None, 403), ("", 403), ("other", 403), ('"*"', 403), ("*", 412):
            self.assertEqual([send("PUT", "a", etag), send("PUT", "a", etag, **copy),
                              send("POST", target, etag, parts)], [status] * 3, etag)
        self.assertEqual(self.read(self.other, "a"), b"old")
        self.s3.delete_object(Bucket=self.bucket, Key="a")
        self.assertEqual(send("POST", target, "*", parts), 200)

    def test_an_allow_can_make_keys_write_once(self):
        self.set_policy(self.statement("Allow", "s3:PutObject",
                                       Condition={"Null": {"s3:if-none-match": "false"}}))
        self.check_write_once()

    def test_a_deny_can_make_keys_write_once(self):
        self.set_policy(self.statement("Allow", "s3:PutObject"),
                        self.statement("Deny", "s3:PutObject", Condition={
                            "Null": {"s3:if-none-match": "true"},
                            "Bool": {"s3:ObjectCreationOperation": "true"}}))
        self.check_write_once()

    def test_a_demand_for_if_match_needs_an_etag_that_is_checked(self):
        etag = self.put("a")["ETag"]
        self.set_policy(self.statement("Allow", "s3:*", Condition={"Null": {"s3:if-match": False}}))
        for method, target, value, status in [("PUT", "a", "*", 403), ("PUT", "a", etag, 200),
                                              ("DELETE", "a?tagging", "ignored", 403)]:
            response = s3test.request(method, f"/{self.bucket}/{target}", {"If-Match": value})
            self.assertEqual(response.status, status, (target, value))

    def test_only_a_signature_with_a_time_can_be_recent(self):
        self.put("a")
        self.set_policy(self.statement("Deny", "s3:GetObject", Condition={
            "NumericGreaterThan": {"s3:signatureAge": 600000}}))
        for version, status in ("s3v4", 200), ("s3", 403):
            client = s3test.client(self.user, signature_version=version)
            url = client.generate_presigned_url("get_object", {"Bucket": self.bucket, "Key": "a"})
            self.assertEqual(s3test.request("GET", url).status, status)
            self.assertEqual(self.read(client, "a"), b"")

    def test_an_upload_belongs_to_its_creator(self):
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")
        self.set_policy(self.statement("Allow", "s3:PutObject"))
        self.put("source", b"2", ACL="public-read")
        upload = dict(Bucket=self.bucket, Key="a")
        upload["UploadId"] = self.s3.create_multipart_upload(**upload)["UploadId"]
        etag = self.s3.upload_part(**upload, PartNumber=1, Body=b"1")["ETag"]
        for client in self.other, self.anonymous:
            for call, arguments in [
                    (client.upload_part, dict(PartNumber=1, Body=b"2")),
                    (client.upload_part_copy,
                     dict(PartNumber=1, CopySource=f"{self.bucket}/source")),
                    (client.complete_multipart_upload,
                     dict(MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})),
                    (client.list_parts, {}), (client.abort_multipart_upload, {})]:
                with self.denied():
                    call(**upload, **arguments)
        self.set_policy(self.statement("Allow", "s3:*Multipart*"))
        self.assertEqual(self.other.list_parts(**upload)["Parts"][0]["ETag"], etag)
        self.other.abort_multipart_upload(**upload)
        upload["UploadId"] = self.other.create_multipart_upload(Bucket=self.bucket,
                                                                Key="a")["UploadId"]
        self.s3.delete_bucket_policy(Bucket=self.bucket)
        self.s3.abort_multipart_upload(**upload)

    def test_denying_acl_changes_covers_new_objects(self):
        self.set_policy(self.statement("Deny", "s3:PutObjectAcl"))
        self.put("a")
        with self.denied():
            self.put("a", ACL="public-read")

    def test_the_public_access_block_refuses_and_suspends(self):
        def block(**settings):
            self.s3.put_public_access_block(Bucket=self.bucket,
                                            PublicAccessBlockConfiguration=settings)

        def statuses():
            return [s3test.request("GET", f"/{self.bucket}/{key}").status
                    for key in ("acl", "policy")]

        self.put("acl", ACL="public-read")
        self.put("policy")
        self.set_policy(self.statement("Allow", "s3:GetObject", "/policy"))
        status = self.s3.get_bucket_policy_status(Bucket=self.bucket)
        self.assertTrue(status["PolicyStatus"]["IsPublic"])

        block(BlockPublicAcls=True, BlockPublicPolicy=True)
        with self.denied():
            self.put("a", ACL="authenticated-read")
        with self.denied():
            self.set_policy(self.statement("Allow", "s3:GetObject"))
        self.assertEqual(statuses(), [200, 200])
        block(IgnorePublicAcls=True)
        self.assertEqual(statuses(), [403, 200])
        block(RestrictPublicBuckets=True)
        self.assertEqual(statuses(), [200, 403])
        self.s3.delete_public_access_block(Bucket=self.bucket)
        self.assertEqual(statuses(), [200, 200])


class Publishing(AccessTestCase):
    def test_a_new_bucket_blocks_public_access(self):
        self.bucket = self.new_bucket()
        block = self.second.get_public_access_block(Bucket=self.bucket)
        self.assertEqual(list(block["PublicAccessBlockConfiguration"].values()), [True] * 4)
        with self.denied():
            self.put("a", ACL="public-read")
        with self.denied():
            self.s3.put_bucket_acl(Bucket=self.bucket, ACL="authenticated-read")
        with self.denied():
            self.set_policy(self.statement("Allow", "s3:GetObject"))
        with self.assertFails(400, "InvalidBucketAclWithBlockPublicAccessError"):
            self.new_bucket(ACL="public-read")

    def test_sharing_an_upload_needs_the_right_to_set_acls(self):
        name, stranger = dict(Bucket=self.bucket, Key="a"), s3test.new_user()
        calls = [self.other.put_object, self.other.create_multipart_upload,
                 lambda **more: self.other.copy_object(CopySource=f"{self.bucket}/b", **more),
                 self.other.put_object_acl]
        acls = [{"ACL": "public-read"}, {"ACL": "authenticated-read"},
                {"GrantRead": f"id={stranger.name}"}]
        self.set_policy(self.statement("Allow", "s3:PutObject", principal=self.other_user.name))
        for key in "ab":
            self.write(self.other, key, ACL="bucket-owner-full-control")
        for call in calls:
            for acl in acls:
                with self.subTest(call=call, acl=acl), self.denied():
                    call(**name, **acl)
        self.other.put_object_acl(**name, ACL="private")
        self.set_policy(self.statement("Allow", ["s3:PutObject", "s3:PutObjectAcl"],
                                       principal=self.other_user.name))
        for call in calls:
            call(**name, ACL="public-read")
        self.assertEqual(self.read(self.anonymous, "a"), b"new")


@unittest.skipUnless(os.getuid() == 0, "needs root")
class Mounts(AccessTestCase):
    """The other user, whose uid is 4242, owns the bucket. Root stands for any user of a mount."""

    def setUp(self):
        super().setUp()
        self.source = self.bucket, self.directory
        self.bucket = s3test.unique("test")
        self.directory = s3test.MOUNTED_BUCKETS / self.bucket
        self.other.create_bucket(Bucket=self.bucket)
        self.other.delete_public_access_block(Bucket=self.bucket)

    def statuses(self, *keys, user=None):
        return [s3test.request("GET", f"/{self.bucket}/{key}", user=user).status for key in keys]

    def publish_all(self):
        self.other.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps(
            {"Statement": [self.statement("Allow", "s3:GetObject*")]}))

    def test_no_request_reveals_a_private_file_that_was_moved_in(self):
        secret, md5 = b"secret", hashlib.md5(b"secret").hexdigest().encode()
        self.enable_versioning()
        self.s3.put_object(Bucket=self.source[0], Key="upload", Body=secret, Tagging="a=b")
        (self.source[1] / "file").write_bytes(secret)
        (self.source[1] / "file").chmod(0o600)
        upload = self.other.create_multipart_upload(Bucket=self.bucket, Key="copy")["UploadId"]
        part = f"copy?partNumber=1&uploadId={upload}"

        def send(method, target, headers=None, body=b""):
            return s3test.request(method, f"/{self.bucket}/{target}", headers, body,
                                  self.other_user)

        for key in "upload", "file":
            (self.source[1] / key).rename(self.directory / key)
            copy = {"x-amz-copy-source": f"{self.bucket}/{key}"}
            requests = [("GET", key), ("HEAD", key), ("GET", f"{key}?tagging"),
                        ("GET", f"{key}?attributes", {"x-amz-object-attributes": "ETag"}),
                        ("GET", f"{key}?acl"), ("PUT", "copy", copy), ("PUT", part, copy),
                        ("PUT", f"{key}?tagging", {}, b"<Tagging><TagSet/></Tagging>"),
                        ("PUT", f"{key}?acl", {"x-amz-acl": "public-read"})]
            self.assertEqual([send(*request).status for request in requests], [403] * 9, key)
            self.assertNotIn(md5, send("GET", "").body)
            self.write(self.other, key)
            self.assertNotIn(md5, send("GET", "?versions").body)
            old = self.other.list_object_versions(Bucket=self.bucket, Prefix=key)["Versions"][1]
            self.assertEqual(send("GET", f"{key}?versionId={old['VersionId']}").status, 403)

    def test_a_file_of_a_mount_needs_the_users_permission_there(self):
        self.publish_all()
        for name, uid, gid, mode, acl, statuses in [
                ("public", 7, 7, 0o644, None, [200, 200]),
                ("own", 4242, 7, 0o600, None, [200, 403]),
                ("group", 7, 4243, 0o640, None, [200, 403]), ("no", 7, 7, 0o640, None, [403, 403]),
                ("named", 7, 7, 0o600, "u:4242:r", [200, 403]),
                ("excluded", 7, 7, 0o644, "u:4242:-", [403, 200])]:
            path = self.directory / name
            path.write_bytes(b"1")
            os.chown(path, uid, gid)
            path.chmod(mode)
            if acl:
                s3test.run("setfacl", "-m", acl, path)
            self.assertEqual(self.statuses(name, user=self.other_user) + self.statuses(name),
                             statuses, name)

    def test_a_private_directory_of_another_user_stays_closed(self):
        (self.directory / "a/private/sub").mkdir(parents=True)
        keys = ["a/private/k", "a/private/sub/k", "a/z"]
        for key in keys:
            (self.directory / key).write_bytes(b"1")
        self.assertEqual(self.statuses(*keys, user=self.other_user), [200] * 3)
        (self.directory / "a/private").chmod(0o700)
        self.assertEqual(self.statuses(*keys, user=self.other_user), [403, 403, 200])
        for query in "max-keys=1", "list-type=2", "versions", "delimiter=%2F&prefix=a%2Fprivate%2F":
            body = s3test.request("GET", f"/{self.bucket}?{query}", user=self.other_user).body
            self.assertNotRegex(body, b"private/(k|sub)")
            self.assertEqual(b"<Key>a/z<" in body, "prefix" not in query, query)
        self.assertAllDenied(self.other_user, [("PUT", "/a/private/k"), ("DELETE", "/a/private/k")])
        result = self.other.delete_objects(Bucket=self.bucket,
                                           Delete={"Objects": [{"Key": keys[0]}]})
        self.assertEqual(result["Errors"][0]["Code"], "AccessDenied")

    def kept(self, key):
        """The targets of a key's noncurrent versions."""
        versions = self.other.list_object_versions(Bucket=self.bucket, Prefix=key)["Versions"]
        return [f"{key}?versionId={entry['VersionId']}" for entry in versions
                if entry["Key"] == key and not entry["IsLatest"]]

    def enable_versioning(self):
        self.other.put_bucket_versioning(Bucket=self.bucket,
                                         VersioningConfiguration={"Status": "Enabled"})

    def test_a_kept_version_of_a_foreign_upload_stays_foreign(self):
        def leave_and_return(path):
            path.rename(f"{path}.2").rename(path)
            self.write(self.other, str(path.relative_to(self.directory)))

        self.enable_versioning()
        source = s3test.MOUNTED_BUCKETS / s3test.unique("test")
        source.mkdir()  # such a bucket has no time of creation
        for way in os.unlink, leave_and_return:
            for moved, key in ("k", "k"), ("d", "d/k"):
                moved, key = f"{way.__name__}-{moved}", f"{way.__name__}-{key}"
                with self.subTest(key):
                    self.s3.put_object(Bucket=source.name, Key=key, Body=b"secret")
                    (source / moved).rename(self.directory / moved)
                    (self.directory / key).parent.chmod(0o777)
                    self.assertEqual(self.statuses(key, user=self.other_user), [403])
                    way(self.directory / key)
                    if moved != key:
                        s3test.run("rm", "-r", self.directory / moved)
                    self.assertEqual(self.statuses(self.kept(key)[-1], user=self.other_user), [403])

    def test_a_grant_that_chown_has_ended_stays_so_in_the_history(self):
        self.enable_versioning()
        self.write(self.other, "k", ACL="public-read")
        (self.directory / "k").open("r+b").close()
        os.chown(self.directory / "k", 7, 7)
        self.assertEqual(self.statuses("k"), [403])
        self.write(self.other, "k")
        self.assertEqual(self.statuses(*self.kept("k")), [403])

    def test_an_archived_file_is_as_private_as_its_directories(self):
        self.enable_versioning()
        self.publish_all()
        for name in "replaced", "deleted", "opened":
            with self.subTest(name):
                top, key = self.directory / name, f"{name}/k"
                top.mkdir(0o700)
                os.chown(top, 4242, 7)
                (top / "k").write_bytes(b"secret")
                os.utime(top / "k", (1000, 1000))
                if name == "opened":
                    (top / "k").open("r+b").close()
                version = self.other.head_object(Bucket=self.bucket, Key=key)["VersionId"]
                if name == "deleted":
                    self.other.delete_object(Bucket=self.bucket, Key=key)
                else:
                    self.write(self.other, key)
                s3test.run("rm", "-r", top)
                self.assertEqual(self.statuses(f"{key}?versionId={version}"), [403])
                reply = self.other.get_object(Bucket=self.bucket, Key=key, VersionId=version)
                self.assertEqual([reply["Body"].read(), reply["LastModified"].timestamp()],
                                 [b"secret", 1000])

    def test_a_kept_version_is_as_private_as_its_directories(self):
        self.enable_versioning()
        self.publish_all()
        for name, uid, gid, mode, statuses in [
                ("open", 7, 7, 0o755, [200, 200]), ("private", 7, 7, 0o700, [403, 403]),
                ("team", 7, 4243, 0o750, [200, 403]), ("foreign", 7, 7, 0o750, [403, 403]),
                ("own", 4242, 7, 0o700, [200, 403])]:
            with self.subTest(name):
                top, key = self.directory / name, f"{name}/sub/k"
                (top / "sub").mkdir(parents=True)
                os.chown(top, uid, gid)
                top.chmod(mode)
                (self.directory / key).write_bytes(name.encode())
                os.chown(self.directory / key, 7, 4243)
                s3test.run("rm", "-r", top)
                old = self.kept(key)
                self.assertEqual(self.statuses(*old, user=self.other_user) + self.statuses(*old),
                                 statuses)
                history = self.directory / ".gabion-s3"
                found = subprocess.run(["grep", "-rqxs", name, "."], cwd=history, user=4242,
                                       group=4243, extra_groups=[], timeout=s3test.TIMEOUT)
                self.assertEqual(found.returncode == 0, statuses[0] == 200)

    def test_closing_a_directory_ends_the_grants_below_it(self):
        self.enable_versioning()
        s3test.run("install", "-d", "-o4242", self.directory / "made")
        for name, uid, mode, statuses in [
                ("zero", 7, 0, [403, 403]), ("own", 4242, 0o700, [403, 200]),
                ("made", 4242, 0o700, [403, 200]), ("search", 4242, 0o711, [200, 200])]:
            with self.subTest(name):
                key = f"{name}/sub/k"
                for _ in range(2):
                    self.write(self.other, key, ACL="public-read")
                targets = key, *self.kept(key)
                os.chown(self.directory / name, uid, -1)
                (self.directory / name).chmod(mode)
                self.assertEqual([self.statuses(*targets, user=user)
                                  for user in (None, self.other_user)],
                                 [[status] * 2 for status in statuses])
        self.write(self.other, "k", ACL="public-read")
        (self.directory / "private").mkdir(0o700)
        (self.directory / "k").rename(self.directory / "private/k")
        self.assertEqual(self.statuses("private/k"), [403])

    def test_old_versions_stay_closed_when_their_directory_goes(self):
        self.enable_versioning()
        self.publish_all()
        for number, (command, statuses) in enumerate([
                ("mv p q", [200, 200]), ("chmod 700 p; mv p q", [200, 403]),
                ("chmod 700 p; rm -r p", [200, 403]), ("chmod 700 p/*; mv p q", [200, 403]),
                ("chmod 700 p; rm -r p/*; mkdir q; mv -T q p", [200, 403])]):
            with self.subTest(command):
                top, key = self.directory / str(number), f"{number}/p/{'d' * 220}/k"
                self.write(self.other, key, ACL="public-read")
                self.write(self.other, key)
                (self.directory / key).with_name("j").write_text(f"secret{number}")
                s3test.run("sh", "-ec", f"echo >$0; {command}", f"{key[2:-1]}j", cwd=top)
                for old in self.kept(key) + self.kept(f"{key[:-1]}j"):
                    self.assertEqual(self.statuses(old, user=self.other_user) + self.statuses(old),
                                     statuses)
                found = subprocess.run(["grep", "-rl", f"secret{number}", ".gabion-s3"], text=True,
                                       cwd=self.directory, stdout=subprocess.PIPE,
                                       timeout=s3test.TIMEOUT, check=True)
                mode = (self.directory / found.stdout.strip()).stat().st_mode
                self.assertEqual(mode & 0o004 != 0, statuses[1] == 200)

    def test_the_default_mode_of_a_directory_ends_no_grant(self):
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/home")
        self.write(s3test.client(user), "home/k", ACL="public-read")
        s3test.run("setfacl", "-dm", "u:7:rx,o::-", self.directory)
        self.write(self.other, "acl/k", ACL="public-read")
        for name in "home", "acl":
            with self.subTest(name):
                os.utime(self.directory / name)
                (self.directory / name / "k").rename(self.directory / name / "moved")
                self.assertEqual(self.statuses(f"{name}/moved"), [200])
                (self.directory / name).chmod(0)
                self.assertEqual(self.statuses(f"{name}/moved"), [403])

    def test_a_grant_stays_within_its_bucket(self):
        stranger = s3test.new_user()
        self.write(self.other, "a/public", ACL="public-read")
        self.write(self.other, "a/named", GrantRead=f"id={stranger.name}")
        (self.directory / "a").rename(self.directory / "b")
        self.assertEqual(self.statuses("b/public", "b/named", user=stranger), [200, 200])
        (self.directory / "b").rename(self.source[1] / "b")
        self.bucket = self.source[0]
        self.assertEqual(self.statuses("b/public", "b/named", user=stranger), [403, 403])
        acl = self.s3.get_object_acl(Bucket=self.bucket, Key="b/public")
        self.assertNotIn(ALL_USERS, str(acl))
        self.s3.put_object_acl(Bucket=self.bucket, Key="b/public", ACL="public-read")
        self.assertEqual(self.statuses("b/public"), [200])

    def test_an_acl_widens_no_file_of_another_uid(self):
        self.publish_all()
        for key, uid, mode, replies, anonymous, new_mode in [
                ("group", 0, 0o660, [200, 403, 403], 403, 0o660),
                ("given", 0, 0o660, [200, 403, 403], 403, 0o660),
                ("read-only", 0, 0o644, [403, 403, 403], 200, 0o644),
                ("public", 0, 0o664, [200, 200, 200], 200, 0o664),
                ("own", 4242, 0o640, [200, 200, 200], 200, 0o644)]:
            with self.subTest(key):
                path = self.directory / key
                if key == "given":
                    self.write(self.other, key)
                path.write_bytes(b"1")
                os.chown(path, uid, 4243)
                path.chmod(mode)
                self.assertEqual([
                    s3test.request("PUT", f"/{self.bucket}/{key}?acl", {"x-amz-acl": acl},
                                   user=self.other_user).status
                    for acl in ("private", "authenticated-read", "public-read")], replies)
                self.assertEqual([*self.statuses(key), path.stat().st_mode & 0o777],
                                 [anonymous, new_mode])

    def test_chmod_and_chown_end_grants(self):
        self.write(self.other, "a", ACL="public-read")
        (self.directory / "a").chmod(0o600)
        self.assertEqual(self.statuses("a") + self.statuses("a", user=self.other_user), [403, 200])
        self.other.put_object_acl(Bucket=self.bucket, Key="a", ACL="public-read")
        self.assertEqual(self.statuses("a"), [200])

        self.other.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        self.assertEqual(self.statuses(""), [200])
        self.directory.chmod(0o700)
        self.assertEqual(self.statuses(""), [403])

        self.publish_all()
        for key in "kept", "closed", "given":
            self.write(self.other, key)
        (self.directory / "closed").chmod(0)
        os.chown(self.directory / "given", 7, 7)
        for user in None, self.other_user:
            self.assertEqual(self.statuses("kept", "closed", "given", user=user), [200, 403, 403])

    def test_a_grant_does_not_return_when_a_change_is_undone(self):
        def move(name, place):
            (self.directory / name).rename(place / "away").rename(self.directory / name)

        outside = s3test.MOUNTED_BUCKETS.parent / s3test.unique("outside")
        outside.mkdir()
        made = s3test.unique("test")
        s3test.run("install", "-d", "-o4242", s3test.MOUNTED_BUCKETS / made)
        for self.bucket in self.bucket, made:
            self.directory = s3test.MOUNTED_BUCKETS / self.bucket
            keys = ["file", "tree/", "tree/k", "tree/a/b/k", "closed", "stays/k", "stays/moved"]
            for key in keys:
                self.other.put_object(Bucket=self.bucket, Key=key, ACL="public-read")
            move("stays/moved", self.directory)
            move("stays", self.directory / "tree")
            with self.assertRaises(OSError):
                (self.directory / "stays").rename(s3test.MOUNTED_BUCKETS)
            move("file", outside)
            move("tree", self.source[1])
            for mode in 0o600, 0o644:
                (self.directory / "closed").chmod(mode)
            (self.directory / "stays/k").chmod(0o444)
            self.assertEqual(self.statuses(*keys), [403] * 5 + [200] * 2)
            self.assertEqual(self.statuses(*keys, user=self.other_user), [200] * 7)
            self.other.put_object_acl(Bucket=self.bucket, Key="file", ACL="public-read")
            self.assertEqual(self.statuses("file"), [200])

    def test_a_grant_ends_with_the_last_hard_link_in_its_bucket(self):
        for key, (command, status) in enumerate([
                ("ln $0 $1; rm $0; ln $1 $0", 403),
                ("ln $0 $1; touch new; mv new $0; ln -f $1 $0", 403),
                ("ln $0 $1; rm $1", 200), ("ln $0 new; rm $0; mv new $0", 200)]):
            self.write(self.other, str(key), ACL="public-read")
            s3test.run("sh", "-ec", command, str(key), self.source[1] / str(key),
                       cwd=self.directory)
            self.assertEqual(self.statuses(key), [status], command)

    def test_deleting_a_bucket_removes_no_directory_that_the_owner_could_not(self):
        (self.directory / "root/empty").mkdir(parents=True)
        (self.directory / "root").chmod(0o700)
        with self.denied():
            self.other.delete_bucket(Bucket=self.bucket)
        (self.directory / "root/empty").rmdir()
        self.other.delete_bucket(Bucket=self.bucket)

    def test_a_named_entry_of_a_posix_acl_ends_a_grant(self):
        user = s3test.new_user("--owner", "5000:5001")
        self.other.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")
        self.write(self.other, "a/k", ACL="public-read")
        for name, entry, read, listing, write in [
                ("a/k", "u:5000:-", 403, 200, 200), ("a/k", "g:5001:w", 403, 200, 200),
                ("a/k", "u:7:-", 200, 200, 200), ("a", "u:5000:rw", 403, 200, 403),
                ("a", "g:5001:-", 403, 200, 403), ("a", "u:5000:rx", 200, 200, 200),
                (".", "u:5000:-", 403, 403, 403), (".", "u:5000:x", 200, 403, 200)]:
            with self.subTest(name=name, entry=entry):
                s3test.run("setfacl", "-m", entry, self.directory / name)
                statuses = [*self.statuses("a/k", "", user=user),
                            self.send("PUT", "a/new", user=user), *self.statuses("a/k")]
                s3test.run("setfacl", "-b", self.directory / name)
                self.assertEqual(statuses, [read, listing, write, 200])

    def send(self, method, target, headers=None, body=b"", user=None):
        """The status of a request, by default of the bucket's owner."""
        return s3test.request(method, f"/{self.bucket}/{target}", headers, body,
                              user or self.other_user).status

    def test_a_change_needs_the_owners_permission_on_a_mount(self):
        def succeed(*requests):
            return {self.send(*request) < 300 for request in requests}

        self.write(self.other, "source")
        copy = {"x-amz-copy-source": f"{self.bucket}/source"}
        self.addCleanup(s3test.run, "chattr", "-R", "-ia", self.directory)
        # The directory d and its file d/k belong to 7, and have the modes 755 and 644.
        for number, (command, creates, replaces, edits) in enumerate([
                ("true", False, False, False), ("chmod 777 d", True, True, False),
                ("chmod 666 d/k", False, False, True), ("chown -R 4242 d", True, True, True),
                ("chmod 1777 d", True, False, False),
                ("chmod 1777 d; chown 4242 d/k", True, True, True),
                ("chmod 1777 d; chown 4242 d", True, True, False),
                ("chgrp -R 4243 d; chmod -R g+w d", True, True, True),
                ("setfacl -Rm u:4242:rwx d", True, True, True),
                ("chmod -R 777 d; setfacl -Rm u:4242:rx d", False, False, False),
                ("chown 4242 d; chmod 555 d", False, False, False),
                ("chown -R 4242 .; chmod 600 .", False, False, False),
                ("chown -R 4242 d; chattr +i d", False, False, True),
                ("chown -R 4242 d; chattr +a d", True, False, True),
                ("chown -R 4242 d; chattr +i d/k", True, False, False),
                ("chown -R 4242 d; chattr +a d/k", True, False, False)]):
            with self.subTest(command):
                top, d = self.directory / str(number), f"{number}/d"
                (top / "d").mkdir(parents=True)
                (top / "d/k").write_bytes(b"old")
                upload = dict(Bucket=self.bucket, Key=f"{d}/parts")
                os.chown(top / "d", 4242, 0)
                upload["UploadId"] = self.other.create_multipart_upload(**upload)["UploadId"]
                etag = self.other.upload_part(**upload, PartNumber=1)["ETag"]
                s3test.run("sh", "-c", f"chown -R 7:7 d; {command}", cwd=top)
                parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
                         f"<ETag>{etag}</ETag></Part></CompleteMultipartUpload>").encode()
                self.assertEqual(succeed(
                    ("PUT", f"{d}/k?tagging", {}, b"<Tagging><TagSet/></Tagging>"),
                    ("DELETE", f"{d}/k?tagging"),
                    ("PUT", f"{d}/k?acl", {"x-amz-acl": "private"})), {edits})
                self.assertEqual(succeed(
                    ("PUT", f"{d}/new"), ("PUT", f"{d}/sub/new"), ("PUT", f"{d}/folder/"),
                    ("PUT", f"{d}/copy", copy),
                    ("POST", f"{d}/parts?uploadId={upload['UploadId']}", {}, parts)), {creates})
                self.assertEqual(succeed(("PUT", f"{d}/k"), ("PUT", f"{d}/k", copy),
                                         ("DELETE", f"{d}/k")), {replaces})
                result = self.other.delete_objects(Bucket=self.bucket,
                                                   Delete={"Objects": [{"Key": f"{d}/k"}]})
                self.assertEqual(["Deleted" in result, (top / "d/k").exists()],
                                 [replaces, not replaces])
                if not creates:
                    self.other.abort_multipart_upload(**upload)

    def test_a_mount_can_protect_what_was_uploaded(self):
        tags = {}, b"<Tagging><TagSet/></Tagging>"
        for key in "file", "folder/", "tree/k":
            self.send("PUT", key)
        s3test.run("chmod", "a-w", "file", "tree", cwd=self.directory)
        s3test.run("chattr", "+i", self.directory / "folder")
        self.addCleanup(s3test.run, "chattr", "-i", self.directory / "folder")
        requests = [("PUT", "file?tagging", *tags), ("PUT", "tree/k"), ("DELETE", "tree/k"),
                    ("PUT", "folder/"), ("DELETE", "folder/"), ("PUT", "folder/?tagging", *tags)]
        self.assertEqual([self.send(*request) for request in requests], [403] * 6)

    def test_a_slow_upload_replaces_no_file_in_a_sticky_directory(self):
        s3test.run("install", "-d", "-m1777", self.directory / "tmp")
        target = f"/{self.bucket}/tmp/k"
        headers = s3test.sign(self.other_user, "PUT", s3test.ENDPOINT + target, {}, b"new")
        connection = http.client.HTTPConnection(s3test.ENDPOINT.partition("//")[2],
                                                timeout=s3test.TIMEOUT)
        self.addCleanup(connection.close)
        connection.request("PUT", target,
                           headers=headers | {"Content-Length": "3", "Expect": "100-continue"})
        self.assertIn(b" 100 ", connection.sock.recv(1000))
        (self.directory / "tmp/k").write_bytes(b"root's")
        connection.send(b"new")
        self.assertEqual([connection.getresponse().status, (self.directory / "tmp/k").read_bytes()],
                         [403, b"root's"])

    def test_a_lifecycle_rule_deletes_nothing_that_the_owner_could_not(self):
        (self.directory / "a").mkdir()
        (self.directory / "a/k").touch()
        self.write(self.other, "z")
        self.other.put_bucket_lifecycle_configuration(Bucket=self.bucket, LifecycleConfiguration={
            "Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01"}}]})
        s3test.wait_until(lambda: not (self.directory / "z").exists(), "the last key has expired")
        self.assertTrue((self.directory / "a/k").exists())

    def test_the_uploads_of_several_uids_follow_the_rules_of_s3(self):
        def check(*keys):
            for key in keys:
                self.assertEqual([
                    self.send("PUT", f"{key}?tagging", {}, b"<Tagging><TagSet/></Tagging>"),
                    self.send("PUT", f"{key}.new"), self.send("PUT", f"{key}.new/k"),
                    self.send("DELETE", key)], [200, 200, 409, 204], key)

        user = s3test.new_user("--owner", "5000:5001")
        confined = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/home")
        self.other.put_bucket_acl(Bucket=self.bucket, GrantWrite=f"id={user.name}")
        (self.directory / "acl").mkdir()
        os.chown(self.directory / "acl", 4242, 4243)
        s3test.run("setfacl", "-dm", "u:7:rx,o::-", self.directory / "acl")
        keys = ["k", "a/b/k", "acl/a/b/k"]
        for key in *keys, "moved/a/k":
            self.assertEqual(self.send("PUT", key, user=user), 200)
        self.assertEqual(self.send("PUT", "home/a/k", user=confined), 200)
        copy = s3test.unique("test")
        s3test.run("rsync", "-aXA", f"{self.directory}/", s3test.MOUNTED_BUCKETS / copy)
        check(*keys, "home/a/k")

        for name in "a/b/file", "home/file":
            (self.directory / name).touch()
            self.assertEqual([self.send("PUT", name), self.send("DELETE", name)], [403, 403])
        (self.directory / "moved").rename(self.directory / "here")
        self.assertEqual([self.send("PUT", "here/a/new"), self.send("DELETE", "here/a/k")],
                         [403, 204])
        self.bucket = copy
        check(*keys)

    def test_a_tree_that_root_has_made_a_bucket_can_be_changed(self):
        for uid in 0, 7:
            self.bucket = s3test.unique("test")
            top = s3test.MOUNTED_BUCKETS / self.bucket
            (top / "a").mkdir(parents=True)
            (top / "a/k").touch()
            s3test.run("chown", "-R", uid, top)
            user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}")
            self.assertEqual([self.send(*request, user=user) for request in [
                ("DELETE", "a/k?tagging"), ("PUT", "a/new"), ("DELETE", "a/k")]], [204, 200, 204])


class Limits(AccessTestCase):
    """No ACL or policy widens a user's --mode or --path."""

    def setUp(self):
        super().setUp()
        self.put("a", b"1", ACL="public-read")
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read-write")
        self.set_policy(self.statement("Allow", "s3:*", "*"))

    def test_a_read_only_user_changes_nothing(self):
        user = s3test.new_user("--mode", "ro")
        self.assertEqual(self.read(s3test.client(user), "a"), b"1")
        self.assertAllDenied(user, CHANGES)
        with self.denied():
            s3test.client(user).create_bucket(Bucket=s3test.unique("test"))

    def test_a_user_confined_to_a_bucket_owns_it_and_reaches_no_other(self):
        name = self.bucket[:-1]
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{name}")
        client = s3test.client(user)
        client.put_object(Bucket=name, Key="a", Body=b"2")
        client.put_bucket_acl(Bucket=name, ACL="private")
        self.assertEqual([bucket["Name"] for bucket in client.list_buckets()["Buckets"]], [name])
        self.assertAllDenied(user, [("GET", target) for target in READS] + CHANGES)
        with self.denied():
            client.copy_object(Bucket=name, Key="b", CopySource=f"{self.bucket}/a")
        with self.denied():
            client.create_bucket(Bucket=s3test.unique("test"))

    def test_a_path_reserves_the_name_of_its_bucket(self):
        self.bucket = s3test.unique("test")
        client = s3test.client(s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}"))
        client.delete_bucket(Bucket=self.bucket)
        with self.assertFails(409, "BucketAlreadyExists"):
            self.other.create_bucket(Bucket=self.bucket)
        self.other.create_bucket(Bucket=self.bucket[:-1])
        client.create_bucket(Bucket=self.bucket)
        self.write(client, "a")

    def test_a_name_is_free_once_the_user_is_removed(self):
        for folder in "", "/home":
            name = self.new_bucket()
            user = s3test.new_user("--path", f"{s3test.BUCKETS}/{name}{folder}")
            self.s3.create_bucket(Bucket=name)
            self.s3.delete_bucket(Bucket=name)
            with self.assertFails(409, "BucketAlreadyExists"):
                self.other.create_bucket(Bucket=name)
            s3test.gabion("s3", "user", "remove", user.name)
            self.other.create_bucket(Bucket=name)

    def test_a_path_does_not_cover_another_owners_directory(self):
        for folder in "", "/home":
            self.bucket = s3test.unique("test")
            user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}{folder}")
            (s3test.MOUNTED_BUCKETS / f"{self.bucket}{folder}").rmdir()
            (s3test.MOUNTED_BUCKETS / self.bucket / "home").mkdir(parents=True)
            (s3test.MOUNTED_BUCKETS / self.bucket / "home/a").touch()
            self.assertAllDenied(user, [("GET", "/home/a"), ("PUT", "/home/b")])
            self.assertEqual(s3test.client(user).list_buckets()["Buckets"], [])

    def test_users_with_the_default_owner_share_no_bucket(self):
        self.bucket = s3test.unique("test")
        owner = s3test.client(s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}"))
        self.write(owner, "a")
        stranger = s3test.new_user()
        self.assertAllDenied(stranger, [("GET", target) for target in READS] + CHANGES)
        self.assertEqual(s3test.client(stranger).list_buckets()["Buckets"], [])
        owner.put_object_acl(Bucket=self.bucket, Key="a", GrantRead=f"id={stranger.name}")
        self.assertEqual(self.read(s3test.client(stranger), "a"), b"new")

    def test_a_user_confined_to_a_prefix_reaches_no_other_key(self):
        user = s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/home")
        client = s3test.client(user)
        self.write(client, "home/b")
        self.assertEqual(self.get("home/b"), b"new")
        client.head_bucket(Bucket=self.bucket)
        listing = client.list_objects_v2(Bucket=self.bucket, Prefix="home/")
        self.assertEqual([entry["Key"] for entry in listing["Contents"]], ["home/b"])
        self.assertAllDenied(user, [("GET", ""), ("GET", "?prefix=home"), ("GET", "/a"),
                                    ("PUT", "/homework"), ("PUT", "?policy"), ("DELETE", "/a")])
        self.assertNotIn("Contents", client.list_objects_v2(Bucket=self.bucket, Prefix="home/../"))
        response = s3test.request("GET", f"/{self.bucket}/home/../a", user=user)
        self.assertError(response, 400, "InvalidObjectName")
        result = client.delete_objects(Bucket=self.bucket,
                                       Delete={"Objects": [{"Key": "a"}, {"Key": "home/b"}]})
        self.assertEqual([error["Key"] for error in result["Errors"]], ["a"])


if __name__ == "__main__":
    s3test.main()
