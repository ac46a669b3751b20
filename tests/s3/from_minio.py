"""Fill a MinIO, follow docs/minio.md, and send one table of requests to both servers.

tests/mount/server/from_minio.sh starts them.
"""
import base64
import hashlib
import json
import os
import pathlib
import re
import subprocess

import s3test

MINIO, GABION = s3test.ENDPOINT, s3test.SECOND_ENDPOINT
ROOT = s3test.User("root", os.environ["MINIO_ROOT_USER"], os.environ["MINIO_ROOT_PASSWORD"])
PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/minio.md"


def statement(effect, actions, *resources, **more):
    return {"Effect": effect, "Action": ["s3:" + action for action in actions.split()],
            "Resource": ["arn:aws:s3:::" + resource for resource in resources], **more}


POLICIES = {
    "app": [
        statement("Allow", "*", "data/*"),
        statement("Deny", "GetObject DeleteObject", "data/secret/*")], "home": [
            statement("Allow", "GetObject PutObject DeleteObject", "data/home/${aws:username}/*"),
            statement("Allow", "ListBucket", "data",
                      Condition={"StringLike": {"s3:prefix": ["home/${aws:username}/*"]}})],
    "vault": [
        statement("Allow",
                  "GetObject PutObject ListBucket GetObjectRetention ListenBucketNotification",
                  "vault", "vault/*"),
        statement("Allow", "GetObject", "data/*",
                  Condition={"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}})], "read-data":
    [statement("Allow", "GetObject ListBucket", "data/*")], "groups": [
        statement("Allow", "GetObjectTagging", "data/*",
                  Condition={"StringEquals": {"aws:groups": "auditors"}})], }
USERS = {
    "ann": "readwrite", "app": "app", "bob": "home readonly", "eve@example.com": "home", "backup":
    "vault", "admin": "writeonly", "auditor": "", "newcomer": "", "suspended": "readwrite",
    "former": "readwrite"}
# Service accounts, with their parents and policies.
ACCOUNTS = {
    "ann-full": ("ann", None), "ann-reader": ("ann", "read-data"), "app-vault": ("app", "vault"),
    "eve-home": ("eve@example.com", "home"), "root-reader": (ROOT.access_key, "read-data"),
    "ann-off": ("ann", None), "former-job": ("former", None)}
KEYS = [
    "data/a", "data/secret/a", "data/home/bob/a", "data/home/eve@example.com/a", "www/index",
    "vault/a", "files/a", "files/draft"]

TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
DELETE = b"<Delete><Object><Key>gone</Key></Object></Delete>"
# @ stands for a name that only this sender uses, and VERSION for the current one of the key.
REQUESTS = [("GET", "/" + key) for key in KEYS] + [
    ("GET", "/"), ("HEAD", "/data"), ("GET", "/data?location"), ("GET", "/data?list-type=2"),
    ("GET", "/www"), ("GET", "/data?prefix=home%2Fbob%2F"),
    ("GET", "/data?prefix=home%2Feve%40example.com%2F"), ("GET", "/files"),
    ("PUT", "/files/@", b"1"), ("GET", "/www/index?versionId=null"), ("GET", "/www?versions"),
    ("GET", "/vault?versions"), ("GET", "/data?versions"), ("GET", "/data?uploads"),
    ("GET", "/data?versioning"), ("GET", "/www?policy"), ("GET", "/vault?object-lock"),
    ("GET", "/data?lifecycle"), ("GET", "/www?tagging"), ("HEAD", "/data/a"),
    ("GET", "/data/missing"), ("GET", "/data/a?tagging"), ("GET", "/vault/a?retention"),
    ("GET", "/vault/a?versionId=VERSION"), ("GET", "/data/a?versionId=VERSION"),
    ("GET", "/data/secret/a?versionId=VERSION"), ("PUT", "/data/a?tagging", TAGS),
    ("PUT", "/data/@", b"1"), ("PUT", "/data/home/bob/@", b"1"), ("PUT", "/www/@", b"1"),
    ("PUT", "/vault/@", b"1"), ("PUT", "/data/home/eve%40example.com/@", b"1"),
    ("PUT", "/data/copy-@", b"", "/www/index"), ("PUT", "/data/copy-@", b"", "/data/secret/a"),
    ("POST", "/data/@?uploads"), ("POST", "/data?delete", DELETE), ("DELETE", "/data/@"),
    ("DELETE", "/data/home/bob/@"), ("DELETE", "/www/@"), ("DELETE", "/data/secret/@"),
    ("DELETE", "/data/secret/a?versionId=null"), ("DELETE", "/data/@?versionId=null"),
    ("DELETE", "/vault/a?versionId=VERSION"), ("PUT", "/bucket-@"), ("DELETE", "/bucket-@"),
]


def mc(*words):
    return s3test.run("mc", *words)


def user(name):
    return s3test.User(name, name, f"secret #{name[:20]}'\"")


def policy_file(name):
    path = pathlib.Path(name + ".json")
    path.write_text(json.dumps({"Version": "2012-10-17", "Statement": POLICIES[name]}))
    return path


def fill_buckets():
    s3 = s3test.client(ROOT, MINIO)
    mc("mb", "old/data", "old/www", "old/files")
    mc("mb", "--with-lock", "old/vault")
    mc("version", "enable", "old/data")
    mc("retention", "set", "--default", "compliance", "30d", "old/vault")
    mc("tag", "set", "old/www", "team=web")
    mc("quota", "set", "old/data", "--size", "1GiB")
    mc("ilm", "rule", "add", "old/data", "--prefix", "tmp/", "--expire-days", "3",
       "--expire-all-object-versions")
    mc("anonymous", "set", "download", "old/www")
    s3.put_bucket_policy(Bucket="files", Policy=json.dumps({"Version": "2012-10-17", "Statement": [
        statement("Allow", "GetObject ListBucket", "files", "files/*", Principal="*"),
        statement("Deny", "GetObject", "files/draft", Principal="*"),
        statement("Allow", "PutObject", "files/*", Principal={"AWS": "auditor"})]}))
    for path in KEYS + ["data/a", "data/deleted-later"]:
        bucket, key = path.split("/", 1)
        s3.put_object(Bucket=bucket, Key=key, Body=path.encode(), Tagging="a=b",
                      Metadata={"color":
                                "red"}, ContentType="text/x-test", ContentMD5=md5(path.encode()))
    mc("legalhold", "set", "old/vault/a")


def fill_users():
    for name in POLICIES:
        mc("admin", "policy", "create", "old", name, policy_file(name))
    for name, policies in USERS.items():
        mc("admin", "user", "add", "old", name, user(name).secret_key)
        if policies:
            mc("admin", "policy", "attach", "old", *policies.split(), "--user", name)
    for group, member in ("auditors", "auditor"), ("retired", "suspended"):
        mc("admin", "group", "add", "old", group, member)
        mc("admin", "policy", "attach", "old", "read-data", "groups", "--group", group)
    for name, (parent, policy) in ACCOUNTS.items():
        mc("admin", "user", "svcacct", "add", "old", parent, "--access-key", name, "--secret-key",
           user(name).secret_key, *(["--policy", policy_file(policy)] if policy else []))
    mc("admin", "group", "disable", "old", "retired")
    mc("admin", "user", "disable", "old", "former")
    mc("admin", "user", "svcacct", "disable", "old", "ann-off")


def follow_page():
    """Run the commands from step 2 on, and return what the conversion prints."""
    steps = PAGE.read_text().partition("\n2. ")[2].partition("\n## ")[0]
    outputs = {}
    for command in re.findall(r"^ {7}(\S.*)", steps, re.MULTILINE):
        if "--remove" in command:
            mc("rm", "old/data/deleted-later")
        outputs[command] = s3test.run("bash", "-c", command)
        if command.startswith("mc alias set old"):
            fill_buckets()
            fill_users()
    assert outputs["mc diff old new"] == "", outputs
    return next(output for command, output in outputs.items()
                if command.startswith("gabion s3 convert"))


def md5(body):
    return base64.b64encode(hashlib.md5(body).digest()).decode()


def is_allowed(endpoint, sender, tag, method, target, body=b"", source=None):
    target = re.sub(r"@(?!example)", tag, target).replace("@", "%40")
    if "VERSION" in target:
        head = s3test.request("HEAD", target.partition("?")[0], user=ROOT, endpoint=endpoint)
        target = target.replace("VERSION", head.headers["x-amz-version-id"])
    headers = {"x-amz-copy-source": source
               } if source else {"Content-MD5": md5(body)} if body else {}
    if method == "DELETE" and target.startswith("/bucket-"):
        s3test.request("PUT", target, user=ROOT, endpoint=endpoint)
    response = s3test.request(method, target, headers, body, sender, endpoint)
    # MinIO refuses the deletion of a locked version with 400, and DeleteObjects key by key.
    if response.status == 403 or (method == "POST"
                                  and b"<Error>" in response.body) or b"WORM" in response.body:
        return False
    assert response.status in (200, 204) or target == "/data/missing", (endpoint, sender, method,
                                                                        target, response)
    return True


def find_note(request, on_minio):
    """The words of the note that would explain why the servers differ on a request."""
    if request == ("GET", "/") and not on_minio:
        return "ListBuckets returns an empty list"
    if request == ("GET", "/data/missing") and on_minio:
        return "a missing key gets 403"
    return None


def compare(notes):
    senders = {name: user(name) for name in [*USERS, *ACCOUNTS]} | {"root": ROOT, "anonymous": None}
    n_allowed, named, unnamed = 0, [], []
    for request in REQUESTS:
        results = {
            name:
            [is_allowed(endpoint, sender, f"u{index}", *request) for endpoint in (MINIO, GABION)]
            for index, (name, sender) in enumerate(senders.items())}
        for name, (on_minio, on_gabion) in results.items():
            n_allowed += on_minio and on_gabion
            if on_minio != on_gabion:
                note = find_note(request, on_minio)
                (named if note and note in notes else unnamed).append(
                    (name, request, on_minio, note))
    n_all = len(senders) * len(REQUESTS)
    n_refused = n_all - n_allowed - len(named + unnamed)
    print(f"{n_all} requests: {n_allowed} allowed on both, {n_refused} refused on both")
    for note in sorted({row[3] for row in named}):
        print(f"{sum(row[3] == note for row in named)} differ as named: {note}")
    assert not unnamed, "\n".join(map(str, unnamed))
    assert n_all // 5 < n_allowed < n_all * 4 // 5


def check_copy():
    """What the page promises of objects and settings."""
    old, new = s3test.client(ROOT, MINIO), s3test.client(ROOT, GABION)
    for bucket, key in ("data", "a"), ("vault", "a"):
        copies = [s3.get_object(Bucket=bucket, Key=key) for s3 in (old, new)]
        for field in ("ContentType", "ETag", "TagCount", "ObjectLockMode",
                      "ObjectLockLegalHoldStatus"):
            assert copies[0].get(field) == copies[1].get(field), (field, copies)
        assert copies[1]["Body"].read() == f"{bucket}/{key}".encode(
        ) and copies[1]["Metadata"]["color"] == "red"
    dates = [copy["ObjectLockRetainUntilDate"].replace(microsecond=0) for copy in copies]
    assert dates[0] == dates[1], dates
    assert [
        len(s3.list_object_versions(Bucket="data", Prefix="a")["Versions"])
        for s3 in (old, new)] == [2, 1]
    settings = [("get_object_lock_configuration", "vault", "ObjectLockConfiguration"),
                ("get_bucket_versioning", "data", "Status"),
                ("get_bucket_tagging", "www", "TagSet")]
    for get, bucket, field in settings:
        assert getattr(old, get)(Bucket=bucket)[field] == getattr(new,
                                                                  get)(Bucket=bucket)[field], get
    assert new.get_bucket_lifecycle_configuration(Bucket="data")["Rules"][0]["Expiration"] == {
        "Days": 3}


def main():
    notes = follow_page()
    print(notes)
    for words in [
            "user former: not carried", "key ann-off: not carried", "key former-job: not carried",
            "user admin: renamed", "policy groups, statement 1", "ExpiredObjectAllVersions",
            "s3:ListenBucketNotification", "--bytes 1073741824", "group retired: not carried",
            "user suspended: not carried"]:
        assert words in notes, words
    assert s3test.run("gabion", "s3", "apply", "s3.conf") == "Nothing to change.\n"
    check_copy()
    compare(notes)
    assert "is ready" in mc("ready", "new")
    refusal = subprocess.run(["mc", "admin", "user", "add", "new", "ann", "new-secret"],
                             capture_output=True, text=True, timeout=s3test.TIMEOUT)
    assert refusal.returncode != 0 and "gabion s3 user add" in refusal.stderr, refusal


if __name__ == "__main__":
    main()
