"""A bucket with every kind of version and setting, and all that S3 shows of one."""
import hashlib
import json
import os
import tempfile

import botocore.exceptions

from s3test import MIB

SETTINGS = ["get_bucket_acl", "get_bucket_cors", "get_bucket_policy", "get_bucket_tagging",
            "get_bucket_versioning", "get_bucket_encryption", "get_object_lock_configuration",
            "get_bucket_lifecycle_configuration", "list_objects_v2"]


def has_trusted_xattrs():
    with tempfile.NamedTemporaryFile() as file:
        try:
            os.setxattr(file.name, "trusted.probe", b"")
        except OSError:
            return False
    return True


def fill(test):
    """Fill the bucket of a TestCase, with requests that release f6ad5198 supports."""
    s3, bucket = test.s3, {"Bucket": test.bucket}
    test.allow_public()
    for key in "a/page", "null", "empty/":
        test.put(key, b"before versioning")
    test.enable_versioning()
    for body in b"", os.urandom(100_000), b"third":
        test.put("a/page", body, ContentEncoding="gzip", Metadata={"n": str(len(body))},
                 Tagging="a=b", ACL="public-read", ChecksumAlgorithm="CRC32")
    test.put_parts("parts", [os.urandom(5 * MIB), b"end"])
    for key in "deleted", "." * 250, "undeleted":
        test.put(key, b"old")
        marker = s3.delete_object(**bucket, Key=key)["VersionId"]
    s3.delete_object(**bucket, Key="undeleted", VersionId=marker)
    (test.directory / "mount").write_bytes(b"mount")
    test.put("mount", b"s3")
    s3.put_bucket_tagging(**bucket, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.put_bucket_cors(**bucket, CORSConfiguration={
        "CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]})
    # Several times as long as ext4's room for xattrs.
    s3.put_bucket_policy(**bucket, Policy=json.dumps({"Statement": [
        {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",
         "Resource": f"arn:aws:s3:::{test.bucket}/{index}/*"} for index in range(120)]}))


def describe(test):
    """The settings and versions of the bucket, in a form that JSON preserves."""
    def call(operation, **arguments):
        reply = getattr(test.second, operation)(Bucket=test.bucket, **arguments)
        del reply["ResponseMetadata"]
        if "Body" in reply:
            reply["Body"] = hashlib.md5(reply["Body"].read()).hexdigest()
            # It repeats LastModified, and gateways up to 0.4.0 do not send it.
            if mtime := reply["Metadata"].pop("mtime", None):
                test.assertEqual(int(mtime.split(".")[0]), reply["LastModified"].timestamp())
        return reply

    state = call("list_object_versions")
    for entry in state["Versions"]:
        name = {"Key": entry["Key"], "VersionId": entry["VersionId"]}
        entry["details"] = [call("get_object", **name, ChecksumMode="ENABLED"),
                            call("get_object_tagging", **name), call("get_object_acl", **name)]
    for operation in SETTINGS:
        try:
            state[operation] = call(operation)
        except botocore.exceptions.ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 501), error
    # rsync does not set a time that is already right to the second.
    return json.loads(json.dumps(state, default=lambda time: int(time.timestamp())))
