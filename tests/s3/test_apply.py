"""`gabion s3 apply`, and `gabion s3 convert` on imitated exports. from_minio.py has real ones."""
import json
import pathlib
import re
import subprocess
import zipfile

import s3test

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/s3-apply.md"
SECRET = "replace-this-secret"


class FileTestCase(s3test.TestCase):
    """In a file, @ stands for a prefix that only this test uses."""

    def setUp(self):
        self.prefix = s3test.unique("t") + "-"
        self.folder = self.temporary_directory()
        self.path = self.folder / "team.conf"

    def command(self, *words, given=""):
        result = subprocess.run([s3test.BUILD / "ctl/gabion", "s3", *words], capture_output=True,
                                text=True, input=given, timeout=s3test.TIMEOUT)
        self.assertNotIn(SECRET, result.stdout + result.stderr)
        return result.returncode, (result.stdout + result.stderr).replace(self.prefix, "@")

    def attempt(self, text, *options, encoding="utf-8"):
        if text is not None:
            self.path.write_bytes(text.replace("@", self.prefix).encode(encoding))
        return self.command("apply", self.path, "--buckets", s3test.BUCKETS, *options)

    def apply(self, text, *options, **arguments):
        status, output = self.attempt(text, *options, **arguments)
        self.assertEqual(status, 0, output)
        return output.splitlines()

    def key(self, name, secret=SECRET):
        return s3test.User(name, self.prefix + name, secret)

    def status(self, user, method, target):
        return s3test.request(method, target.replace("@", self.prefix), user=user).status

    def becomes(self, status, *request):
        s3test.wait_until(lambda: self.status(*request) == status, f"{request} gets {status}")


class Apply(FileTestCase):
    def example(self):
        text = re.search(r"```ini\n(.*?)```", PAGE.read_text(), re.DOTALL)[1]
        return re.sub(r"\b(web|thumbnails|photos)\b", r"@\1", text)

    def test_the_example_is_shown_applied_and_repeated(self):
        changes = self.apply(self.example(), "--dry-run")
        self.assertEqual(changes[:3] + changes[-1:], [
            "user @web: add", "user @web: set policy = uploads",
            "key @web-app: add to user @web", "Would make 10 changes."])
        self.assertNotIn(self.prefix, s3test.gabion("s3", "user", "list"))
        self.assertFalse((s3test.MOUNTED_BUCKETS / (self.prefix + "photos")).exists())
        self.assertEqual(self.apply(None), changes[:-1] + ["Made 10 changes."])
        web, reader = self.key("web-app"), self.key("thumbnails", "replace-this-too")
        self.assertEqual([
            self.status(web, "PUT", "/@photos/a"),
            self.status(web, "DELETE", "/@photos/a"),
            self.status(reader, "GET", "/@photos/a"),
            self.status(reader, "PUT", "/@photos/a")], [200, 403, 200, 403])
        self.assertEqual(self.apply(None), ["Nothing to change."])

        # What a file omits stays.
        self.assertEqual(self.apply("[user @web]\n[bucket @photos]\n"), ["Nothing to change."])
        self.assertEqual(
            self.apply("[key @thumbnails]\nuser = @web\nsecret_key = another-secret\n"),
            ["key @thumbnails: replace the secret key", "Made 1 change."])
        self.becomes(403, reader, "GET", "/@photos/a")
        reader = self.key("thumbnails", "another-secret")
        self.assertEqual([self.status(reader, method, "/@photos/a") for method in ("GET", "PUT")],
                         [200, 403])
        self.apply(
            "[user @web]\npolicy = none\n[key @thumbnails]\nuser = @web\nexpires = 2020-01-01 12:00"
        )
        self.becomes(200, web, "GET", "/@photos?versioning")
        self.assertNotEqual(self.status(reader, "GET", "/@photos/a"), 200)

    def test_the_key_in_a_users_section_is_its_first_also_with_a_new_secret(self):
        for secret in "first-secret", "second-secret":
            self.apply("[key @extra]\nuser = @web\nsecret_key = extra-secret\n"
                       f"[user @web]\naccess_key = @own\nsecret_key = {secret}\n")
            self.assertEqual(s3test.gabion("s3", "user", "keys", self.prefix + "web").split(),
                             [self.prefix + "own", self.prefix + "extra"])

    def test_no_revoked_key_returns(self):
        for i, revocation in enumerate((["rotate"], ["rotate", "--overlap", "1h"], ["remove"],
                                        ["remove-key", f"{self.prefix}k3"])):
            text = f"[user @u{i}]\n[key @k{i}]\nuser = @u{i}\nexpires = never\nsecret_key = "
            self.apply(text + SECRET)
            s3test.gabion("s3", "user", revocation[0], f"{self.prefix}u{i}", *revocation[1:])
            status, output = self.attempt(None)
            self.assertEqual(status, 1, output)
            self.assertRegex(output, f"the key '@k{i}' has been (revoked|rotated)")
            self.apply(text + "another-secret")
            self.assertIn("has been revoked", self.attempt(text + SECRET)[1])

    def test_a_policy_admits_a_namesake_only_if_the_file_has_that_user(self):
        bucket = '''[user @ann]\n[bucket @shared]\nowner = @ann
            policy = {"Statement": {"Sid": "%s", "Effect": "Allow", "Principal": {"AWS": "@bob"},
            "Action": "s3:*", "Resource": "*"}}\n'''
        name = self.prefix + "bob"
        self.apply(bucket % "first" + "[user @bob]")
        s3test.gabion("s3", "user", "remove", name)
        keys = json.loads(s3test.gabion("s3", "user", "add", name, "--json"))
        bob = s3test.User(name, keys["access_key"], keys["secret_key"])
        self.assertEqual(self.apply(bucket % "first"), ["Nothing to change."])
        self.apply(bucket % "second")
        self.assertEqual(self.status(bob, "GET", "/@shared"), 403)
        self.assertEqual(len(self.apply(bucket % "second" + "[user @bob]")), 2)
        self.assertEqual(self.status(bob, "GET", "/@shared"), 200)
        self.assertEqual(self.apply(None), ["Nothing to change."])

    def test_the_file_is_read_as_editors_save_it(self):
        text = self.example()
        self.apply(text)
        variants = [
            (text.replace("\n", "\r\n"), "utf-8-sig"), (text.replace("\n", "\r"), "utf-8"),
            (text.replace("\n", "\r\n"), "utf-16"), (text.rstrip(), "utf-8"),
            (text.replace("\n", " \t\n\t").replace(" = ", ":"), "utf-8"),
            (text.replace("    ", "\xa0\xa0").replace(": ", ":\xa0"), "utf-8"),
            (text.replace("secret_key", "Secret-Key").replace("[user @web]",
                                                              '[User "@web"]'), "utf-8"),
            (text.replace('    {"Effect', '    # a "{" comment\n    {"Effect'), "utf-8")]
        for variant, encoding in variants:
            self.assertEqual(self.apply(variant, encoding=encoding), ["Nothing to change."],
                             variant)
        self.assertEqual(self.command("apply", "-", given=f"[user {self.prefix}web]"),
                         (0, "Nothing to change.\n"))
        self.assertIn("has no section", self.attempt("# a template has failed")[1])

    def test_a_mistake_has_its_line_and_changes_nothing(self):
        start = "[user @ann]\n[bucket @first]\nowner = @ann\n"
        allow = '{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}'
        bucket = "[bucket @bad]\nowner = @ann\n"
        self.bucket = self.new_bucket()
        self.put("index")
        (s3test.MOUNTED_BUCKETS / (self.prefix + "file")).touch()
        self.addCleanup((s3test.MOUNTED_BUCKETS / (self.prefix + "file")).unlink)
        large = allow.replace("*", "arn:aws:s3:::" + "b" * 19000)
        mistakes = [
            ("[usr bob]", 1, "[user"), ("[user bob] policy = a", 1, "syntax"),
            ("[user a b]", 1, "'a b'"), ("[user @ann]", 1, "already in line 1"),
            ("[bucket Photos]", 1, "lower-case"), ("[user @bob]\npolcy = a", 2, "policy"),
            ("[user @bob]\npolicy =", 2, "empty"), ("[user @bob]\npolicy = a", 2, "[policy a]"),
            ("[user @bob]\nmode = read", 2, "read"),
            (f"[user @bob]\nsecret_key = {SECRET}", 2, "needs an access_key"),
            ("[key @job]\nuser = @ann\nsecret_key = short", 3, "8 to 128"),
            ("[key @job]\nuser = @ann", 1, "needs secret_key"),
            ("[key @job]\nuser = @bob", 2, "does not exist"),
            (f"[key @job]\nuser = @ann\nsecret_key = {SECRET}\nexpires = 01/02/2030", 4,
             "2027-06-30"),
            (f"[key {self.user.access_key}]\nuser = @ann\nsecret_key = {SECRET}", 1,
             self.user.name), (f"[user {self.user.name}]\nmode = ro", 2, "cannot change"),
            (f'[policy a]\ndocument = {{"Statement": [\n{allow}\n{allow}]}}', 4, "invalid JSON"),
            (f'[policy a]\ndocument = {{"Statement": [\n{allow},\n{allow.replace("Get", "Git")}]}}',
             4, "s3:GitObject"),
            (f'[policy a]\ndocument = {{"Statement": [\n{allow}]\n[user @bob]', 2, "does not end"),
            (f'[policy a]\ndocument = {{"Statement": [\n{allow},\n{allow.replace("Al", "al")}]}}',
             4, "Effect"), ("[policy a]\ndocument = missing.json", 2, "missing.json"),
            ("[bucket @bad]\nowner = @bob", 2, "does not exist"),
            (bucket + "retention = governance 30", 3, "30d"),
            (bucket + "object_lock = yes\nversioning = no", 4, "needs versioning"),
            (bucket + 'lifecycle = {"Rules": [{"Status": "Enabled",\n"Expiry": {"Days": 1}}]}', 4,
             "Expiry"),
            (bucket + "cors = <CORSConfiguration>\n</CORSConfiguration>", 3, "1 to 100 rules"),
            (bucket + 'lifecycle = {"Rules": [{"Status": "Enabled",\n"Filter": {"Prefix": null}}]}',
             4, "Prefix is null"),
            ("[key @job]\nuser = @ann\nsecret_key = ${JOB_SECRET}", 3, "nothing has expanded"),
            (f"[user @bob]\npath = {s3test.BUCKETS}/{self.bucket}/index", 2, "a file is in"),
            ("[bucket @file]\nowner = @ann", 1, "a file is in"),
            ("".join(f"[policy p{i}]\n" for i in range(9999)), 9999, "at most 10000 sections")]
        for text, line, words in mistakes:
            with self.subTest(text[:200]):
                status, output = self.attempt(start + text)
                self.assertEqual(status, 1, output)
                self.assertIn(f"team.conf:{3 + line}: ", output)
                self.assertIn(words, output)
        users = "".join(f"[user @u{i}]\npolicy = a\n" for i in range(60))
        self.assertIn("would exceed 1024 KiB",
                      self.attempt(f'[policy a]\ndocument = {{"Statement": {large}}}\n{users}')[1])
        self.assertNotIn(self.prefix, s3test.gabion("s3", "user", "list"))
        self.assertFalse((s3test.MOUNTED_BUCKETS / (self.prefix + "first")).exists())

    def test_the_settings_of_a_bucket_are_set_and_removed_without_its_objects(self):
        self.bucket = self.new_bucket()
        self.allow_public()
        self.put("a", b"kept")
        cors = [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET", "PUT"], "MaxAgeSeconds": 60}]
        (self.folder / "cors.json").write_text(json.dumps({"CORSRules": cors}, indent=2), "utf-16")
        text = f"""[bucket {self.bucket}]
            retention = Governance 2 days
            encryption = yes
            cors = cors.json
            tags = {{"team": "<web> #1"}}   ; a comment
            policy = {{"Statement": {{"Effect": "Allow", "Principal": "*",
                                       "Action": "s3:GetObject", "Resource": "*"}}}}
            lifecycle = <?xml version="1.0"?>
                <LifecycleConfiguration><!-- <old> -->
                    <Rule><Status>Enabled</Status><Filter/>
                        <Expiration><Days>900</Days></Expiration></Rule>
                </LifecycleConfiguration>"""
        self.assertEqual(self.apply(text)[-1], "Made 6 changes.")
        self.assertEqual(self.apply(text), ["Nothing to change."])
        reply = self.put("b")
        self.assertEqual((reply["ServerSideEncryption"], "Expiration" in reply), ("AES256", True))
        self.assertEqual(
            self.s3.get_object_retention(Bucket=self.bucket, Key="b")["Retention"]["Mode"],
            "GOVERNANCE")
        self.assertEqual(self.s3.get_bucket_cors(Bucket=self.bucket)["CORSRules"], cors)
        self.assertEqual(
            self.s3.get_bucket_tagging(Bucket=self.bucket)["TagSet"],
            [{"Key": "team", "Value": "<web> #1"}])
        self.assertEqual(self.status(None, "GET", f"/{self.bucket}/a"), 200)

        self.assertEqual(self.attempt(f"[bucket {self.bucket}]\nobject_lock = no")[0], 1)
        names = "retention", "cors", "tags", "policy", "lifecycle"
        self.apply(f"[bucket {self.bucket}]\n" + "".join(f"{name} = none\n" for name in names))
        self.assertEqual([self.status(self.user, "GET", f"/{self.bucket}?{name}")
                          for name in ("cors", "tagging", "policy", "lifecycle")], [404] * 4)
        self.assertEqual((self.keys(), self.get("a")), (["a", "b"], b"kept"))

    def test_a_new_bucket_is_public_only_if_its_section_says_so(self):
        public = ('policy = {"Statement": {"Effect": "Allow", "Principal": "*", '
                  '"Action": "s3:GetObject", "Resource": "*"}}\n')
        sections = {"closed": "", "www": public, "open": "public_access_block = none\n"}
        self.apply("".join(f"[bucket @{name}]\nowner = {self.user.name}\n{text}"
                           for name, text in sections.items()))
        for name, statuses in ("closed", [403, 403]), ("www", [403, 200]), ("open", [200, 200]):
            target = f"/{self.prefix}{name}/a"
            self.assertEqual(self.status(self.user, "PUT", target), 200)
            upload = s3test.request("PUT", target, {"x-amz-acl": "public-read"}, user=self.user)
            self.assertEqual([upload.status, self.status(None, "GET", target)], statuses, name)
        self.assertIn("public_access_block = none", self.attempt("[bucket @closed]\n" + public)[1])
        self.apply("[bucket @closed]\npublic_access_block = none\n" + public)
        self.assertEqual(self.status(None, "GET", "/@closed/a"), 200)

    def test_a_user_gets_its_path_and_a_secret_from_a_file(self):
        (self.folder / "secret").write_text(SECRET + "\r\n")
        text = f"""[bucket @www]\nowner = @web\nversioning = yes
            [user @web]\npath = {s3test.BUCKETS}/@www\nowner = 4242
            access_key = @web\nsecret_key_file = secret"""
        self.apply(text)
        self.assertEqual(self.apply(text), ["Nothing to change."])
        self.assertEqual(
            [self.status(self.key("web"), "PUT", target) for target in ("/@www/a", "/@other")],
            [200, 403])
        self.assertEqual((s3test.MOUNTED_BUCKETS / f"{self.prefix}www/a").stat().st_uid, 4242)

    def test_a_killed_run_is_completed_by_the_next(self):
        self.path.write_text("".join(f"[user @u{i}]\naccess_key = @u{i}\nsecret_key = {SECRET}\n"
                                     f"[bucket @b{i}]\nowner = @u{i}\n"
                                     for i in range(4)).replace("@", self.prefix))
        command = [
            s3test.BUILD / "ctl/gabion", "s3", "apply", self.path, "--buckets", s3test.BUCKETS]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            self.assertIn(b"u0: add", process.stdout.readline())
            process.kill()
        s3test.wait_until(lambda: self.attempt(None)[0] == 0,
                          "a change that was in flight has ended")
        self.assertEqual([self.status(self.key(f"u{i}"), "PUT", f"/@b{i}/a") for i in range(4)],
                         [200] * 4)


class Convert(FileTestCase):
    def convert(self, files, folder=""):
        archive = self.folder / "export.zip"
        with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as export:
            for name, value in files.items():
                text = value if isinstance(value, str) else json.dumps(value)
                export.writestr(folder + name.replace("@", self.prefix),
                                text.replace("@", self.prefix))
        return self.command("convert", archive, "--output", self.path)

    def test_what_cannot_be_carried_is_named_and_allows_less(self):
        def policy(*statements):
            return {
                "Version":
                "2012-10-17", "Statement": [{
                    "Effect": effect, "Action": [action], "Resource": ["arn:aws:s3:::@data/" + key],
                    **more} for effect, action, key, more in statements]}

        ldap = {"Condition": {"StringEquals": {"ldap:user": "x"}}}
        account = {
            "parent": "@ann", "secretKey": SECRET, "status": "on", "expiration":
            "1970-01-01T00:00:00Z"}
        rule = ("<Rule><ID>{}</ID><Status>Enabled</Status><Filter>{}</Filter>"
                "<Expiration><Days>9</Days>{}</Expiration></Rule>")
        all_versions = "<ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>"
        rules = rule.format("kept", "", all_versions) + rule.format("odd", "<Owner>x</Owner>", "")
        status, output = self.convert({
            "iam-assets/users.json": {
                name: {"secretKey": SECRET, "status": "enabled"}
                for name in ("@ann", "@bob", "@x]\n[user @evil")}, "iam-assets/policies.json":
            {"p": policy(("Allow", "s3:*", "*", {}),
                         ("Deny", "s3:PutObject", "b", ldap))}, "iam-assets/user_mappings.json":
            {"@ann": {"policy": "p"}}, "iam-assets/svcaccts.json": {
                "@job": account | {"sessionPolicy": policy(("Allow", "s3:*", "*", ldap))}, "@full":
                account, "@old": account | {"expiration": "2020-01-01T00:00:00Z"}, "@stray":
                account | {"parent": "cn=x"}}, "@data/lifecycle.xml":
            f"<LifecycleConfiguration>{rules}</LifecycleConfiguration>", "@data/future.xml":
            "<A/>"}, "packed/again/")
        self.assertEqual(status, 0, output)
        for words in [
                "policy p, statement 2: this Deny now applies without a condition",
                "key @stray: not carried", "key @job, statement 1: this Allow is not carried",
                "ExpiredObjectAllVersions of lifecycle rule 'kept'",
                "not carried: lifecycle rule 'odd'", "file @data/future.xml: not carried"]:
            self.assertIn(words, output)
        self.assertEqual(self.path.stat().st_mode & 0o777, 0o600)
        self.assertIn("File exists", self.convert({})[1])
        with self.path.open("a") as file:
            file.write(f"owner = {self.user.name}\n")
        self.assertNotIn("user @evil: add", self.apply(None))
        self.assertEqual({name: self.status(self.key(name), "PUT", "/@data/a") == 200
                          for name in ("ann", "full", "bob", "job", "old", "stray")},
                         dict(ann=True, full=True, bob=False, job=False, old=False, stray=False))
        self.assertEqual([
            self.status(self.key("ann"), *request)
            for request in (("GET", "/@data"), ("PUT", "/@data/b"))], [200, 403])
        upload = s3test.request("PUT", f"/{self.prefix}data/c", {"x-amz-acl": "public-read"},
                                user=self.key("ann"))
        self.assertEqual([upload.status, self.status(None, "GET", "/@data/c"),
                          self.status(self.key("ann"), "DELETE", "/@data?publicAccessBlock")],
                         [200, 403, 403])
        self.assertEqual((s3test.MOUNTED_BUCKETS / f"{self.prefix}data/c").stat().st_mode & 4, 0)
        rules = self.s3.get_bucket_lifecycle_configuration(Bucket=self.prefix + "data")["Rules"]
        self.assertEqual([rule["ID"] for rule in rules], ["kept"])

    def test_a_bad_export_is_refused(self):
        for files, words in [({"notes.txt": ""}, "no export of MinIO"),
                             ({"users.json": "{}"}, "lost their folders"),
                             ({"a/old-iam-info.zip": ""}, "another archive"),
                             ({"b/policy.json": " " * (17 << 20)}, "16 MiB"),
                             ({"iam-assets/users.json":
                               '{"a": {"secretKey": "' + SECRET}, "not a valid JSON"),
                             ({"bucket/object-lock.xml": "<Object"}, "not a valid ObjectLock")]:
            status, output = self.convert(files)
            self.assertEqual((status, words in output, self.path.exists()), (1, True, False),
                             output)
        archive = self.folder / "export.zip"
        whole = archive.read_bytes()
        for data, words in (whole[:-30], "not a complete ZIP"), (whole[:54] + b"\0" + whole[55:],
                                                                 "damaged"):
            archive.write_bytes(data)
            self.assertIn(words, self.command("convert", archive, "--output", self.path)[1])


if __name__ == "__main__":
    s3test.main()
