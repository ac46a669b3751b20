"""The S3 requests of record.bash. Prints the MD5 and the path of each version that they leave.

    record_s3.py LEVEL      with the environment of `dev-cluster s3`
"""
import datetime
import hashlib
import os
import sys

import boto3

s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"], region_name="us-east-1")


def note(bucket, key, body, reply):
    version = f"?versionId={reply['VersionId']}" if "VersionId" in reply else ""
    print(hashlib.md5(body).hexdigest(), f"{bucket}/{key}{version}")


def put(bucket, key, size, **arguments):
    body = (f"{key} {size}\n".encode() * size)[:size]
    note(bucket, key, body, s3.put_object(Bucket=bucket, Key=key, Body=body, **arguments))
    return body


def write_objects():
    s3.create_bucket(Bucket="plain")
    put("plain", "small", 100, Metadata={"kind": "small"})
    body = put("plain", "folder/large", 40000)
    reply = s3.copy_object(Bucket="plain", Key="copy", CopySource="plain/folder/large")
    note("plain", "copy", body, reply)
    tags = [{"Key": "a", "Value": "b"}]
    s3.put_object_tagging(Bucket="plain", Key="small", Tagging={"TagSet": tags})
    s3.put_object(Bucket="plain", Key="deleted", Body=body)
    s3.delete_object(Bucket="plain", Key="deleted")
    upload = {"Bucket": "plain", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=body)["ETag"]}
    reply = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    note("plain", "parts", body, reply)


def write_locked_versions():
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    now = datetime.datetime.now(datetime.UTC)
    for key, seconds in ("brief", 10), ("retained", 80 * 365 * 86400):
        put("locked", key, 100)
        put("locked", key, 20000, ObjectLockMode="COMPLIANCE",
            ObjectLockRetainUntilDate=now + datetime.timedelta(seconds=seconds))
    s3.put_object_legal_hold(Bucket="locked", Key="retained", LegalHold={"Status": "ON"})


write_objects()
if int(sys.argv[1]) >= 3:
    write_locked_versions()
