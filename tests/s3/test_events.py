"""Event notifications: their rules, their messages, and their delivery."""
import contextlib
import datetime
import os
import re
import shutil
import signal
import ssl
import struct
import subprocess
import unittest

import s3test
import webhooks
from s3test import wait_until
from webhooks import metric

CURSOR = re.compile(rb"09(?:[0-9a-f]{2}){20,}")


def gabion(*words, **options):
    return subprocess.run([s3test.BUILD / "ctl/gabion", *words], capture_output=True,
                          timeout=s3test.TIMEOUT, **{"check": True} | options).stdout


class Events(webhooks.TestCase):
    def setUp(self):
        super().setUp()
        self.hook = self.webhook(buckets="other, test-*")
        self.server = self.enterContext(self.gateway(self.hook))
        self.configure(self.server, self.hook.rule() | {"Id": "all"})
        self.seen = set()

    def expect(self, *events, last="end"):
        """Exactly these events have occurred since the last call. Returns their records.
        A message may be delivered again, with the same sequencer."""
        last = s3test.unique(last) + ".jpg"
        self.hook.wait_for(*events)
        final = f"Put {last} {self.put(last).get('VersionId', '')}".removesuffix("null").strip()
        self.hook.wait_for(final)
        new = {}
        for event, record in zip(self.hook.events(), self.hook.records):
            if (identity := (event, record["s3"]["object"]["sequencer"])) not in self.seen:
                self.seen.add(identity)
                new[identity] = record
        warnings = re.findall(".*webhook=.*", self.server.log())
        self.assertFalse({event for event, _ in new} ^ {*events, final}, warnings)
        return list(new.values())

    def rules(self):
        reply = self.second.get_bucket_notification_configuration(Bucket=self.bucket)
        del reply["ResponseMetadata"]
        return reply

    def test_rules_are_stored_checked_and_removed(self):
        hook = self.hook
        queue = hook.rule(prefix="<a>&", Suffix=".é") | {"Id": '"1"'}
        others = {f"{form}Configurations": [{"Id": form, f"{form}Arn": hook.arn,
                                             "Events": ["s3:ObjectCreated:Copy"]}]
                  for form in ("Topic", "LambdaFunction")}
        self.configure(self.server, queue, **others)
        for arn in hook.settings["url"], "arn:gabion:sqs:::unknown":
            with self.assertFails(400, "InvalidArgument"):
                self.configure(self.server, queue | {"QueueArn": arn})
        for method in "GET", "PUT":
            self.assertError(s3test.request(method, f"/{self.bucket}?notification",
                                            user=s3test.other_user()), 403, "AccessDenied")
        self.assertEqual(self.rules(), {"QueueConfigurations": [queue], **others})
        self.assertNotIn(".gabion-s3", str(self.s3.list_buckets()))

        wait_until(lambda: metric(self.server, "events_delivering", hook), "the feed is read")
        self.configure(self.server)
        self.assertEqual(self.rules(), {})
        wait_until(lambda: not metric(self.server, "events_delivering", hook), "nothing runs")
        self.put("unwatched")
        self.configure(self.server, queue | {"Filter": {}})
        self.expect()

        self.bucket = s3test.unique("foreign")
        self.s3.create_bucket(Bucket=self.bucket)
        with self.assertFails(400, "InvalidArgument"):
            self.configure(self.server, queue)

    def test_a_record_has_the_format_of_amazon(self):
        key = 'a/red "é"+\n.jpg'
        reply = self.put(key, b"12345")
        self.delete(key)
        created, *_, deleted = [record for record in self.expect(f"Put {key}", f"Delete {key}")
                                if record["s3"]["object"]["key"].startswith("a/")]
        self.assertLess(*(record["s3"]["object"].pop("sequencer") for record in (created, deleted)))
        time = datetime.datetime.strptime(created.pop("eventTime"), "%Y-%m-%dT%H:%M:%S.%f%z")
        self.assertLess(abs(datetime.datetime.now(time.tzinfo) - time).total_seconds(), 600)
        del created["responseElements"]["x-amz-id-2"]
        self.assertEqual(deleted["s3"]["object"], {"key": "a/red+%22%C3%A9%22%2B%0A.jpg"})
        self.assertEqual(created, {
            "eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "us-east-1",
            "eventName": "ObjectCreated:Put", "userIdentity": {"principalId": self.user.name},
            "requestParameters": {"sourceIPAddress": "127.0.0.1"},
            "responseElements": {"x-amz-request-id": reply["ResponseMetadata"]["RequestId"]},
            "s3": {"s3SchemaVersion": "1.0", "configurationId": "all",
                   "bucket": {"name": self.bucket, "arn": f"arn:aws:s3:::{self.bucket}",
                              "ownerIdentity": {"principalId": self.user.name}},
                   "object": deleted["s3"]["object"] | {"size": 5, "eTag": reply["ETag"][1:-1]}}})

    @unittest.skipUnless(os.getuid() == 0, "needs root")
    def test_a_record_has_no_digest_of_a_file_that_the_owner_cannot_read(self):
        os.chown(self.directory, 7, 7)
        source = self.new_bucket()
        etags = {}
        for key, mode in ("private", 0o600), ("public", 0o644):
            etags[key] = self.s3.put_object(Bucket=source, Key=key, Body=b"1")["ETag"][1:-1]
            (s3test.MOUNTED_BUCKETS / source / key).chmod(mode)
            (s3test.MOUNTED_BUCKETS / source / key).rename(self.directory / key)
        objects = [record["s3"]["object"] for record in self.expect("Put private", "Put public")]
        self.assertEqual([entry["key"] for entry in objects
                          if entry["eTag"] == etags.get(entry["key"])], ["public"])

    def test_each_operation_has_its_event(self):
        self.put("large", bytes(2 * s3test.MIB), Metadata={"long": "x" * 1500})
        self.put_parts("parts", [b"1"])
        self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=f"{self.bucket}/parts")
        form = self.s3.generate_presigned_post(self.bucket, "form")
        fields = [word for pair in form["fields"].items() for word in ("-F", "=".join(pair))]
        s3test.run("curl", "-fsS", *fields, "-F", f"file=@{__file__}", form["url"])
        self.put("folder/")
        self.expect("Put large", "CompleteMultipartUpload parts", "Copy copy", "Post form",
                    "Put folder/")
        self.allow_public()
        self.s3.put_object_acl(Bucket=self.bucket, Key="large", ACL="public-read")
        with self.assertFails(400):
            self.put("damaged", b"1", ContentMD5="A" * 22 + "==")
        self.s3.delete_objects(Bucket=self.bucket, Delete={
            "Objects": [{"Key": key} for key in ("copy", "form", "missing", "folder/")]})
        self.expect("Delete copy", "Delete form", "Delete folder/")

        self.configure(self.server, self.hook.rule(["s3:ObjectCreated:Put"], prefix="in",
                                                   suffix=".jpg"))
        for key in "in.jpg", "in.png", "out.jpg":
            self.put(key)
            self.delete(key)
        self.expect("Put in.jpg", last="in")

    def test_versions_and_delete_markers(self):
        key = "k" * 250
        self.put(key)
        self.expect(f"Put {key}")
        self.enable_versioning()
        first, second = (self.put(key)["VersionId"] for _ in range(2))
        markers = [self.delete(key), self.delete(key)]
        self.expect(f"Put {key} {first}", f"Put {key} {second}",
                    *(f"DeleteMarkerCreated {key} {marker}" for marker in markers))
        versions = [*markers, first, second, "null"]
        for version in versions:
            self.delete(key, VersionId=version)
        self.expect(*(f"Delete {key} {version}" for version in versions))
        self.assertEqual(os.listdir(self.directory / ".gabion-s3/intents"), [])

        (self.directory / "file").write_bytes(b"1")
        self.expect("Put file " + self.s3.head_object(Bucket=self.bucket, Key="file")["VersionId"])
        (self.directory / "file").unlink()
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Suspended"})
        self.put("a")
        self.delete("a")
        self.expect("Delete file", "Put a", "DeleteMarkerCreated a null")

    def test_a_refused_deletion_has_no_event(self):
        self.bucket = self.new_bucket(ObjectLockEnabledForBucket=True)
        self.configure(self.server, self.hook.rule())
        held = self.put("a", ObjectLockLegalHoldStatus="ON")["VersionId"]
        newer = self.put("a")["VersionId"]
        with self.assertFails(403):
            self.delete("a", VersionId=held)
        self.expect(f"Put a {held}", f"Put a {newer}")

    def test_changes_on_a_mount(self):
        top = self.directory
        (top / "a/b").mkdir(parents=True)
        with open(top / "a/b/file", "wb", buffering=0) as file:
            file.write(b"1")
            os.fsync(file.fileno())
            (top / "symlink").symlink_to("a")
            (top / os.fsdecode(b"\xff")).write_bytes(b"1")
            self.expect()
            file.write(b"2")
        described = self.expect("Put a/b/file")[0]["s3"]["object"]
        self.assertEqual((described["size"], f'"{described["eTag"]}"'),
                         (2, self.s3.head_object(Bucket=self.bucket, Key="a/b/file")["ETag"]))
        (top / "a/empty").touch()
        os.link(top / "a/b/file", top / "link")
        self.expect("Put a/empty", "Put link")
        (top / "link").rename(top / "moved")
        (top / "a").rename(top / "c")
        self.expect("Delete link", "Put moved", "Delete a/b/file", "Put c/b/file",
                    "Delete a/empty", "Put c/empty")
        outside = (top / "c").rename(s3test.MOUNTED_BUCKETS.parent / self.bucket)
        (top / "symlink").rename(top / "moved")
        self.expect("Delete c/b/file", "Delete c/empty", "Delete moved")
        outside.rename(top / "d")
        self.expect("Put d/b/file", "Put d/empty")

    def test_lifecycle_rules_and_odd_keys(self):
        keys = ["old/\x01\x7f\t\\%20&", "old/\U0001f600\u2028 x", "old/%"]
        for key in keys:
            self.put(key)
        self.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket, LifecycleConfiguration={
            "Rules": [{"Status": "Enabled", "Filter": {"Prefix": "old/"},
                       "Expiration": {"Date": "2020-01-01T00:00:00Z"}}]})
        self.expect(*(f"{event} {key}" for key in keys for event in ("Put", "Delete")))


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x82f63b78
    return (crc ^ 0xffffffff).to_bytes(4, "little")


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def annotation(path):
    return b"".join(os.getxattr(path, name) for name in os.listxattr(path))


@contextlib.contextmanager
def paused(gateway, hook):
    """The gateway keeps its turn, so that none reads the feed."""
    wait_until(lambda: metric(gateway, "events_delivering", hook), "its turn")
    gateway.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        gateway.process.send_signal(signal.SIGCONT)


class Delivery(webhooks.TestCase):
    def progress(self, hook):
        """The arguments of getxattr for the stored progress."""
        path = s3test.MOUNTED_BUCKETS / ".gabion-s3/webhooks" / hook.name
        return path, *os.listxattr(path)

    def queue(self, hook):
        return sorted(s3test.MOUNTED_BUCKETS.glob(f".gabion-s3/queues/{hook.name}/*"))

    def is_last_file_noted(self, hook):
        """The bounds of the queue end after its last file: see queue.c."""
        last = self.queue(hook)[-1]
        end = int(last.name.removeprefix("events-"), 16) + last.stat().st_size + 4096
        return varint(end) in annotation(last.parent)

    def is_place_noted(self, hook):
        """The next turn begins with the message that the webhook has refused last."""
        first = self.queue(hook)[0]
        sent = hook.records[-1]["s3"]["object"]["key"]
        sequencer = int(hook.last_refused["Records"][0]["s3"]["object"]["sequencer"], 16)
        return (f"\0{sent}\0".encode() not in first.read_bytes()
                or varint(sequencer) in annotation(first))

    def wait_until_unused(self, gateway, hook):
        """A turn may also end by an error, and then leaves its cursor."""
        wait_until(lambda: not CURSOR.search(os.getxattr(*self.progress(hook))), "it has no cursor")
        wait_until(lambda: not metric(gateway, "events_delivering", hook), "nothing runs")

    def lose_cursor(self, hook, is_damaged=False):
        """No shard has the records after the stored cursor any more."""
        value = os.getxattr(*self.progress(hook))
        text = CURSOR.search(value)[0]
        cursor = bytearray.fromhex(text.decode())
        start = 9
        while start < len(cursor) - 4:  # the epoch of each position: see FeedCursor
            cursor[start + 3] ^= 1
            start += 2 + cursor[start + 1]
        if not is_damaged:
            cursor[-4:] = crc32c(cursor[:-4])
        os.setxattr(*self.progress(hook), value.replace(text, cursor.hex().encode()))

    def test_failing_webhooks_hold_up_nothing_else(self):
        token = self.temporary_directory() / "token"
        token.write_text("sesame\r\n")
        good, hung, slow, moved = hooks = [
            self.webhook(), self.webhook(), self.webhook(timeout="1s"),
            self.webhook(token_file=token)]
        hung.status, slow.status, moved.status = None, None, 307
        with self.gateway(*hooks) as gateway:
            self.configure(gateway, *(hook.rule() for hook in hooks))
            self.put("a")
            wait_until(lambda: hung.requests and slow.requests[1:] and moved.requests[1:],
                       "the requests are repeated")
            self.put("b")
            for hook in good, slow, moved:
                hook.status = 200
                hook.wait_for("Put a", "Put b")
            self.assertEqual({(path, headers["Authorization"]) for path, headers in moved.requests},
                             {("/events?key=sesame", "Bearer sesame")})
            self.assertGreater(metric(gateway, "event_failures_total", moved), 0)
            self.assertIn("redirects are not followed", gateway.log())
            self.assertNotIn("sesame", gateway.log())

    def test_https_needs_a_trusted_certificate(self):
        certificate, key = (self.temporary_directory() / "pem" for _ in range(2))
        s3test.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                   "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test", "-addext",
                   "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        trusted, unknown = self.webhook(tls=tls, ca_file=certificate), self.webhook(tls=tls)
        with self.gateway(trusted, unknown) as gateway:
            self.configure(gateway, trusted.rule(), unknown.rule())
            self.put("a")
            trusted.wait_for("Put a")
            wait_until(lambda: re.search(f"{unknown.name}.*cert", gateway.log()), "the refusal")
            self.assertEqual(unknown.requests, [])

    def test_a_successor_sends_what_a_killed_gateway_has_not(self):
        hook = self.webhook()
        first = self.gateway(hook)
        self.configure(first, hook.rule())
        file = self.enterContext(open(self.directory / "still-open", "wb", buffering=0))
        file.write(b"1")
        os.fsync(file.fileno())
        self.put("sent")
        hook.wait_for("Put sent")
        hook.status = None
        wait_until(lambda: b"still-open" in os.getxattr(*self.progress(hook)), "a save")
        n_requests = len(hook.requests)
        self.put("in-flight")
        wait_until(lambda: hook.requests[n_requests:], "the request")
        first.process.kill()
        first.process.wait()
        self.delete("sent")
        hook.status, hook.settings["quiet"] = 200, "1s"
        with self.gateway(hook) as second:
            hook.wait_for("Put in-flight", "Delete sent", "Put still-open")
            self.assertEqual(metric(second, "event_gaps_total", hook), 0)

    def test_an_open_file_stays_unreported_after_a_restart_and_a_move(self):
        hook = self.webhook()
        first = self.gateway(hook)
        self.configure(first, hook.rule())
        (self.directory / "old").mkdir()
        with open(self.directory / "old/upload", "wb", buffering=0) as file:
            file.write(b"1")
            os.fsync(file.fileno())
            self.put("sent")
            wait_until(lambda: b"old/upload" in os.getxattr(*self.progress(hook)), "a save")
            first.process.kill()
            first.process.wait()
            self.enterContext(self.gateway(hook))
            (self.directory / "old").rename(self.directory / "new")
            hook.wait_for("Delete old/upload")
            self.put("later")
            hook.wait_for("Put later")
            self.assertNotIn("Put new/upload", hook.events())
        hook.wait_for("Put new/upload")

    def with_clock(self, seconds):
        """The prefix of a command whose clock is off, by less than the cluster corrects."""
        path = self.temporary_directory() / "clock"
        path.write_bytes(struct.pack("q", seconds))
        return ["env", f"LD_PRELOAD={s3test.BUILD}/tests/mount/libskew_clock.so",
                f"GABION_TEST_CLOCK_SKEW={path}",
                f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:verify_asan_link_order=0"]

    def test_a_gateway_whose_clock_is_behind_reports_what_a_moved_directory_has_lost(self):
        hook = self.webhook()
        gateway = self.enterContext(self.gateway(hook, prefix=self.with_clock(-1)))
        self.configure(gateway, hook.rule())
        self.put("old/key")
        hook.wait_for("Put old/key")
        with paused(gateway, hook):
            (self.directory / "old").rename(self.directory / "new")
            self.delete("new/key")
        hook.wait_for("Delete old/key")

    def test_an_open_file_in_a_directory_that_a_fast_clock_has_moved_is_not_reported(self):
        hook = self.webhook()
        gateway = self.enterContext(self.gateway(hook))
        self.configure(gateway, hook.rule())
        ahead = self.temporary_directory()
        source = f"{os.environ['GABION_CLUSTER']}:{s3test.BUCKETS}/{self.bucket}"
        subprocess.run([*self.with_clock(1), s3test.BUILD / "fusefs/gabion-fusefs", source, ahead,
                        "-o", f"nosharecache,identity={os.environ.get('GABION_IDENTITY', 'none')}"],
                       check=True)
        self.addCleanup(subprocess.run, ["fusermount3", "-u", ahead], check=True)
        (self.directory / "old").mkdir()
        with paused(gateway, hook):
            (ahead / "old").rename(ahead / "new")
            file = self.enterContext(open(self.directory / "new/upload", "wb", buffering=0))
            os.fsync(file.fileno())
        self.put("later")
        hook.wait_for("Put later")
        self.assertNotIn("Put new/upload", hook.events())
        file.close()
        hook.wait_for("Put new/upload")

    def test_a_file_that_a_command_has_left_unfinished_is_not_reported(self):
        hook = self.webhook(quiet="1s")
        self.configure(self.enterContext(self.gateway(hook)), hook.rule())
        source = s3test.MOUNTED_BUCKETS.parent / self.bucket
        source.mkdir()
        (source / "large").write_bytes(os.urandom(3 << 20))
        gabion("snapshot", "create", source, "one")
        stream, target = gabion("send", f"{source}@one"), f"{s3test.BUCKETS}/{self.bucket}/copy"
        gabion("receive", target, input=stream[:2 << 20], check=False)
        self.assertTrue((self.directory / "copy/large").exists())
        with open(self.directory / "open", "wb", buffering=0) as file:
            file.write(b"1")
            hook.wait_for("Put open")
        self.assertNotIn("Put copy/large", hook.events())
        gabion("receive", target, input=stream)
        hook.wait_for("Put copy/large")

    def test_a_moved_directory_loses_the_keys_that_a_command_has_vacated(self):
        """The second name of the new file is filled only after the end of the stream."""
        hook = self.webhook(quiet="1s")
        self.configure(self.enterContext(self.gateway(hook)), hook.rule())
        source, target = (top / self.bucket for top in (s3test.MOUNTED_BUCKETS.parent,
                                                        s3test.MOUNTED_BUCKETS))
        (source / "old").mkdir(parents=True)
        for name in "one", "two":
            (source / "old" / name).write_bytes(b"1")
        gabion("snapshot", "create", source, "first")
        gabion("receive", target / "copy", input=gabion("send", f"{source}@first"))
        hook.wait_for("Put copy/old/one", "Put copy/old/two")
        new = (source / "old").rename(source / "new")
        for name in "one", "two":
            (new / name).unlink()
        (new / "one").write_bytes(os.urandom(3 << 20))
        os.link(new / "one", new / "two")
        gabion("snapshot", "create", source, "second")
        stream = gabion("send", f"{source}@second", "--since", "first")
        with subprocess.Popen([s3test.BUILD / "ctl/gabion", "receive", target / "copy"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as receiver:
            receiver.stdin.write(stream[:2 << 20])
            hook.wait_for("Delete copy/old/one", "Delete copy/old/two")
            receiver.stdin.write(stream[2 << 20:])
        hook.wait_for("Put copy/new/one", "Put copy/new/two")
        self.assertEqual((receiver.returncode, hook.n_gaps), (0, 0))

    def test_a_departed_directory_loses_the_keys_of_its_earlier_names(self):
        hook = self.webhook()
        gateway = self.enterContext(self.gateway(hook))
        self.configure(gateway, hook.rule())
        self.put("a/key")
        hook.wait_for("Put a/key")
        with paused(gateway, hook):
            renamed = (self.directory / "a").rename(self.directory / "b")
            shutil.rmtree(renamed.rename(s3test.MOUNTED_BUCKETS.parent / self.bucket))
        hook.wait_for("Delete a/key")

    def test_a_name_that_two_directories_have_had_is_traced_to_both(self):
        hook = self.webhook()
        gateway = self.enterContext(self.gateway(hook))
        self.configure(gateway, hook.rule())
        self.put("a/one")
        self.put("b/two")
        hook.wait_for("Put a/one", "Put b/two")
        with paused(gateway, hook):
            for old, new in ("a", "current"), ("current", "former"), ("b", "current"):
                (self.directory / old).rename(self.directory / new)
            (self.directory / "former/one").unlink()
            (self.directory / "current/two").unlink()
        hook.wait_for("Delete a/one", "Delete b/two")

    def test_waiting_events_outlast_their_files_and_their_bucket(self):
        hook = self.webhook()
        with self.gateway(hook) as first:
            self.configure(first, hook.rule())
            with paused(first, hook):
                self.put("a/key")
                (self.directory / "a").rename(self.directory / "b")
                shutil.rmtree(self.directory / "b")
                self.s3.delete_bucket(Bucket=self.bucket)
                self.s3.create_bucket(Bucket=self.bucket)
                self.put("before")
                with self.gateway(hook) as second:
                    self.configure(second, hook.rule())
                    self.put("after")
                    self.configure(second, hook.rule(prefix="end"))
                shutil.rmtree(self.directory)
                self.s3.create_bucket(Bucket=self.bucket)
            self.configure(first, hook.rule())
            self.put("end")
            wanted = {"Put a/key", "Delete a/key", "Delete b/key", "Put after", "Put end"}
            hook.wait_for(*wanted)
        self.assertEqual(set(hook.events()), wanted)

    def test_a_mount_removes_buckets_while_no_gateway_runs(self):
        hook = self.webhook()
        removed, renamed = buckets = self.bucket, self.new_bucket()
        with self.gateway(hook) as gateway:
            for self.bucket in buckets:
                self.configure(gateway, hook.rule())
        for self.bucket in buckets:
            self.put("a/b")
        top = s3test.MOUNTED_BUCKETS
        shutil.rmtree(top / removed)
        shutil.rmtree((top / renamed).rename(top / f"{renamed}-old"))
        self.s3.create_bucket(Bucket=self.bucket)
        self.put("unwatched")
        with self.gateway(hook) as gateway:
            hook.wait_for("Put a/b")
            self.wait_until_unused(gateway, hook)
        names = [record["s3"]["bucket"]["name"] for record in hook.records]
        self.assertEqual(set(zip(names, hook.events())), {
            (f"{renamed}-old", "Delete a/b"), (renamed, "Delete a/"),
            *((name, f"{event} a/b") for name in buckets for event in ("Put", "Delete"))})
        self.assertEqual((hook.n_gaps, os.listdir(self.progress(hook)[0])), (0, []))

    def test_the_events_of_a_failing_webhook_outlast_the_feed(self):
        hook = self.webhook()
        hook.status = None
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
            for key in "first", "second", "last":
                self.put(key)
                self.delete(key)
            wait_until(lambda: sum(file.read_bytes().count(b"\0last\0")
                                   for file in self.queue(hook)) >= 2, "the events are stored")
        self.lose_cursor(hook)
        hook.status, hook.refused = 200, b'"last"'
        with self.gateway(hook):
            wait_until(lambda: hook.last_refused, "the refusal")
            wait_until(lambda: self.is_place_noted(hook), "the sender has stored its place")
        hook.refused = None
        with self.gateway(hook):
            wait_until(lambda: hook.n_gaps and not self.queue(hook), "all is sent")
        self.assertEqual(hook.events(), [f"{event} {key}" for key in ("first", "second", "last")
                                         for event in ("Put", "Delete")])

    def test_a_full_queue_grows_no_further(self):
        hook = self.webhook(queue_size="4K")
        hook.status = 503
        for key in "a", "b":
            with self.gateway(hook) as gateway:
                self.configure(gateway, hook.rule())
                self.put(key)
                wait_until(lambda: self.queue(hook), "an event is stored")
                self.delete(key)
                wait_until(lambda: "reached queue_size" in gateway.log(), "the queue is full")
        self.assertEqual(len(self.queue(hook)), 1)
        hook.status = 200
        with self.gateway(hook):
            hook.wait_for("Put a", "Delete a", "Put b", "Delete b")
        self.assertEqual(hook.n_gaps, 0)

    def test_a_missing_file_of_the_queue_is_a_gap(self):
        losses = {self.webhook(): lost for lost in ({0}, {1}, {2}, {0, 1, 2}, set())}
        for hook in losses:
            hook.status = 503
        with self.gateway(*losses) as gateway:
            self.configure(gateway, *(hook.rule() for hook in losses))
            for number in range(3):
                self.put(str(number))
                wait_until(lambda: all(self.queue(hook)[number:] for hook in losses),
                           "the event is stored")
            wait_until(lambda: all(map(self.is_last_file_noted, losses)), "the bounds are stored")
        for hook, lost in losses.items():
            files = self.queue(hook)
            for number in lost:
                files[number].unlink()
            hook.status = 200
        for key in "end", "restarted":
            self.put(key)
            with self.gateway(*losses):
                for hook, lost in losses.items():
                    hook.wait_for(f"Put {key}", *(f"Put {number}" for number in {0, 1, 2} - lost))
                    self.assertEqual(hook.n_gaps, 1 if lost else 0, lost)

    def test_a_move_has_the_keys_of_its_time(self):
        """Later changes neither hide old keys from the reader, nor show it some that never were."""
        cases = {
            "mv a b; echo >b/new": "-a/sub/key +b/sub/key +b/new",
            "mv a b; mv b c; mv x c/x": "-a/sub/key +b/sub/key -b/sub/key +c/sub/key -x/j +c/x/j",
            "mv a b; mv b/sub c; mkdir -p a/sub": "-a/sub/key +b/sub/key -b/sub/key +c/key",
            "mv a b; ln -sfn j b/sub/key": "-a/sub/key -b/sub/key",
            "mv a $OUT/a; mv $OUT/a/sub $OUT/sub; rm $OUT/sub/key": "-a/sub/key",
            "exchange a x; rm x/sub/key": "-a/sub/key +a/j -x/j -x/sub/key",
        }
        exchange = ("import ctypes, sys; "
                    "sys.exit(ctypes.CDLL(None).renameat2(-100, b'$1', -100, b'$2', 2))")
        hook = self.webhook()
        gateway = self.enterContext(self.gateway(hook))
        self.configure(gateway, hook.rule())
        outside = s3test.MOUNTED_BUCKETS.parent / self.bucket
        outside.mkdir()
        expected = set()
        for n in range(len(cases)):
            for key in f"{n}/a/sub/key", f"{n}/x/j":
                self.put(key)
                expected.add(f"Put {key}")
        hook.wait_for(*expected)
        with paused(gateway, hook):
            for n, (commands, events) in enumerate(cases.items()):
                s3test.run("bash", "-ec", f'exchange() {{ python3 -c "{exchange}"; }}; {commands}',
                           cwd=self.directory / str(n), env=os.environ | {"OUT": str(outside)})
                expected |= {f"{'Put' if event[0] == '+' else 'Delete'} {n}/{event[1:]}"
                             for event in events.split()}
        self.put("end")
        hook.wait_for("Put end")
        hook.wait_for(*expected)
        self.assertEqual((set(hook.events()) ^ expected, hook.n_gaps), ({"Put end"}, 0))

    def test_a_large_directory_changes_after_its_move(self):
        hook = self.webhook()
        (self.directory / "a").mkdir()
        names = [f"{n:04}" for n in range(1100)]
        for name in names:
            (self.directory / "a" / name).touch()
        gateway = self.enterContext(self.gateway(hook))
        self.configure(gateway, hook.rule(["s3:ObjectRemoved:*"], prefix="a/", suffix="0"))
        self.put("a/first0")
        self.delete("a/first0")
        hook.wait_for("Delete a/first0")
        with paused(gateway, hook):
            moved = (self.directory / "a").rename(self.directory / "b")
            for name in names[::20]:
                (moved / name).rename(moved / f"{name}-0")
        self.put("a/last0")
        self.delete("a/last0")
        expected = [f"Delete a/{name}" for name in [*names[::10], "first0", "last0"]]
        hook.wait_for(*expected)
        self.assertCountEqual(hook.events(), expected)

    def test_a_conversion_after_a_move_is_a_gap(self):
        hook = self.webhook()
        self.put("a/key")
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
        moved = (self.directory / "a").rename(self.directory / "b")
        gabion("volume", "convert", moved, "--yes")
        with self.gateway(hook):
            wait_until(lambda: hook.n_gaps, "the gap is reported")

    def test_former_rules_apply_to_waiting_events(self):
        hook = self.webhook()
        with self.gateway(hook) as first:
            self.configure(first, hook.rule())
            with paused(first, hook), self.gateway(hook) as second:
                self.put("mount")
                shutil.rmtree(self.directory)
                self.s3.create_bucket(Bucket=self.bucket)
                for number, prefixes in enumerate(["a", "b", ""]):
                    self.configure(second, *(hook.rule(prefix=prefix) for prefix in prefixes))
                    self.put(f"a/{number}")
                    self.put(f"b/c/{number}")
                self.configure(second, hook.rule())
                first.process.terminate()
            first.process.wait(s3test.TIMEOUT)
        shutil.rmtree((self.directory / "b").rename(s3test.MOUNTED_BUCKETS.parent / self.bucket))
        for number in range(3):
            self.delete(f"a/{number}")
        self.s3.delete_bucket(Bucket=self.bucket)
        wanted = {"Put mount", "Delete mount", "Put a/0", "Put b/c/1", "Delete b/", "Delete b/c/",
                  *(f"Delete {top}/{number}" for top in ("a", "b/c") for number in range(3))}
        with self.gateway(hook) as gateway:
            hook.wait_for(*wanted)
            self.wait_until_unused(gateway, hook)
        self.assertEqual(set(hook.events()), wanted)
        self.assertEqual(os.listdir(self.progress(hook)[0]), [])

    def test_only_the_chosen_statuses_drop_an_event(self):
        hook = self.webhook(drop_on="400, 422")
        hook.status = 404
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
            self.put("bad\n")
            wait_until(lambda: hook.requests[1:], "the request is repeated")
            hook.status = 422
            wait_until(lambda: metric(gateway, "events_dropped_total", hook), "it is dropped")
            hook.status = 200
            self.put("good")
            hook.wait_for("Put good")
            self.assertEqual(set(hook.events()), {"Put good"})
            self.assertRegex(gateway.log(), f"dropped an event.*{self.bucket}/bad%0A")

    def test_a_copy_of_a_bucket_starts_an_unused_webhook(self):
        hook = self.webhook()
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
        s3test.run("cp", "-a", self.directory, f"{self.directory}-copy")
        shutil.rmtree(self.progress(hook)[0])
        self.bucket += "-copy"
        self.put("a")
        with self.gateway(hook):
            hook.wait_for("Put a")
        self.assertEqual(hook.records[0]["s3"]["bucket"]["name"], self.bucket)

    def test_a_gap_is_reported_and_new_objects_are_found(self):
        lost, damaged = hooks = self.webhook(), self.webhook()
        with self.gateway(*hooks) as gateway:
            self.configure(gateway, lost.rule(), damaged.rule())
        self.put_parts("a/b", [b"1"])
        self.lose_cursor(lost)
        self.lose_cursor(damaged, is_damaged=True)
        with self.gateway(*hooks) as gateway:
            for hook in hooks:
                hook.wait_for("CompleteMultipartUpload a/b")
                wait_until(lambda: metric(gateway, "event_gaps_total", hook), "the gap counts")
                self.assertRegex(gateway.log(), f"has a gap.*{hook.name}")
                self.assertGreater(hook.n_gaps, 0)
                self.assertGreater(metric(gateway, "event_gap_timestamp_seconds", hook), 0)

    def test_a_loss_is_reported_although_the_bucket_is_gone(self):
        lost, truncated = hooks = self.webhook(), self.webhook()
        truncated.status = 503
        with self.gateway(*hooks) as gateway:
            self.configure(gateway, lost.rule(), truncated.rule())
            self.put("a")
            wait_until(lambda: self.queue(truncated), "the event is stored")
        shutil.rmtree(self.directory)
        self.lose_cursor(lost)
        os.truncate(self.queue(truncated)[0], 0)
        truncated.status = 200
        with self.gateway(*hooks):
            wait_until(lambda: lost.n_gaps and truncated.n_gaps, "the gaps are reported")
            truncated.wait_for("Delete a")


if __name__ == "__main__":
    s3test.main()
