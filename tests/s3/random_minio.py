"""Give a MinIO random users, groups, policies and buckets, convert them, and compare both servers.

Gabion must allow no request that MinIO refuses, and refuse none that it allows without a note.
A note counts only for the senders that have its statement, and for that statement's actions.

tests/mount/server/random_minio.sh starts the servers. SEED selects the settings and requests,
and REQUESTS sets their number.
"""
import base64
import collections
import dataclasses
import fnmatch
import hashlib
import http.client
import io
import json
import os
import random
import re
import urllib.parse
import zipfile

import s3test

SEED = int(os.environ.get("SEED", "1"))
N_REQUESTS = int(os.environ.get("REQUESTS", s3test.sized(2000, 20_000)))
N_USERS = min(10 + N_REQUESTS // 200, 120)
ROOT = s3test.User("root", os.environ["MINIO_ROOT_USER"], os.environ["MINIO_ROOT_PASSWORD"])
ARN = "arn:aws:s3:::"
# Users' policies name the first four. The others are there for more bucket policies.
SHARED = ["data", "data2", "www", "logs-data"]
BUCKETS = SHARED + [f"site{i}" for i in range(N_USERS // 8)]
FOLDERS = ["", "pub/", "pub/sub/", "home/ann/", "home/eve@example.com/"]
# Each folder has these objects, with these tags. Writes go to the name "w".
OBJECTS = {"a": "class=open", "b.txt": ""}
rng = random.Random(SEED)
pick = rng.choice


def chance(probability):
    return rng.random() < probability


def some(items, most):
    return rng.sample(items, rng.randint(1, min(most, len(items))))


class Server:
    """One connection. Both servers get the same Host, so that one signature serves for both."""

    def __init__(self, endpoint):
        self.connection = http.client.HTTPConnection(endpoint.removeprefix("http://"),
                                                     timeout=s3test.TIMEOUT)
        self.ids = {}  # of versions by path, and of the latest upload

    def send(self, method, target, headers, body, may_repeat=True):
        try:
            self.connection.request(method, target, body, headers | {"Host": "127.0.0.1"})
            response = self.connection.getresponse()
        except ConnectionError:
            if self is not MINIO or not may_repeat:  # it closes some connections without notice
                raise
            self.connection.close()
            return self.send(method, target, headers, body, False)
        return s3test.Response(response.status, response.headers, response.read())

    def as_root(self, method, target, body=b"", headers=None):
        return self.send(method, target, sign(ROOT, method, target, headers or {}, body), body)

    def must(self, *request):
        response = self.as_root(*request)
        assert response.status in (200, 204), (request, response)
        return response


MINIO, GABION = SERVERS = Server(s3test.ENDPOINT), Server(s3test.SECOND_ENDPOINT)


def sign(user, method, target, headers, body):
    if body:
        headers = headers | {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()}
    return s3test.sign(user, method, "http://127.0.0.1" + target, headers,
                       body) if user else headers


# ---------------------------------------------------------------------------------- policies

LIST_ACTIONS = ["ListBucket", "ListBucketVersions"]
BUCKET_ACTIONS = LIST_ACTIONS + """ListBucketMultipartUploads GetBucketLocation GetBucketPolicy
    PutBucketPolicy GetBucketVersioning PutBucketVersioning GetBucketTagging PutBucketTagging
    GetLifecycleConfiguration PutLifecycleConfiguration GetEncryptionConfiguration CreateBucket
    DeleteBucket GetBucketNotification GetBucketObjectLockConfiguration ListAllMyBuckets
    GetBucketPolicyStatus ListenBucketNotification""".split()
USUAL_ACTIONS = ["GetObject", "PutObject", "DeleteObject"]
OBJECT_ACTIONS = USUAL_ACTIONS + """GetObjectVersion DeleteObjectVersion GetObjectTagging
    PutObjectTagging DeleteObjectTagging GetObjectVersionTagging PutObjectVersionTagging
    AbortMultipartUpload ListMultipartUploadParts GetObjectAttributes
    GetObjectVersionAttributes""".split()
PATTERNS = ["Get*", "Put*", "List*", "Delete*", "*Object", "GetObject*", "*Tagging", "*Version*"]
STRING = ["StringEquals", "StringNotEquals", "StringLike", "StringNotLike",
          "StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", "ForAnyValue:StringEquals",
          "ForAllValues:StringLike", "ForAnyValue:StringNotEquals", "Null"]
NUMERIC = ["NumericEquals", "NumericNotEquals", "NumericLessThanEquals", "NumericGreaterThan",
           "NumericGreaterThanIfExists"]
# The key, its operators and values, and the actions for which MinIO accepts it, if not all.
CONDITIONS = [
    ("aws:SourceIp", ["IpAddress", "NotIpAddress"], ["127.0.0.0/8", "10.0.0.0/8"], None),
    ("aws:SecureTransport", ["Bool"], ["true", "false"], None),
    ("aws:CurrentTime", ["DateLessThan", "DateGreaterThan"],
     ["2020-01-01T00:00:00Z", "2099-01-01T00:00:00Z"], None),
    ("aws:Referer", STRING, ["http://a/", "http://*", "HTTP://A/", "", "*"], None),
    ("aws:UserAgent", STRING, ["app/1", "app/*", "*"], None),
    ("aws:username", STRING, ["ann", "eve@example.com", "user1*", "${aws:userid}"], None),
    ("aws:userid", STRING, ["ann", "user*", "key*"], None),
    ("aws:principaltype", STRING, ["User", "Anonymous", "AssumedRole"], None),
    ("s3:authType", STRING, ["REST-HEADER", "Anonymous"], None),
    ("s3:signatureversion", STRING, ["AWS4-HMAC-SHA256", "AWS"], None),
    ("s3:prefix", STRING, ["", "pub/", "pub/*", "*", "home/${aws:username}/*"], LIST_ACTIONS),
    ("s3:delimiter", STRING, ["/", ""], LIST_ACTIONS),
    ("s3:max-keys", NUMERIC, ["1", "5"], LIST_ACTIONS),
    ("s3:versionid", STRING, ["null"], ["GetObject", "GetObjectVersion", "DeleteObject"]),
    ("s3:x-amz-storage-class", STRING, ["STANDARD"], ["PutObject"]),
    ("s3:x-amz-metadata-directive", STRING, ["COPY", "REPLACE"], ["PutObject"]),
    ("s3:x-amz-copy-source", STRING, ["data/*", "/data/pub/*", "*/a"], ["PutObject"]),
    ("s3:ExistingObjectTag/class", STRING, ["open", "secret"],
     ["GetObject", "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging"]),
    ("s3:RequestObjectTag/class", STRING, ["open", "secret"], ["PutObject", "PutObjectTagging"]),
    ("s3:RequestObjectTagKeys", STRING, ["class", "team"], ["PutObject", "PutObjectTagging"]),
]


def random_actions():
    return pick([["*"], some(PATTERNS, 2), some(USUAL_ACTIONS + ["ListBucket"], 4),
                 some(OBJECT_ACTIONS, 6), some(BUCKET_ACTIONS + OBJECT_ACTIONS, 10)])


def random_resource(bucket):
    bucket = bucket or pick(3 * SHARED + ["*", "*", "*", "data*", "*data", "dat?", "d*a"])
    return ARN + bucket + pick(
        ["", "/*", "/*", "/*", "/pub/*", "/home/${aws:username}/*",
         pick(["/", "*", "/pub", "/pub*", "/a", "/*.txt", "/?", "/*/w", "/pub/*/*"])])


def random_statement(bucket):
    statement = {"Effect": "Allow" if chance(0.7) else "Deny"}
    actions = random_actions()
    for key, operators, values, supported in some(CONDITIONS, 2) if chance(0.4) else []:
        operator = pick(operators)
        values = ["true", "false"] if operator == "Null" else values
        statement.setdefault("Condition", {}).setdefault(operator, {})[key] = some(
            values, 2 if "String" in operator else 1)
        actions = some(supported, 2) if supported and chance(0.85) else actions
    # No NotAction: MinIO of 2025-01-20 accepts it, but can then export nothing.
    statement["Action"] = ["s3:" + name for name in actions]
    statement["NotResource" if chance(0.05) else "Resource"] = sorted(
        {random_resource(bucket) for _ in range(rng.randint(1, 4))})
    if bucket:
        statement["Principal"] = pick(["*", {"AWS": ["*"]}, {"AWS": "*"}, {"AWS": ["ann"]}])
    return statement


def put_policy(target, bucket=None):
    """Set a random policy that MinIO accepts."""
    for _ in range(200):
        statements = [random_statement(bucket) for _ in range(rng.randint(1, 4))]
        if chance(0.3):
            statements.append({"Effect": "Allow", "Action": ["s3:*"],
                               "Resource": [f"{ARN}{bucket}", f"{ARN}{bucket}/*"] if bucket else
                               [ARN + "*"]} | ({"Principal": "*"} if bucket else {}))
        policy = {"Version": "2012-10-17", "Statement": statements}
        response = MINIO.as_root("PUT", target, json.dumps(policy).encode())
        if response.status in (200, 204):
            return policy
    raise AssertionError(f"MinIO accepts no policy: {response}")


# -------------------------------------------------------------------------------- the settings

@dataclasses.dataclass
class Sender:
    user: s3test.User  # None: anonymous
    labels: list  # how notes name the sender and its policies


def admin(operation, body=b"", **parameters):
    MINIO.must("PUT", f"/minio/admin/v3/{operation}?{urllib.parse.urlencode(parameters)}", body)


def keys_of(name):
    return s3test.User(name, name, "secret-of-" + name)


def make_identities():
    """Return the senders. One import takes the place of hundreds of runs of mc."""
    policies = {name: put_policy("/minio/admin/v3/add-canned-policy?name=" + name)
                for name in (f"p{i}" for i in range(2 * N_USERS))}
    names = [*policies, "readonly", "writeonly", "readwrite"]
    users = ["ann", "eve@example.com", "admin"] + [f"user{i}" for i in range(3, N_USERS)]
    groups = {f"group{i}": some(users, 4) for i in range(N_USERS // 4)}
    attached = {name: some(names, 2) for name in [*users, *groups] if chance(0.9)}
    senders = {ROOT.access_key: Sender(ROOT, [])}
    for user in users:
        holders = [user] + [group for group, members in groups.items() if user in members]
        senders[user] = Sender(keys_of(user), [f"user {user}"] + [
            f"policy {name}" for holder in holders for name in attached.get(holder, [])])
    accounts = {}
    for key in (f"key{i}" for i in range(N_USERS // 2)):
        parent = pick([ROOT.access_key, *users[:2], *rng.sample(users, 7)])
        accounts[key] = {"parent": parent, "accessKey": key, "secretKey": keys_of(key).secret_key,
                         "status": "on", "claims": {},
                         "sessionPolicy": pick([*policies.values()]) if chance(0.7) else None}
        senders[key] = Sender(keys_of(key), [f"key {key}", *senders[parent].labels])

    def mappings(holders):
        return {name: {"version": 1, "policy": ",".join(attached[name])}
                for name in holders if name in attached}

    files = {"users": {name: {"secretKey": keys_of(name).secret_key, "status": "enabled"}
                       for name in users},
             "groups": {name: {"version": 1, "status": "enabled", "members": members}
                        for name, members in groups.items()},
             "svcaccts": accounts, "user_mappings": mappings(users),
             "group_mappings": mappings(groups)}
    with zipfile.ZipFile(archive := io.BytesIO(), "w") as writer:
        for name, content in files.items():
            writer.writestr(f"iam-assets/{name}.json", json.dumps(content))
    admin("import-iam", archive.getvalue())
    admin("set-group-status", group=pick([*groups]), status="disabled")
    admin("set-user-status", accessKey=pick(users[2:]), status="disabled")
    return [*senders.values()]


VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def make_buckets():
    """Return those that have versions."""
    versioned = [bucket for bucket in BUCKETS if chance(0.4)]
    for bucket in BUCKETS:
        MINIO.must("PUT", "/" + bucket)
        if bucket in versioned:
            MINIO.must("PUT", f"/{bucket}?versioning", VERSIONING)
        if bucket != "data":
            put_policy(f"/{bucket}?policy", bucket)
    return versioned


def quote(text):
    return urllib.parse.quote(text, safe="/")


def put_object(server, path):
    tags = OBJECTS[path.rpartition("/")[2]]
    response = server.must("PUT", path, b"1", {"x-amz-tagging": tags} if tags else {})
    server.ids[path] = response.headers.get("x-amz-version-id", "null")


def move():
    """Return the notes of the conversion, and the exported statements by their labels."""
    s3test.run("mc", "alias", "set", "old", s3test.ENDPOINT, ROOT.access_key, ROOT.secret_key)
    archives = ["old-iam-info.zip", "old-bucket-metadata.zip"]
    for what in "iam", "bucket":
        s3test.run("mc", "admin", "cluster", what, "export", "old")
    output = s3test.gabion("s3", "convert", *archives, "--root", ROOT.access_key, "--output",
                           "s3.conf")
    s3test.gabion("s3", "apply", "s3.conf")
    for path in (quote(f"/{bucket}/{folder}{name}")
                 for bucket in BUCKETS for folder in FOLDERS for name in OBJECTS):
        for server in SERVERS:
            put_object(server, path)
    with zipfile.ZipFile(archives[0]) as iam, zipfile.ZipFile(archives[1]) as buckets:
        policies = {f"policy {name}": policy for name, policy in json.loads(
            iam.read("iam-assets/policies.json")).items()}
        policies |= {f"key {name}": account["sessionPolicy"] or {} for name, account in json.loads(
            iam.read("iam-assets/svcaccts.json")).items()}
        policies |= {"bucket " + name.partition("/")[0]: json.loads(buckets.read(name))
                     for name in buckets.namelist() if name.endswith("/policy.json")}
    return (output.partition("What differs from MinIO:\n")[2].splitlines(),
            {label: policy.get("Statement") or [] for label, policy in policies.items()})


# ------------------------------------------------------------------------------------ requests

@dataclasses.dataclass
class Request:
    actions: str  # all that can decide it on either server
    method: str
    target: str  # VERSION and UPLOAD stand for an id of each server
    body: bytes = b""
    headers: dict = dataclasses.field(default_factory=dict)


def tagging(name, value):
    return (f"<Tagging><TagSet><Tag><Key>{name}</Key><Value>{value}</Value></Tag></TagSet>"
            "</Tagging>").encode()


LIFECYCLE = (b"<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status><Filter><Prefix>"
             b"none/</Prefix></Filter><Expiration><Days>9</Days></Expiration></Rule>"
             b"</LifecycleConfiguration>")
# Buckets exist and have objects, and the policy is invalid, so a request that passes the check of
# permissions changes nothing that another one depends on.
ON_BUCKET = [
    ("ListBucket", "HEAD", ""), ("ListBucketMultipartUploads", "GET", "?uploads"),
    ("GetBucketLocation", "GET", "?location"), ("GetBucketPolicy", "GET", "?policy"),
    ("PutBucketPolicy", "PUT", "?policy", b"["), ("GetBucketVersioning", "GET", "?versioning"),
    ("GetBucketTagging", "GET", "?tagging"), ("PutBucketTagging", "DELETE", "?tagging"),
    ("PutBucketTagging", "PUT", "?tagging", tagging("a", "b")),
    ("GetLifecycleConfiguration", "GET", "?lifecycle"),
    ("PutLifecycleConfiguration", "PUT", "?lifecycle", LIFECYCLE),
    ("GetEncryptionConfiguration", "GET", "?encryption"), ("CreateBucket", "PUT", ""),
    ("DeleteBucket", "DELETE", ""), ("GetBucketNotification", "GET", "?notification"),
    ("GetBucketObjectLockConfiguration", "GET", "?object-lock"),
    ("GetBucketPolicyStatus", "GET", "?policyStatus"),
    ("GetBucketAcl GetBucketPolicy", "GET", "?acl")]


def optional(probability, choices):
    return {name: pick(values) for name, values in choices.items() if chance(probability)}


def random_listing(bucket):
    query = optional(0.6, {"prefix": ["", "pub/", "pub/sub/", "home/ann/", "pub"],
                           "delimiter": ["/"], "max-keys": ["1", "3", "9"]})
    query |= pick([{}, {"list-type": "2"}, {"versions": ""}])
    return Request("ListBucket ListBucketVersions", "GET",
                   f"/{bucket}?{urllib.parse.urlencode(query)}".rstrip("?"))


def random_read(folder):
    path = quote(folder + pick([*OBJECTS]))
    version = "versionId=VERSION" if chance(0.3) else ""
    actions, method, query, body = pick([
        *4 * [("GetObject", "GET", "", b"")], ("GetObject", "HEAD", "", b""),
        ("GetObjectTagging", "GET", "tagging", b""),
        ("GetObjectAttributes GetObject", "GET", "attributes", b""),
        ("DeleteObjectTagging", "DELETE", "tagging", b""),
        ("PutObjectTagging", "PUT", "tagging",
         tagging(pick(["class", "team"]), pick(["open", "secret"])))])
    actions += " " + actions.replace("Object", "ObjectVersion")
    return Request(actions, method,
                   f"{path}?{'&'.join(filter(None, [query, version]))}".rstrip("?"), body,
                   {"x-amz-object-attributes": "ETag"} if query == "attributes" else {})


def random_write(folder):
    """Return a request, and those that follow it if both servers allow it."""
    path = quote(folder + "w")
    bucket, key = folder[1:].split("/", 1)
    headers = optional(0.25, {"x-amz-tagging": ["class=open", "class=secret&team=a", "team=a"],
                              "x-amz-storage-class": ["STANDARD"], "x-amz-acl": ["public-read"]})
    source = {"x-amz-copy-source": quote(pick(["", "/"]) + pick([bucket, pick(SHARED)]) + "/" +
                                         pick(FOLDERS) + pick([*OBJECTS]))}
    source |= optional(0.4, {"x-amz-metadata-directive": ["COPY", "REPLACE"]})
    put, delete = "PutObject PutObjectTagging", "DeleteObject DeleteObjectVersion"
    upload = path + "?uploadId=UPLOAD"
    return pick([
        *2 * [[Request(put, "PUT", path, b"1", headers)]],
        [Request(put + " GetObject", "PUT", path, b"", source)],
        [Request(delete, "DELETE", path)], [Request(delete, "DELETE", path + "?versionId=null")],
        [Request(delete, "POST", f"/{bucket}?delete",
                 f"<Delete><Object><Key>{key}w</Key></Object></Delete>".encode())],
        [Request(put, "POST", path + "?uploads", b"", headers),
         Request(put, "PUT", upload + "&partNumber=1", b"1"),
         Request("ListMultipartUploadParts", "GET", upload),
         Request("AbortMultipartUpload", "DELETE", upload)]])


def random_requests(bucket, versioned):
    folder, kind = f"/{bucket}/{pick(FOLDERS)}", rng.random()
    if kind < 0.01:
        return [Request("ListAllMyBuckets ListBucket GetBucketLocation", "GET", "/")]
    if kind < 0.03:
        return [Request("GetObject ListBucket", "GET", quote(folder + "missing"))]
    if kind < 0.04 and bucket in versioned:
        return [Request("PutBucketVersioning", "PUT", f"/{bucket}?versioning", VERSIONING)]
    if kind < 0.2:
        actions, method, query, *body = pick(ON_BUCKET)
        return [Request(actions, method, f"/{bucket}{query}", *body)]
    if kind < 0.38:
        return [random_listing(bucket)]
    return [random_read(folder)] if kind < 0.72 else random_write(folder)


def ask(user, request):
    """Return what each server grants: {True}, or for ListBuckets the names. Empty: it refuses."""
    path = request.target.partition("?")[0]
    results, signed = [], {}
    for server in SERVERS:
        target = re.sub("VERSION|UPLOAD",
                        lambda word: server.ids[path if word[0] == "VERSION" else word[0]],
                        request.target)
        if target not in signed:
            signed[target] = sign(user, request.method, target, request.headers, request.body)
        response = server.send(request.method, target, signed[target], request.body)
        code = s3test.error_code(response)
        assert response.status < 500 and code != "SignatureDoesNotMatch", (user, request, response)
        assert response.status != 400 or request.body == b"[", (user, request, response)
        if response.status == 403 or code == "AccessDenied":
            results.append(set())
            continue
        results.append(set(re.findall(rb"<Name>(.*?)<", response.body)) if path == "/" else {True})
        if request.target.endswith("?uploads") and request.method == "POST":
            server.ids["UPLOAD"] = re.search("<UploadId>(.*?)<", response.body.decode())[1]
        if path in server.ids and request.method in ("PUT", "DELETE"):
            put_object(server, path)  # with its tags
    if path.endswith("missing") and results == [set(), {True}]:
        # A 404 grants nothing if MinIO lets the user list that key.
        bucket, key = urllib.parse.unquote(path[1:]).split("/", 1)
        listing = Request("", "GET", f"/{bucket}?{urllib.parse.urlencode({'prefix': key})}",
                          headers=request.headers)
        return [set(), {True} - ask(user, listing)[0]]
    return results


# ----------------------------------------------------------------------------------- comparing

def concerns(statement, request):
    return any(fnmatch.fnmatchcase("s3:" + action, pattern)
               for pattern in statement["Action"] for action in request.actions.split())


def find_note(notes, statements, labels, request):
    """The note that explains why only Gabion refuses the request, or None."""
    def denies(action):
        return any(statement["Effect"] == "Deny" and concerns(statement, Request(action, "", ""))
                   for label in labels for statement in statements.get(label, []))

    is_anonymous = any(label.startswith("bucket ") for label in labels)
    may_have_tags = request.headers.keys() & {"x-amz-tagging", "x-amz-copy-source"}
    general = {
        "a missing key gets 403": request.target.endswith("missing"),
        "cannot create a bucket": request.actions == "CreateBucket" and is_anonymous,
        "reading an ACL needs its own action": request.target.endswith("?acl"),
        "a Deny of s3:PutObjectTagging also refuses": may_have_tags and denies("PutObjectTagging"),
        "a Deny of s3:ListAllMyBuckets": request.target == "/" and denies("ListAllMyBuckets")}
    for note in notes:
        subject, _, text = note.partition(": ")
        label, _, number = subject.partition(", statement ")
        label = label.partition(", for ")[0]
        if label == "all users":
            if any(applies and words in text for words, applies in general.items()):
                return note
        elif label in labels and (
                concerns(statements[label][int(number) - 1], request) if number else
                text.startswith(("not carried, because", "it may do nothing")) or
                any(f"s3:{action} " in text for action in request.actions.split())):
            return note
    return None


def main():
    versioned = make_buckets()
    senders = make_identities()
    notes, statements = move()
    counts, faults = collections.Counter(), []
    while counts.total() < N_REQUESTS:
        sender = pick(senders) if chance(0.85) else Sender(None, [])
        bucket = pick(SHARED if sender.user else BUCKETS)
        extra = optional(0.5, {"Referer": ["http://a/", "ftp://b/"],
                               "User-Agent": ["app/1", "other"]})
        for request in random_requests(bucket, versioned):
            request.headers |= extra
            source = request.headers.get("x-amz-copy-source", bucket).lstrip("/").split("/")[0]
            labels = sender.labels if sender.user else [f"bucket {bucket}", f"bucket {source}"]
            on_minio, on_gabion = ask(sender.user, request)
            if on_minio == on_gabion:
                outcome = "allowed by both" if on_minio else "refused by both"
            elif on_gabion - on_minio:
                outcome = "ALLOWED ONLY BY GABION"
            elif find_note(notes, statements, labels, request):
                outcome = "refused with a note"
            else:
                outcome = "REFUSED WITHOUT A NOTE"
            counts[outcome] += 1
            if outcome.isupper():
                faults.append((outcome, request, labels))
            if request.method == "POST" and not (on_minio and on_gabion):
                break
    for outcome, request, labels in rng.sample(faults, min(len(faults), 20)):
        print(outcome, request, *(f"  {label}: {json.dumps(statements.get(label, ''))}"
                                  for label in dict.fromkeys(labels)), sep="\n")
    print(f"SEED={SEED}: {len(senders)} keys, {len(BUCKETS)} buckets, {dict(counts)}")
    assert not faults
    assert min(counts["allowed by both"], counts["refused by both"]) > N_REQUESTS // 10


if __name__ == "__main__":
    main()
