"""Takes a bucket that has every property through every operation, and compares each outcome
with its cell in cluster/meta/property_table.h. properties.sh runs it."""
import datetime
import errno
import json
import os
import pathlib
import re
import subprocess

import botocore.exceptions

import s3test
import webhooks
from s3test import gabion

TOP = pathlib.Path(__file__).parents[2]
OPERATIONS = "prune rename link trash restore rollback send promote".split()
ROWS = re.findall(
    r'^ROW\((\w+), +"(.*)",(.*)\)', (TOP / "cluster/meta/property_table.h").read_text(), re.M)
TABLE = {row: dict(zip(OPERATIONS, re.findall(r"\w+", cells))) for row, _, cells in ROWS}
SECOND = os.environ["GABION_SECOND_CLUSTER"]

# Each of these is on the directory or key of its name. The others are on the bucket.
INHERITED = ["PERMISSIONS", "POLICY", "TIERS", "ENCRYPTION"]
PREFIXES = INHERITED + ["QUOTA", "TRASH_RULE", "SCHEDULE", "VOLUME"]
LOCKS = ["RETENTION", "LEGAL_HOLD"]
OF_INODES = ["PROTECTION", "OTHER_FLAGS", "BIRTH"]
UNLOCKED = [row for row in TABLE if row not in LOCKS + OF_INODES + ["MIRROR"]]


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def first_word(*command):
    return subprocess.run(command, capture_output=True, text=True).stdout.partition(" ")[0]


class Properties(webhooks.TestCase):
    birth = None

    def path(self, name=""):
        return s3test.MOUNTED_BUCKETS / self.bucket / name

    def shows(self, text, call, **arguments):
        try:
            return text in str(call(Bucket=self.bucket, **arguments))
        except botocore.exceptions.ClientError:
            return False

    def has(self, row, name=None):
        def lists(path, *command):
            return any(f"/{self.bucket}{path}" in line and "removed" not in line
                       for line in gabion(*command).splitlines())

        s3, name = self.s3, name or row
        return {
            "PERMISSIONS": lambda: self.path(name).stat().st_mode & 0o777 == 0o750,
            "PROTECTION": lambda: "i" in first_word("lsattr", self.path(name)),
            "OTHER_FLAGS": lambda: "d" in first_word("lsattr", self.path(name)),
            "BIRTH": lambda: first_word("stat", "-c%.9W", self.path(name)) == self.birth,
            "POLICY": lambda: b"copies:3" in os.getxattr(self.path(name), "gabion.policy"),
            "TIERS": lambda: b" then " in os.getxattr(self.path(name), "gabion.policy"),
            "ENCRYPTION": lambda: b"encrypted" in os.getxattr(self.path(name), "gabion.policy"),
            "QUOTA": lambda: lists("/QUOTA", "quota", "list"),
            "TRASH_RULE": lambda: lists("/TRASH_RULE", "trash", "list", "--rules"),
            "SCHEDULE": lambda: lists("/SCHEDULE", "snapshot", "schedule"),
            "VOLUME": lambda: lists("/VOLUME", "volume", "list"),
            "MIRROR": lambda: error_of(os.setxattr, self.path(), "user.a", b"") == errno.EROFS,
            "BUCKET_OWNER": lambda: not self.shows("AllUsers", s3.get_bucket_acl)
            and self.shows("AuthenticatedUsers", s3.get_bucket_acl),
            "BUCKET_POLICY": lambda: self.shows("Deny", s3.get_bucket_policy),
            "VERSIONING": lambda: self.shows("Enabled", s3.get_bucket_versioning),
            "LIFECYCLE": lambda: self.shows("tmp/", s3.get_bucket_lifecycle_configuration),
            "NOTIFICATIONS": lambda: self.shows("never/", s3.get_bucket_notification_configuration),
            "OBJECT_LOCK": lambda: self.shows("Enabled", s3.get_object_lock_configuration),
            "OBJECT_ACL": lambda: not self.shows("AllUsers", s3.get_object_acl, Key=name)
            and self.shows("AuthenticatedUsers", s3.get_object_acl, Key=name),
            "RETENTION": lambda: self.shows("GOVERNANCE", s3.get_object_retention, Key=name),
            "LEGAL_HOLD": lambda: self.shows("'ON'", s3.get_object_legal_hold, Key=name),
        }[row]()

    def check(self, row, operation, outcome, *rules):
        """`outcome` must be true exactly if the cell has one of the rules."""
        self.walked.add((row, operation))
        with self.subTest(row=row, operation=operation):
            self.assertEqual(outcome, TABLE[row][operation] in rules)

    def check_rows(self, rows, operation, *rules):
        for row in rows:
            self.check(row, operation, self.has(row), *rules)

    def check_refusals(self, row, name, code):
        for operation, call in ("rename", os.rename), ("link", os.link):
            self.check(row, operation, error_of(call, self.path(name), self.path("new")) == code,
                       "CONFINE" if code == errno.EXDEV else "REFUSE")
        self.check(row, "trash", error_of(os.unlink, self.path(name)) == code, "REFUSE")

    def fill(self):
        groups = "uri=http://acs.amazonaws.com/groups/global/"
        self.allow_public()
        self.s3.put_bucket_acl(Bucket=self.bucket, ACL="public-read")
        gabion("volume", "create", self.path("VOLUME"))
        for key in [f"{row}/key" for row in PREFIXES] + LOCKS:
            self.put(key, b"1")
        self.put("OBJECT_ACL", GrantRead=f"{groups}AllUsers,{groups}AuthenticatedUsers")

    def protect(self):
        s3, bucket = self.s3, {"Bucket": self.bucket}
        for name in "PERMISSIONS", "PERMISSIONS/key":
            self.path(name).chmod(0o750)
        gabion("policy", self.path("POLICY"), "copies:3", "-R")
        gabion("node", "class", "127.0.0.1", "hdd")
        gabion("policy", self.path("TIERS"), "copies:3 then copies:3,hdd after 9d", "-R")
        gabion("policy", self.path("ENCRYPTION"), "default,encrypted", "-R")
        self.set_rules()
        s3.put_bucket_acl(**bucket, ACL="authenticated-read")
        s3.put_object_acl(**bucket, Key="OBJECT_ACL", ACL="authenticated-read")
        s3.put_bucket_policy(**bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [
            {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
             "Resource": f"arn:aws:s3:::{self.bucket}/secret"}]}))
        self.enable_versioning()
        self.set_lifecycle()
        hook = self.webhook()
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule(prefix="never/"))
        s3.put_object_lock_configuration(**bucket,
                                         ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})

    def set_lifecycle(self):
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket, LifecycleConfiguration={
            "Rules": [{"Status": "Disabled", "Prefix": "tmp/", "Expiration": {"Days": 9}}]})

    def set_rules(self):
        gabion("quota", "set", self.path("QUOTA"), "--files", "99")
        gabion("trash", "set", self.path("TRASH_RULE"), "--keep", "2d")
        gabion("snapshot", "schedule", self.path("SCHEDULE"), "--monthly", "1")

    def walk_link(self):
        for row in set(UNLOCKED) - {"VOLUME"}:
            name = f"{row}/key" if row in INHERITED else row
            if self.path(name).is_file():
                os.link(self.path(name), self.path("link"))
                self.check(row, "link", self.has(row, "link"), "KEEP")
                self.path("link").unlink()
            else:
                directory = self.path(row if row in PREFIXES else "")
                self.check(row, "link",
                           error_of(os.link, directory, self.path("link")) != 0, "NONE")
        self.path("VOLUME/file").touch()
        self.check_refusals("VOLUME", "VOLUME/file", errno.EXDEV)

    def walk_prune(self):
        for row in PREFIXES:
            self.s3.delete_object(Bucket=self.bucket, Key=f"{row}/key")
        for row in UNLOCKED:
            self.check(row, "prune", (row not in PREFIXES or self.path(row).exists())
                       and self.has(row), "REFUSE")
        for row in PREFIXES:
            self.path(row).mkdir(exist_ok=True)

    def walk_rename(self):
        old = self.path()
        self.bucket = "renamed"
        old.rename(self.path())
        self.check_rows(UNLOCKED, "rename", "KEEP", "CONFINE")

    def walk_trash(self):
        gabion("trash", "set", s3test.MOUNTED_BUCKETS, "--keep", "1d")
        s3test.run("rm", "-r", self.path())
        gabion("trash", "restore", self.path())
        self.check_rows(UNLOCKED, "trash", "KEEP", "CONFINE")

    def chattr(self, change, name):
        subprocess.check_call(["chattr", change, self.path(name)])

    def walk_inodes(self):
        for row in OF_INODES:
            self.put(row, b"1")
            self.put(f"{row}.dir/sub/key")
        self.birth = first_word("stat", "-c%.9W", self.path("BIRTH"))
        for name in "OTHER_FLAGS", "OTHER_FLAGS.dir":
            self.chattr("+d", name)
        gabion("snapshot", "create", self.path(), "unprotected")
        for name in "PROTECTION", "PROTECTION.dir":
            self.chattr("+i", name)
        self.check_refusals("PROTECTION", "PROTECTION", errno.EPERM)
        for call, key in ((self.s3.put_object, "PROTECTION"), (self.s3.delete_object, "PROTECTION"),
                          (self.s3.put_object, "PROTECTION.dir/key")):
            with self.assertRaisesRegex(botocore.exceptions.ClientError, "AccessDenied.*chattr"):
                call(Bucket=self.bucket, Key=key)
        for row in OF_INODES[1:]:
            for operation, call, names in (("rename", os.rename, (row, "new")),
                                           ("link", os.link, ("new", row))):
                call(*map(self.path, names))
                self.check(row, operation, self.has(row, names[1]), "KEEP")
            self.path("new").unlink()
            self.path(row).unlink()
            gabion("trash", "restore", self.path(row))
            self.check_rows([row], "trash", "KEEP")
            self.path(row).unlink()
        gabion("snapshot", "rollback", f"{self.path()}@unprotected")
        self.check_rows(OF_INODES[:1], "rollback", "STRONGER")
        self.check_rows(OF_INODES[1:], "rollback", "COPY")
        for row in OF_INODES:
            self.s3.delete_object(Bucket=self.bucket, Key=f"{row}.dir/sub/key")
            self.check(row, "prune", self.path(f"{row}.dir").exists(), "REFUSE")

    def walk_locks(self):
        until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
        locks = [dict(ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate=until),
                 dict(ObjectLockLegalHoldStatus="ON")]
        for row, lock in zip(LOCKS, locks):
            self.put(row, b"2", **lock)
            self.check_refusals(row, row, errno.EPERM)
            self.check(row, "prune",
                       not self.shows("ETag", self.s3.put_object, Key="folder/", **lock), "NONE")
        gabion("snapshot", "create", self.path(), "full")
        for row in LOCKS:
            self.s3.delete_object(Bucket=self.bucket, Key=row)
        gabion("snapshot", "rollback", f"{self.path()}@full")
        self.check_rows(LOCKS, "rollback", "KEEP")

    def walk_rollback(self):
        gabion("snapshot", "create", self.path(), "protected")
        self.path("ENCRYPTION/key").unlink()
        self.path("POLICY/key").write_bytes(b"other")
        kept = json.loads(gabion("snapshot", "rollback", f"{self.path()}@bare", "--json"))["kept"]
        self.assertLessEqual({"encryption", "cold policy", "bucket policy"}, set(kept))
        self.check_rows(set(UNLOCKED) - {"LIFECYCLE"}, "rollback", "KEEP", "STRONGER")
        self.check_rows(["LIFECYCLE"], "rollback", "KEEP")  # fewer rules are stronger
        for row in "POLICY", "TIERS", "ENCRYPTION":
            self.assertTrue(self.has(row, f"{row}/key"))
            self.assertEqual(self.get(f"{row}/key"), b"1")
            gabion("policy", self.path(row), "default", "-R", "--decrypt")
        gabion("snapshot", "rollback", f"{self.path()}@protected")
        self.check_rows(INHERITED, "rollback", "COPY", "STRONGER")
        self.check_rows(["LIFECYCLE"], "rollback", "COPY")
        self.set_lifecycle()

    def send(self, version, *destination):
        program = s3test.BUILD / "ctl/gabion"
        stream = subprocess.check_output([program, "send", version, "--plaintext"])
        subprocess.check_output([program, "receive", *destination], input=stream)

    def walk_copies(self, version, rows, prefix):
        self.bucket = f"{prefix}-restored"
        gabion("snapshot", "restore", version, self.path())
        self.check_rows(rows, "restore", "COPY", "STRONGER")
        self.bucket = f"{prefix}-sent"
        self.send(version, self.path())
        self.check_rows(rows, "send", "COPY", "STRONGER")

    def walk_mirror(self, version):
        self.send(version, "/source", "--cluster", SECOND,
                  "--identity", os.environ["GABION_SECOND_IDENTITY"])
        self.bucket = "mirrored"
        gabion("mirror", "add", f"{SECOND}:/source", self.path(), "--plaintext",
               "--source-identity", os.environ["GABION_MIRROR_IDENTITY"])
        gabion("mirror", "run", "--once")
        self.check_refusals("MIRROR", "OBJECT_ACL", errno.EROFS)
        self.check("MIRROR", "prune",
                   error_of(os.rmdir, self.path("POLICY")) == errno.EROFS, "REFUSE")
        rollback = subprocess.run([s3test.BUILD / "ctl/gabion", "snapshot", "rollback",
                                   f"{self.path()}@full"], capture_output=True)
        self.check("MIRROR", "rollback", b"read-only mirror" in rollback.stderr, "REFUSE")
        self.walk_copies(f"{self.path()}@full", ["MIRROR"], "second")
        self.bucket = "mirrored"
        self.check_rows(UNLOCKED + LOCKS + OF_INODES, "send", "COPY", "STRONGER")
        self.set_rules()
        before = {row: self.has(row) for row in TABLE}
        gabion("mirror", "promote", self.path())
        s3test.wait_until(lambda: not self.has("MIRROR"), "a writable volume")
        for row in TABLE:
            self.check(row, "promote", self.has(row) == before[row], "KEEP")

    def test_every_cell(self):
        self.walked = set()
        self.fill()
        gabion("snapshot", "create", self.path(), "bare")
        self.assertEqual([row for row in TABLE if self.has(row)], ["VOLUME"])
        self.protect()
        self.walk_link()
        self.walk_rollback()
        self.walk_rename()
        self.walk_trash()
        self.walk_prune()
        self.walk_inodes()
        self.walk_locks()
        version = f"{self.path()}@full"
        self.walk_copies(version, UNLOCKED + LOCKS + OF_INODES, "first")
        self.walk_mirror(version)
        self.assertEqual(len(self.walked), len(TABLE) * len(OPERATIONS))

    def test_the_manual_has_the_table(self):
        lines = [" | ".join([name, *(rule.lower() for rule in TABLE[row].values())])
                 for row, name, _ in ROWS]
        self.assertIn("".join(f"| {line} |\n" for line in lines).replace("none", "–"),
                      (TOP / "docs/properties.md").read_text("utf-8"))


if __name__ == "__main__":
    s3test.main()
