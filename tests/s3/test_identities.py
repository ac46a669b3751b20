"""Policies of users, several keys, temporary keys, web identities, and reasons for refusals."""
import base64
import concurrent.futures
import hashlib
import hmac
import http.server
import json
import ssl
import threading
import time
import urllib.parse

import s3test
from identities import (AUDIENCE, ISSUER, Signer, allow, assume, command, connect, deny,
                        encode, exchange, key_command, key_of, narrowed, outcome, policy, role,
                        user_command, user_with)
from s3test import SECOND_ENDPOINT, wait_until

DENIED, UNKNOWN = "AccessDenied", "InvalidAccessKeyId"


class Case(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.put("a/1", b"one")
        self.put("b/1", b"two")

    def rights(self, key, endpoint=s3test.ENDPOINT):
        """The names of the calls that succeed."""
        s3, at = connect(key, endpoint=endpoint), dict(Bucket=self.bucket)
        outcomes = dict(read_a=outcome(s3.get_object, **at, Key="a/1"),
                        read_b=outcome(s3.get_object, **at, Key="b/1"),
                        write_a=outcome(s3.put_object, **at, Key="a/2"),
                        delete_a=outcome(s3.delete_object, **at, Key="a/2"),
                        list=outcome(s3.list_objects_v2, **at))
        self.assertLessEqual(set(outcomes.values()), {"OK", DENIED})
        return {name for name, code in outcomes.items() if code == "OK"}

    def await_outcome(self, key, code, endpoint=s3test.ENDPOINT):
        s3 = connect(key, endpoint=endpoint)
        wait_until(lambda: outcome(s3.list_buckets) == code, f"the key gets {code}")

    def buckets_of(self, key):
        return [entry["Name"] for entry in connect(key).list_buckets()["Buckets"]]


class Policies(Case):
    def test_a_policy_gives_exactly_its_rights_in_another_users_bucket(self):
        user = user_with(allow("s3:*", f"{self.bucket}/a/*"), deny("s3:Delete*", "*"))
        self.assertEqual(self.rights(user), {"read_a", "write_a"})
        self.assertEqual(self.get("a/2"), b"")  # it belongs to the bucket's owner
        s3 = connect(user)
        self.assertEqual(outcome(s3.create_bucket, Bucket=s3test.unique("no")), DENIED)
        self.assertEqual(outcome(s3.copy_object, Bucket=self.bucket, Key="a/3",
                                 CopySource=f"{self.bucket}/b/1"), DENIED)
        self.assertEqual(self.buckets_of(user), [])

    def test_a_bucket_policy_gives_nothing_to_a_later_user_of_a_name(self):
        name, at = s3test.unique("user"), f"{self.bucket}/{{}}/*".format
        arn = f"arn:aws:iam::{name}:user/{name}"
        get = "s3:GetObject"
        text = policy(
            allow(get, at("a"), Principal={"AWS": name}),
            allow(get, at("b"), Principal="*", Condition={"ArnEquals": {"aws:PrincipalArn": arn}}),
            allow(get, at("${aws:username}"), at("c"), at("d"), Principal="*"),
            deny(get, at("c"), NotPrincipal={"AWS": name}))
        folders = {"a", "b", "c", "d", name}
        for folder in folders:
            self.put(f"{folder}/1", b"")

        def readable(key):
            s3 = connect(key)
            return {folder for folder in folders
                    if outcome(s3.get_object, Bucket=self.bucket, Key=f"{folder}/1") == "OK"}

        self.allow_public()
        # The first policy precedes its user, and so has no binding, like one of release 0.6.0.
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=text)
        self.assertEqual(readable(key_command("add", name)), folders)
        for _ in "unbound", "bound":
            user_command("remove", name)
            namesake = key_command("add", name)
            self.assertEqual(readable(namesake), {"d"})
            self.s3.put_bucket_policy(Bucket=self.bucket, Policy=text)
            self.assertEqual(readable(namesake), folders)

    def test_a_policy_replaces_an_owners_rights_until_it_is_removed(self):
        user, name = s3test.new_user(), s3test.unique("own")
        s3 = connect(user)
        s3.create_bucket(Bucket=name)
        s3.delete_public_access_block(Bucket=name)
        s3.put_object(Bucket=name, Key="k", GrantRead=f"id={user.name}")
        text = policy(allow("s3:PutObject", f"{name}/*"))
        user_command("policy", user.name, "FILE", text="\ufeff" + text.replace("\n", "\r\n"))
        self.assertEqual(json.loads(user_command("policy", user.name)), json.loads(text))
        wait_until(lambda: outcome(s3.get_object, Bucket=name, Key="k") == DENIED, "it applies")
        s3.put_object(Bucket=name, Key="k", ACL="private")
        self.assertEqual(outcome(s3.put_object, Bucket=name, Key="k", ACL="public-read"), DENIED)
        self.assertEqual(outcome(s3.delete_bucket_policy, Bucket=name), DENIED)
        user_command("policy", user.name, "--remove")
        wait_until(lambda: outcome(s3.get_object, Bucket=name, Key="k") == "OK", "it has ended")

    def test_a_path_and_a_bucket_policy_still_limit_a_policy(self):
        user = user_with(allow("s3:*", "*"), options=["--path", f"/buckets/{self.bucket}/a"])
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=policy(
            deny("s3:PutObject", f"{self.bucket}/*", Principal={"AWS": user.name})))
        self.assertEqual(self.rights(user), {"read_a", "delete_a"})
        self.assertEqual(self.buckets_of(user), [self.bucket])

    def test_listings_and_bulk_deletions_follow_the_policy(self):
        user = user_with(allow("s3:ListBucket", self.bucket), allow("s3:*", "${aws:username}"),
                         allow("s3:DeleteObject", f"{self.bucket}/a/*"))
        s3 = connect(user)
        s3.create_bucket(Bucket=user.name)
        self.assertEqual(self.buckets_of(user), [self.bucket, user.name])
        reply = s3.delete_objects(Bucket=self.bucket,
                                  Delete={"Objects": [{"Key": "a/1"}, {"Key": "b/1"}]})
        self.assertEqual([(e["Key"], e["Code"]) for e in reply["Errors"]], [("b/1", DENIED)])
        self.assertEqual(self.keys(), ["b/1"])
        self.assertIn(self.bucket, self.buckets_of(user_with(allow("s3:ListAllMyBuckets", "*"))))

    def test_a_bad_policy_is_refused_with_its_cause(self):
        for text, cause in [('{\n"Statement": [,]}', "line 2"),
                            (policy(allow("s3:GetObjet", "b")), "s3:GetObjet"),
                            (policy(allow("s3:*", "b", Principal="*")), "Principal"),
                            (policy(allow("s3:*", "b" * 21000)), "20480 bytes")]:
            result = command("policy", self.user.name, "FILE", text=text)
            self.assertEqual(result.returncode, 1)
            self.assertIn(cause, result.stderr)

    def test_the_list_of_users_has_no_control_characters(self):
        s3test.new_user("--path", "/odd-\x1b[31m\x9b31mé")
        self.assertIn(" /odd-\\033[31m\\302\\23331mé ", user_command("list"))


class Keys(Case):
    def test_the_policy_of_a_key_only_narrows(self):
        user = user_with(allow("s3:*", f"{self.bucket}/a/*"))
        key = narrowed(user, allow(["s3:GetObject", "s3:ListBucket"], "*"))
        self.assertEqual(self.rights(key), {"read_a"})
        self.assertEqual(self.rights(user), {"read_a", "write_a", "delete_a"})
        user_command("remove-key", user.name, key.access_key)
        self.await_outcome(key, UNKNOWN)
        self.await_outcome(user, "OK")

    def test_a_narrowed_key_of_an_owner_sees_only_its_bucket(self):
        self.new_bucket()
        key = narrowed(self.user, allow("s3:ListBucket", self.bucket))
        self.assertEqual(self.rights(key), {"list"})
        self.assertEqual(self.buckets_of(key), [self.bucket])

    def test_creating_a_bucket_with_settings_needs_the_rights_to_set_them(self):
        def create(actions, **settings):
            key = narrowed(self.user, allow(["s3:CreateBucket", *actions], "*"))
            return outcome(connect(key).create_bucket, Bucket=s3test.unique("new"), **settings)

        for actions, settings in (
                (["s3:PutBucketObjectLockConfiguration", "s3:PutBucketVersioning"],
                 dict(ObjectLockEnabledForBucket=True)),
                (["s3:PutBucketOwnershipControls"], dict(ObjectOwnership="ObjectWriter"))):
            self.assertEqual(create(actions[1:], **settings), DENIED)
            self.assertEqual(create(actions[:-1], **settings), DENIED)
            self.assertEqual(create(actions, **settings), "OK")
        self.assertEqual(create([], ObjectLockEnabledForBucket=False), "OK")

    def test_an_old_key_works_during_the_overlap_and_then_ends(self):
        first = s3test.new_user()
        second = key_command("rotate", first.name, "--overlap", "1h")
        for key in second, first:
            self.assertEqual(outcome(connect(key).list_buckets), "OK")
        session = assume(second)
        third = key_command("rotate", first.name, "--overlap", "1s")
        keys = json.loads(user_command("keys", first.name, "--json"))["keys"]
        self.assertEqual([key["access_key"] for key in keys],
                         [third.access_key, first.access_key, second.access_key])
        self.assertAlmostEqual(keys[1]["expires_s"], time.time() + 3600, delta=s3test.TIMEOUT)
        self.await_outcome(second, UNKNOWN)
        self.await_outcome(session, UNKNOWN)
        self.await_outcome(first, "OK")
        self.assertEqual(key_command("show", first.name), third)
        self.assertIn("has expired", command("rotate", first.name, "--key",
                                             second.access_key).stderr)

    def test_a_rotated_key_keeps_its_policy_and_its_expiry(self):
        old = key_command("add-key", self.user.name, "--expires", "2100-01-01", "--policy", "FILE",
                          text=policy(allow("s3:GetObject", "*/b/*")))
        new = key_command("rotate", old.name, "--key", old.access_key)
        self.assertEqual(self.rights(new), {"read_b"})
        self.assertIn(f"{new.access_key} policy=yes expires 2100-01-01",
                      user_command("keys", old.name))
        self.await_outcome(old, UNKNOWN)

    def test_bad_times_are_refused(self):
        for when, status in ("2001-01-01", 1), ("2100-02-30", 3), ("soon", 3):
            result = command("add-key", self.user.name, "--expires", when)
            self.assertEqual(result.returncode, status, result.stderr)
            self.assertIn(when, result.stderr)


class TemporaryKeys(Case):
    def test_one_works_on_every_gateway_and_never_exceeds_its_parent(self):
        user = user_with(allow("s3:*", f"{self.bucket}/a/*"))
        parent = narrowed(user, allow(["s3:GetObject", "s3:PutObject"], "*"))
        everything = assume(parent, Policy=policy(allow("s3:*", "*")))
        self.assertEqual(self.rights(everything, SECOND_ENDPOINT), {"read_a", "write_a"})
        kms = dict(Effect="Allow", Action="kms:Decrypt", Resource="arn:aws:kms:x:1:key/*",
                   Condition={"StringEquals": {"kms:ViaService": "s3"}})
        reader = assume(parent, Policy=policy(allow("s3:Get*", "*"), kms))
        self.assertEqual(self.rights(reader), {"read_a"})
        self.assertEqual(outcome(assume, reader), DENIED)
        user_command("policy", user.name, "FILE", text=policy(allow("s3:PutObject", "*")))
        wait_until(lambda: self.rights(everything) == {"write_a"}, "it follows its parent")
        user_command("remove-key", user.name, parent.access_key)
        for endpoint in s3test.ENDPOINT, SECOND_ENDPOINT:
            self.await_outcome(everything, UNKNOWN, endpoint)

    def test_it_does_not_return_with_a_user_of_the_same_name(self):
        user = s3test.new_user()
        session = assume(user)
        user_command("remove", user.name)
        self.await_outcome(key_command("add", user.name), "OK")
        self.assertEqual(outcome(connect(session).list_buckets), UNKNOWN)

    def test_it_signs_urls_and_forms(self):
        session = assume(self.user)
        for version in "s3", "s3v4":
            s3 = connect(session, signature_version=version)
            url = s3.generate_presigned_url("get_object", dict(Bucket=self.bucket, Key="a/1"))
            self.assertEqual(s3test.request("GET", url).body, b"one")
            form = s3.generate_presigned_post(self.bucket, version)
            fields = [["--form-string", "=".join(pair)] for pair in form["fields"].items()]
            s3test.run("curl", "-qsSf", *sum(fields, []), "-F", "file=x", form["url"])
            self.assertEqual(self.get(version), b"x")

    def test_its_token_is_bound_to_it(self):
        one, other = assume(self.user), assume(self.user)
        sealed = bytearray(base64.b64decode(one.token))
        sealed[-1] ^= 1
        for change, code in [(dict(token=other.token), "InvalidToken"),
                             (dict(token=base64.b64encode(sealed).decode()), "InvalidToken"),
                             (dict(token=None), UNKNOWN),
                             (dict(secret_key=other.secret_key), "SignatureDoesNotMatch")]:
            self.assertEqual(outcome(connect(one._replace(**change)).list_buckets), code)

    def test_its_life_has_limits(self):
        def life(key, seconds):
            reply = connect(key, "sts").assume_role(DurationSeconds=seconds)
            return reply["Credentials"]["Expiration"].timestamp() - time.time()

        brief = key_command("add-key", self.user.name, "--expires", "20min")
        for key, wanted, got in [(self.user, 900, 900), (self.user, 10**6, 43200),
                                 (brief, 3600, 1200)]:
            self.assertAlmostEqual(life(key, wanted), got, delta=s3test.TIMEOUT)

    def test_bad_requests_are_refused(self):
        for arguments, code in [(dict(DurationSeconds=5), "ValidationError"),
                                (dict(Policy="{}"), "MalformedPolicyDocument"),
                                (dict(Policy=""), "MalformedPolicyDocument"),
                                (dict(Policy=policy(allow("s3:*", "b" * 5000))),
                                 "PackedPolicyTooLarge"),
                                (dict(RoleArn=role(s3test.other_user().name)), DENIED),
                                (dict(RoleArn=s3test.other_user().name), DENIED),
                                (dict(RoleArn=role("absent")), DENIED),
                                (dict(RoleArn="arn:xxx:xxx:xxx:xxxx"), "OK"),
                                (dict(PolicyArns=[{"arn": role("x")}]), "ValidationError")]:
            self.assertEqual(outcome(assume, self.user, **arguments), code, arguments)
        self.assertEqual(outcome(connect(self.user, "sts").get_session_token), "InvalidAction")
        self.assertError(s3test.request("POST", "/", body=b"Action=AssumeRole"), 403, DENIED)
        self.assertError(s3test.request("POST", "/", body=b"a" * 70000), 400,
                         "MaxMessageLengthExceeded")
        barred = user_with(dict(Effect="Deny", Action="sts:AssumeRole", Resource="*"))
        self.assertEqual(outcome(assume, barred), DENIED)

    def test_the_signature_covers_the_policy_and_the_largest_one_fits_into_a_url(self):
        def strip(request, **_):
            request.body = request.body.replace("Policy=", "Polixy=")

        sts = connect(self.user, "sts")
        large = policy(allow("s3:GetObject", "*", "b" * 3900))
        s3 = connect(key_of("", sts.assume_role(Policy=large)), signature_version="s3v4")
        url = s3.generate_presigned_url("get_object", dict(Bucket=self.bucket, Key="a/1"))
        self.assertEqual(s3test.request("GET", url).body, b"one")
        sts.meta.events.register("before-send", strip)
        self.assertEqual(outcome(sts.assume_role, Policy=large), "SignatureDoesNotMatch")


class WebIdentities(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.signer, cls.stranger = Signer(), Signer()

    def test_a_token_gets_the_rights_of_its_user_until_the_trust_ends(self):
        user = user_with(allow("s3:GetObject", "*"))
        self.signer.trust(user.name)
        user_command("remove-key", user.name, user.access_key)
        session = exchange(user.name, self.signer.token(aud=AUDIENCE) + "\n")
        self.assertEqual(self.rights(session, SECOND_ENDPOINT), {"read_a", "read_b"})
        self.assertEqual(self.rights(exchange(user.name, self.signer.token(),
                                              Policy=policy(allow("s3:*", "*/b/*")))), {"read_b"})
        self.stranger.trust(user.name)  # new keys of the same issuer
        wait_until(lambda: outcome(exchange, user.name, self.signer.token()) != "OK", "it is new")
        self.await_outcome(session, "OK")
        web, = json.loads(user_command("keys", user.name, "--json"))["web_identities"]
        user_command("remove-key", user.name, web["id"])
        self.await_outcome(session, UNKNOWN)

    def test_other_tokens_are_refused(self):
        name, token, invalid = s3test.new_user().name, self.signer.token, "InvalidIdentityToken"
        self.signer.trust(name, "--duration", "1s")
        header, claims, signature = token().split(".")
        keyed = encode({"alg": "HS256", "kid": "one"}) + "." + claims
        mac = hmac.digest(self.signer.key_set.encode(), keyed.encode(), hashlib.sha256)
        for what, text, code in [
                ("expired", token(exp=time.time() - 1), "ExpiredTokenException"),
                ("endless", token(exp=None), invalid),
                ("early", token(nbf=time.time() + 3000), invalid),
                ("altered", f"{header}.{token(sub='job:b').split('.')[1]}.{signature}", invalid),
                ("unsigned", f"{encode({'alg': 'none'})}.{claims}.", invalid),
                ("none", f"{encode({'alg': 'none'})}.{claims}.{signature}", invalid),
                ("HMAC", f"{keyed}.{encode(mac)}", invalid),
                ("own key", self.stranger.token({"jwk": self.stranger.jwk}), invalid),
                ("critical", token({"crit": ["x"]}), invalid),
                ("audience", token(aud=["other"]), invalid),
                ("no audience", token(aud=None), invalid),
                ("issuer", token(iss=ISSUER + "/"), invalid),
                ("subject", token(sub="person:job:a"), DENIED),
                ("large", token(filler="x" * 20000), invalid)]:
            self.assertEqual(outcome(exchange, name, text), code, what)
        self.assertEqual(outcome(exchange, self.user.name, token()), invalid)
        self.await_outcome(exchange(name, token()), "ExpiredToken")

    def test_bad_key_sets_are_refused(self):
        trust = ["trust", self.user.name, "--audience", "a", "--subject", "s", "--issuer"]
        for keys, cause in [([dict(self.signer.jwk, d="AQAB")], "private key"),
                            ([Signer(bits=1024).jwk, dict(kty="oct", k="AQAB")], "2048"),
                            ([self.signer.jwk] * 33, "32 keys")]:
            result = command(*trust, ISSUER, "--keys", "FILE", text=json.dumps({"keys": keys}))
            self.assertIn(cause, result.stderr)
        self.assertIn("https://", command(*trust, "http://127.0.0.1:1").stderr)

    def start_issuer(self, documents, requested, is_up):
        """Serve `documents` by their paths while `is_up`. Returns the URL and the certificate."""
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                requested.append(self.path)
                is_up.wait()
                self.send_response(200)
                self.send_header("Content-Length", len(documents[self.path]))
                self.end_headers()
                self.wfile.write(documents[self.path].encode())

            def log_message(self, *_):
                pass

        key, certificate = (self.temporary_directory() / name for name in ("key", "certificate"))
        s3test.run("openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=issuer",
                   "-pkeyopt", "ec_paramgen_curve:P-256", "-addext", "subjectAltName=IP:127.0.0.1",
                   "-keyout", key, "-out", certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"https://127.0.0.1:{server.server_port}", certificate

    def test_keys_are_fetched_from_the_named_issuer_and_follow_its_rotation(self):
        documents, requested = {"/keys": self.signer.key_set}, []
        is_up = threading.Event()
        is_up.set()
        url, certificate = self.start_issuer(documents, requested, is_up)
        self.addCleanup(is_up.set)
        documents["/.well-known/openid-configuration"] = json.dumps(
            dict(issuer=url, jwks_uri=url + "/keys"))
        name, doubter = s3test.new_user().name, s3test.new_user().name
        trust = ["--issuer", url, "--audience", AUDIENCE, "--claim", "groups", "--subject", "ops"]
        user_command("trust", name, *trust, "--ca", certificate)
        user_command("trust", doubter, *trust)
        token = self.signer.token(iss=url, groups=["dev", "ops"])
        self.assertEqual(outcome(exchange, doubter, token), "IDPCommunicationError")
        self.assertEqual(outcome(exchange, name, self.signer.token(iss=url + "/other")),
                         "InvalidIdentityToken")
        self.assertEqual(requested, [])
        for _ in range(3):
            exchange(name, token)
        self.assertEqual(requested, ["/.well-known/openid-configuration", "/keys"])
        self.assertEqual(outcome(exchange, name, self.signer.token(iss=url, groups="dev")), DENIED)
        documents["/keys"] = self.stranger.key_set
        newer = self.stranger.token(iss=url, groups="ops")

        def cause_fetch():
            wait_until(lambda: outcome(exchange, name, newer) and requested, "a fetch has begun")

        def is_served_before_the_fetch_times_out():
            """A stall of the machine can make one attempt fail."""
            requested.clear()
            is_up.clear()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                waiter = pool.submit(cause_fetch)
                try:
                    wait_until(lambda: requested, "a fetch has begun")
                    exchange(name, token)
                finally:
                    is_up.set()
                waiter.result()
            return "/keys" in requested

        wait_until(is_served_before_the_fetch_times_out, "a known key does not wait for a fetch")
        wait_until(lambda: outcome(exchange, name, newer) == "OK", "the new key is fetched")
        n_before, start = requested.count("/keys"), time.monotonic()
        for _ in range(2):
            self.assertEqual(outcome(exchange, name, token), "InvalidIdentityToken")
        self.assertLessEqual(requested.count("/keys") - n_before,
                             1 + (time.monotonic() - start) // 5)


class Reasons(Case):
    def test_the_log_and_the_command_name_the_same_rule(self):
        user = user_with(allow("s3:*", f"{self.bucket}/a/*"),
                         deny("s3:DeleteObject", "*", Sid="Keep\nall"))
        reader = narrowed(user, allow("s3:GetObject", "*"))
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=policy(
            deny("s3:PutObject", f"{self.bucket}/a/frozen", Principal="*")))
        cases = [(user, "DeleteObject", "a/1", "user-policy/statement-2/Keep\nall"),
                 (user, "GetObject", "b/1", "user-policy/no-allow"),
                 (reader, "PutObject", "a/1", "key-policy/no-allow"),
                 (user, "PutObject", "a/frozen", "bucket-policy/statement-1"),
                 (s3test.other_user(), "GetObject", "a/1", "no-grant"),
                 (s3test.new_user("--mode", "ro"), "PutObject", "a/1", "read-only")]
        with s3test.Gateway("--access-log", "-") as gateway:
            for key, action, name, rule in cases:
                reply = s3test.request(action.removesuffix("Object").upper(),
                                       f"/{self.bucket}/{name}", user=key,
                                       endpoint=gateway.endpoint)
                self.assertError(reply, 403, DENIED)
                line = wait_until(lambda: [line for line in gateway.log().splitlines()
                                           if reply.headers["x-amz-request-id"] in line], "logged")
                self.assertEqual(urllib.parse.unquote(line[0].partition(" rule=")[2]), rule)
                result = command("explain", key.name, f"s3:{action}", f"{self.bucket}/{name}",
                                 "--key", key.access_key, "--json")
                self.assertEqual((result.returncode, json.loads(result.stdout)["rule"]), (1, rule))

    def test_a_gateway_without_an_access_log_logs_refusals(self):
        session = assume(self.user, Policy=policy(allow("s3:GetObject", "*")))
        with s3test.Gateway() as gateway:
            outcome(connect(session, endpoint=gateway.endpoint).list_objects, Bucket=self.bucket)
            wait_until(lambda: "session=test operation=ListObjects action=s3%3AListBucket "
                       "rule=session-policy/no-allow" in gateway.log(), "it is logged")
            key = key_command("add-key", self.user.name, "--expires", "1s")
            s3 = connect(key, endpoint=gateway.endpoint)
            wait_until(lambda: outcome(s3.list_buckets) == UNKNOWN and
                       f"rule=expired-key/{key.access_key}" in gateway.log(), "it is logged")

    def test_the_command_explains_what_is_allowed(self):
        inside = {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}, "StringLike": {"s3:prefix": "a/*"}}
        name = user_with(allow("s3:ListBucket", self.bucket, Condition=inside)).name
        for words, start in [
                ([self.user.name, "GetObject", f"{self.bucket}/absent"], "allowed by owner"),
                ([self.user.name, "s3:CreateBucket", "new"], "allowed by user"),
                ([name, "s3:ListAllMyBuckets"], "refused by user-policy/no-allow"),
                ([name, "ListBucket", f"{self.bucket}/a/"], "refused"),
                ([name, "ListBucket", f"{self.bucket}/b/", "--from", "10.1.1.1"], "refused"),
                ([name, "ListBucket", f"{self.bucket}/a/", "--from", "10.1.1.1"],
                 "allowed by user-policy/statement-1")]:
            result = command("explain", *words)
            self.assertTrue(result.stdout.startswith(start), (words, result))
            self.assertEqual(result.returncode, start.startswith("refused"))
        for words, cause in [(["Fly", "b"], "unknown action"), (["GetObject", "b"], "BUCKET/KEY"),
                             (["ListBucket", "absent"], "does not exist")]:
            self.assertIn(cause, command("explain", name, *words).stderr)


if __name__ == "__main__":
    s3test.main()
