"""`gabion send --to`, `receive --from` and `verify` with a bucket as the store."""
import contextlib
import email.utils
import http.server
import json
import os
import pathlib
import subprocess
import threading
import time
import unittest

import s3test
import sample_bucket
from s3test import MIB, gabion, run


def error(status, code):
    return status, f"<Error><Code>{code}</Code></Error>".encode()


class Relay(http.server.BaseHTTPRequestHandler):
    """Passes requests to the gateway, unless `server.intercept` returns a reply."""

    protocol_version = "HTTP/1.1"

    def forward(self):
        del self.headers["Expect"]
        response = s3test.request(self.command, self.path, dict(self.headers), self.body)
        return response.status, response.body

    def relay(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        reply = self.server.intercept(self) or self.forward()
        with contextlib.suppress(ConnectionError):
            self.send_response_only(reply[0])
            self.send_header("Date", email.utils.formatdate(1e9, usegmt=True))
            self.send_header("Content-Length", len(reply[1]))
            self.send_header("Connection", "close")
            for header in reply[2:]:
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(reply[1])

    do_GET = do_PUT = do_DELETE = relay


class Backup(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.local = self.temporary_directory()
        self.source = self.new_volume()
        self.location = f"s3://{self.bucket}/odd +&ä/prefix"
        self.environment = dict(AWS_ACCESS_KEY_ID=self.user.access_key,
                                AWS_SECRET_ACCESS_KEY=self.user.secret_key,
                                AWS_ENDPOINT_URL=s3test.ENDPOINT)

    def new_volume(self):
        """Its snapshots keep nothing of the other tests."""
        path = pathlib.Path(os.environ["GABION_S3_MOUNT"], s3test.unique("volume"))
        gabion("volume", "create", path)
        return path

    def start(self, *arguments):
        process = subprocess.Popen([s3test.BUILD / "ctl/gabion", *arguments, "--json"], text=True,
                                   env=os.environ | self.environment, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def command(self, *arguments, status=0):
        """The result, or with another status than 0, the error message."""
        process = self.start(*arguments)
        output, errors = process.communicate(timeout=2 * s3test.TIMEOUT)
        self.assertEqual(process.returncode, status, errors)
        return errors if status else json.loads(output)

    def sending(self, name):
        gabion("snapshot", "create", self.source, name)
        return "send", f"{self.source}@{name}", "--to", self.location, "--part-size", "1M"

    def states(self, *options):
        backups = self.command("verify", self.location, *options)["backups"]
        return {backup["snapshot"]: backup["state"] for backup in backups}

    def check_restore(self, target, *options):
        self.command("receive", target, "--from", self.location, *options)
        self.assertEqual(run("rsync", "-aHAXcni", "--delete", f"{self.source}/", target), "")

    def use_relay(self, intercept):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay))
        server.intercept = intercept
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        self.addCleanup(server.shutdown)
        self.environment["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{server.server_port}"

    def test_a_chain_is_restored_and_expires(self):
        for i in range(6):
            (self.source / f"file{i % 4}").write_bytes(os.urandom(100_000))
            self.assertEqual(self.command(*self.sending(f"s{i}"))["since"],
                             f"s{i - 1}" if i else None)
        self.assertEqual(self.states(), {f"s{i}": "ok" for i in range(6)})
        self.check_restore(self.local, "--local")
        self.check_restore(self.new_volume())
        last = *self.sending("last"), "--keep", "1"
        self.assertEqual(self.command(*last)["spared_backups"], 6)
        self.assertEqual(self.command(*last, "--no-grace")["deleted_backups"], 6)
        self.assertEqual(len(self.keys()), 3)
        self.assertEqual(self.states(), {"last": "ok"})

    def test_a_killed_encrypted_backup_is_finished_by_the_next(self):
        paths, is_stuck, is_killed = [], threading.Event(), threading.Event()

        def stall_after_a_checkpoint(request):
            paths.extend([request.path] if request.command == "PUT" else [])
            if sum(path.endswith(".partial") for path in paths) == 3 and not is_stuck.is_set():
                is_stuck.set()
                is_killed.wait(s3test.TIMEOUT)
                return 500, b""

        key = "--key-file", self.local / "key"
        key[1].write_bytes(os.urandom(32))
        key[1].chmod(0o600)
        s3test.encrypt(self.source)
        data = os.urandom(13 * MIB)
        (self.source / "large").write_bytes(data)
        self.use_relay(stall_after_a_checkpoint)
        first = self.sending("first")
        self.assertIn("--key-file", self.command(*first, status=1))
        self.assertEqual(self.keys(), [])
        process = self.start(*first, *key)
        self.assertTrue(is_stuck.wait(s3test.TIMEOUT))
        self.assertIn("another gabion send", self.command(*first, *key, status=1))
        self.assertIn("unfinished send", gabion("snapshot", "list", self.source))
        process.kill()
        process.wait()
        is_killed.set()
        self.assertIn("no finished backup", self.command("verify", self.location, status=1))

        (self.source / "small").write_bytes(b"1")
        result = self.command(*self.sending("second"), *key)
        self.assertEqual((result["resumed"], result["since"]), (True, "first"))
        self.assertLess(result["sent_bytes"], len(data) - MIB / 2)
        self.assertIn("the same --key-file", self.command(*first, "--plaintext", status=1))
        stored = b"".join(map(self.get, self.keys()))
        self.assertLess(len(stored), len(data) + MIB / 2)
        self.assertFalse(data[1000:1032] in stored)
        for options in (), key:
            self.assertEqual(self.states(*options), {"first": "ok", "second": "ok"})
        self.check_restore(self.local / "copy", "--local", *key)
        restored = self.new_volume() / "large"
        self.command("receive", restored, "--from", self.location, "--path", "large", *key)
        self.assertIn(b"encrypted", os.getxattr(restored, "gabion.policy"))
        key[1].write_bytes(os.urandom(32))
        self.assertIn("key is wrong", self.command("verify", self.location, *key, status=1))

    def test_failed_requests_are_repeated(self):
        seen = set()

        def fail_once(request):
            if (request.command, request.path) not in seen:
                seen.add((request.command, request.path))
                return 503, b"<Error><Code>SlowDown</Code></Error>"

        self.use_relay(fail_once)
        (self.source / "file").write_bytes(b"1")
        self.command(*self.sending("s"))
        self.check_restore(self.local, "--local")

    def test_a_server_that_is_busy_from_the_start_is_awaited(self):
        times = []

        def serve(request):
            times.append(time.monotonic())
            return error(503, "SlowDown") if times[-1] < times[0] + 3.5 else None

        self.use_relay(serve)
        self.command(*self.sending("s"))

    def test_a_foreign_key_that_xml_cannot_carry_is_ignored(self):
        def serve(request):
            key = b"%01" if "encoding-type=url" in request.path else b"&#1;"
            entry = b"<Contents><Key>%s</Key></Contents>" % key
            return 200, b"<ListBucketResult>%s</ListBucketResult>" % entry

        self.use_relay(serve)
        self.assertIn("no finished backup", self.command("verify", "s3://b", status=1))

    def test_missing_keys_are_reported_although_they_name_the_server(self):
        sending = self.sending("s")
        self.assertIn("lost with the cluster",
                      self.start(*sending).communicate(timeout=s3test.TIMEOUT)[1])
        self.environment = {}
        for command in sending, ("verify", self.location):
            self.command(*command, "--credentials", self.local / "absent", status=1)
        status = json.loads(self.start("status").communicate(timeout=s3test.TIMEOUT)[0])
        [job] = [job for job in status["backups"] if job["location"].startswith(self.location)]
        self.assertIn("absent", job["failure"])
        self.assertIn("absent", job["verify_failure"])

    def test_amazons_signatures_redirections_and_failures(self):
        failures = [(400, "BadDigest"), (200, "InternalError")]

        def serve(request):
            signed = request.headers["Authorization"].split("SignedHeaders=")[1]
            if "/eu-west-1/" not in request.headers["Authorization"] or any(
                    name in request.headers and name not in signed
                    for name in ("content-md5", "content-type")):
                return error(403, "AccessDenied")
            if request.command == "PUT" and request.path.endswith(".manifest") and failures:
                return error(*failures.pop())

        self.use_relay(serve)
        target = self.environment["AWS_ENDPOINT_URL"]
        self.use_relay(lambda request: (307, b"", ("Location", target + request.path),
                                        ("x-amz-bucket-region", "eu-west-1")))
        self.command(*self.sending("s"))
        self.assertEqual((self.states(), failures), ({"s": "ok"}, []))
        target = self.environment["AWS_ENDPOINT_URL"]
        self.assertIn("replies 307", self.command("verify", self.location, status=1))

    def test_a_dropped_manifest_is_noticed(self):
        self.use_relay(lambda request: (200, b"") if request.path.endswith(".manifest") else None)
        self.assertIn("does not list it", self.command(*self.sending("s"), status=1))

    def test_a_bucket_may_forbid_overwriting(self):
        lost = []

        def serve(request):
            if request.command != "GET" and "If-None-Match" not in request.headers:
                return error(403, "AccessDenied")
            if request.command == "PUT" and request.path.endswith(".manifest") and not lost:
                lost.append(request.forward())
                return error(500, "InternalError")

        self.use_relay(serve)
        (self.source / "file").write_bytes(os.urandom(5 * MIB))
        self.command(*self.sending("s"))
        self.check_restore(self.local, "--local")

    def test_a_long_token_is_renewed_and_its_expiry_is_no_damage(self):
        self.command(*self.sending("s"))
        file = self.local / "keys"
        keys = "".join(f"{name}={value}\n" for name, value in self.environment.items()
                       if "KEY" in name)
        expired = renewed = keys + "AWS_SESSION_TOKEN=" + "t" * 3000
        replies = {}

        def serve(request):
            if "x-amz-security-token" not in request.headers:
                return replies.setdefault(request.path, request.forward())
            if "/00000000-" not in request.path:
                return replies[request.path]
            file.write_text(renewed)
            return error(400, "ExpiredToken")

        self.use_relay(serve)
        self.states()
        file.write_text(expired)
        self.assertIn("cannot be read now",
                      self.command("verify", self.location, "--credentials", file, status=2))
        renewed = keys
        self.assertEqual(self.states("--credentials", file), {"s": "ok"})

    def test_cold_storage_affects_only_its_chain(self):
        self.check_unavailable(error(403, "InvalidObjectState"))

    def test_a_disabled_key_of_the_server_affects_only_its_chain(self):
        self.check_unavailable(error(400, "KMS.DisabledException"))

    def check_unavailable(self, refusal):
        cold = []
        self.use_relay(lambda request: refusal
                       if any(name in request.path for name in cold) else None)
        self.command(*self.sending("old"))
        cold.append("/prefix/00000001-")
        self.assertIsNone(self.command(*self.sending("full"))["since"])
        self.assertEqual(self.command(*self.sending("next"))["since"], "full")
        self.check_restore(self.local, "--local")
        self.assertIn("1 of 3 backups cannot be read now",
                      self.command("verify", self.location, status=2))

    def test_backups_are_verified_after_a_change_of_the_key(self):
        for name in "old", "new":
            (self.local / name).write_bytes(os.urandom(32))
            (self.local / name).chmod(0o600)
            self.command(*self.sending(name), "--full", "--key-file", self.local / name)
        self.assertEqual(self.states("--key-file", self.local / "new"),
                         {"old": "older-key", "new": "ok"})
        self.command("verify", self.location, "--key-file", self.local / "old", status=1)

    def test_a_backup_that_cannot_finish_does_not_block_the_next(self):
        self.use_relay(lambda request: error(400, "QuotaExceeded")
                       if "/00000003-" in request.path else None)
        (self.source / "large").write_bytes(os.urandom(9 * MIB))
        self.assertIn("again to continue", self.command(*self.sending("large"), status=1))
        (self.source / "large").unlink()
        self.command(*self.sending("small"))
        self.assertEqual(self.states(), {"small": "ok"})

    def test_retention_during_a_verification_is_no_damage(self):
        def expire(request):
            if "/00000000-" in request.path:
                self.command(*self.sending("new"), "--keep", "1", "--no-grace",
                             "--endpoint", s3test.ENDPOINT)

        self.command(*self.sending("old"))
        self.use_relay(expire)
        self.assertIn("was deleted", self.command("verify", self.location, status=2))

    def test_each_server_has_a_hold_of_its_own(self):
        self.command(*self.sending("first"))
        self.use_relay(lambda request: None)
        self.command(*self.sending("second"))
        self.assertEqual(gabion("snapshot", "list", self.source).count("backup-"), 2)
        self.environment = {}
        self.command("send", self.source, "--forget",
                     "--to", f"{self.location} at {s3test.ENDPOINT}")
        self.assertEqual(gabion("snapshot", "list", self.source).count("backup-"), 1)

    def test_a_listing_has_pages_and_the_time_is_the_servers(self):
        def serve(request):
            if not request.headers["x-amz-date"].startswith("2001"):
                return 403, b"<Error><Code>RequestTimeTooSkewed</Code></Error>"
            page = (b"<CommonPrefixes><Prefix>00000001-00000001/</Prefix></CommonPrefixes>"
                    if "?continuation-token=a%26%2F&" in request.path else
                    b"<IsTruncated>true</IsTruncated>"
                    b"<NextContinuationToken>a&amp;/</NextContinuationToken>")
            return 200, b"<ListBucketResult>%s</ListBucketResult>" % page

        self.use_relay(serve)
        self.assertIn("00000001.manifest is missing", self.command("verify", "s3://b", status=1))
        self.use_relay(lambda request: (200, b"<html/>"))
        self.assertIn("not a valid S3 listing", self.command("verify", "s3://b", status=1))

    def test_keys_come_from_a_file_or_the_environment(self):
        self.command(*self.sending("s"))
        self.assertIn("NoSuchBucket", self.command("verify", "s3://absent", status=1))
        self.environment["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.assertIn("SignatureDoesNotMatch", self.command("verify", self.location, status=1))
        lines, file = gabion("s3", "user", "show", self.user.name), self.local / "keys"
        for text in lines, f"[other]\naws_access_key_id = x\n[default]\n{lines}":
            file.write_text(text)
            self.command("verify", self.location, "--credentials", file,
                         "--endpoint", s3test.ENDPOINT + "/{bucket}/")
        del self.environment["AWS_SECRET_ACCESS_KEY"]
        self.assertIn("no S3 keys", self.command("verify", self.location, status=3))
        del self.environment["AWS_ENDPOINT_URL"]
        self.assertIn("no S3 server", self.command("verify", self.location, status=3))

    @unittest.skipUnless(sample_bucket.has_trusted_xattrs(), "needs root")
    def test_a_bucket_keeps_its_versions_and_settings(self):
        sample_bucket.fill(self)
        before = sample_bucket.describe(self)
        run("cp", "-a", self.directory, self.source / "bucket")
        self.location = self.local / "store"
        self.command(*self.sending("s"))
        path = "--from", self.location, "--path", "bucket"
        self.command("receive", "--local", self.local / "copy", *path)
        for command in ([s3test.BUILD / "ctl/gabion", "receive", *path],
                        ["cp", "-a", self.local / "copy"]):
            run("rm", "-r", self.directory)
            run(*command, self.directory)
            self.assertEqual(sample_bucket.describe(self), before, command)


if __name__ == "__main__":
    s3test.main()
