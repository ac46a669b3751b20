"""The gateway as a server: raw HTTP, addressing, HTTPS, limits, logs and its life cycle."""
import concurrent.futures
import contextlib
import hashlib
import http.client
import json
import os
import pathlib
import re
import select
import signal
import socket
import ssl
import subprocess
import tempfile
import urllib.parse
import xml.etree.ElementTree

import s3test
from s3test import MIB, TIMEOUT, request, wait_until

PROGRAM = s3test.BUILD / "gateway/gabion-s3"


def read_response(connection):
    response = http.client.HTTPResponse(connection)
    response.begin()
    return s3test.Response(response.status, response.headers, response.read())


def is_refused(port):
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) != 0


class ServerTestCase(s3test.TestCase):
    def send_head(self, url, headers, method="PUT"):
        """Send the head of a request, and return the socket."""
        parts = urllib.parse.urlsplit(url)
        connection = socket.create_connection((parts.hostname, parts.port), TIMEOUT)
        self.enterContext(connection)
        lines = [f"{method} {url.partition(parts.netloc)[2]} HTTP/1.1", f"Host: {parts.netloc}"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        connection.sendall("\r\n".join([*lines, "", ""]).encode())
        return connection

    def announce_upload(self, path, body, endpoint=s3test.ENDPOINT, user=None):
        headers = {"Content-Length": str(len(body)), "Expect": "100-continue"}
        headers = s3test.sign(user or self.user, "PUT", endpoint + path, headers, body)
        return self.send_head(endpoint + path, headers)

    def begin_upload(self, key, body, endpoint=s3test.ENDPOINT):
        """Send all but the last byte, once the handler has begun to read."""
        connection = self.announce_upload(f"/{self.bucket}/{key}", body, endpoint)
        go_ahead = b"HTTP/1.1 100 Continue\r\n\r\n"
        with connection.makefile("rb") as stream:
            self.assertEqual(stream.read(len(go_ahead)), go_ahead)
        connection.sendall(body[:-1])
        return connection


class Protocol(ServerTestCase):
    def test_a_refusal_comes_instead_of_100_continue(self):
        for path, user, status in [(f"/{self.bucket}/key", s3test.other_user(), b"403"),
                                   ("/no-such-bucket/key", self.user, b"404")]:
            with self.announce_upload(path, b"body", user=user).makefile("rb") as stream:
                self.assertEqual(stream.readline().split()[1], status)

    def test_a_refusal_reaches_a_client_that_does_not_wait(self):
        response = request("PUT", f"/{self.bucket}/key", body=bytes(32 * MIB))
        self.assertError(response, 403, "AccessDenied")

    def test_what_is_not_implemented_changes_nothing(self):
        self.put("key", b"old")
        key = f"/{self.bucket}/key"
        for method, target, headers in [
                ("DELETE", f"/{self.bucket}?replication", {}),
                ("PUT", f"/{self.bucket}?website", {}),
                ("POST", f"{key}?select", {}),
                ("PUT", key, {"x-amz-server-side-encryption": "aws:kms"}),
                ("PUT", key, {"x-amz-website-redirect-location": "/"}),
                ("PUT", key, {"x-amz-write-offset-bytes": "3"}),
                ("PUT", f"/{self.bucket}-new", {"x-amz-mfa": "1 2"})]:
            with self.subTest(target=target, headers=headers):
                self.assertError(request(method, target, headers, user=self.user),
                                 501, "NotImplemented")
        self.assertEqual(self.get("key"), b"old")

    def test_a_form_cannot_request_encryption_in_a_header(self):
        self.open_to_all()
        bucket = self.bucket
        part = b'--B\r\nContent-Disposition: form-data; name="%s"\r\n\r\nvalue\r\n'
        headers = {"Content-Type": "multipart/form-data; boundary=B",
                   "x-amz-server-side-encryption": "AES256"}
        response = request("POST", f"/{bucket}", headers, part % b"key" + part % b"file" + b"--B--")
        self.assertError(response, 501, "NotImplemented")

    def test_a_raw_nul_does_not_shorten_the_key(self):
        self.open_to_all()
        bucket = self.bucket
        connection = self.send_head(f"{s3test.ENDPOINT}/{bucket}/a\0b", {"Content-Length": "0"})
        if connection.recv(1, socket.MSG_PEEK):  # libmicrohttpd 1.0 closes the connection instead
            self.assertError(read_response(connection), 400, "InvalidURI")
        self.assertEqual(self.s3.list_objects_v2(Bucket=bucket)["KeyCount"], 0)

    def test_an_empty_upload_that_expects_continue_ends_its_connection(self):
        self.open_to_all()
        bucket = self.bucket
        response = read_response(self.send_head(f"{s3test.ENDPOINT}/{bucket}/empty",
                                                {"Content-Length": "0", "Expect": "100-continue"}))
        self.assertEqual((response.status, response.headers["Connection"]), (200, "close"))

    def test_an_error_is_well_formed_whatever_the_key(self):
        response = request("GET", f"/{self.bucket}/%3Ca%26%01%EF%BF%BE%EF%BF%BF", user=self.user)
        error = xml.etree.ElementTree.fromstring(response.body)
        self.assertEqual([error.findtext(name) for name in ["Code", "Key", "RequestId"]],
                         ["NoSuchKey", "<a&?\ufffd\ufffd", response.headers["x-amz-request-id"]])

    def test_limits_are_s3_errors(self):
        self.assertError(request("GET", "/", {"X-Large": "x" * 33000}),
                         400, "RequestHeaderSectionTooLarge")
        self.assertError(request("GET", f"/{self.bucket}/{'k' * 1025}"), 400, "KeyTooLongError")
        self.assertError(request("GET", f"/{self.bucket}/a%00"), 400, "InvalidURI")
        self.assertError(request("POST", f"/{self.bucket}?delete", body=bytes(3 * MIB),
                                 user=self.user), 400, "MaxMessageLengthExceeded")
        connection = self.send_head(f"{s3test.ENDPOINT}/{self.bucket}/key",
                                    {"Content-Length": "0", "Transfer-Encoding": "chunked"})
        self.assertError(read_response(connection), 400, "BadRequest")


class Options(ServerTestCase):
    def test_virtual_hosts(self):
        host = {"Host": f"{self.bucket}.s3.test"}
        with s3test.Gateway("--domain", "s3.test") as gateway:
            put = request("PUT", "/-/health", host, b"a key", self.user, gateway.endpoint)
            got = request("GET", "/-/health", host, b"", self.user, gateway.endpoint)
            health = request("GET", "/-/health", endpoint=gateway.endpoint)
        self.assertEqual((put.status, got.body, health.body), (200, b"a key", b"ok\n"))
        self.assertEqual(self.keys(), ["-/health"])

    def test_https(self):
        directory = self.temporary_directory()
        certificate, key = directory / "crt", directory / "key"
        s3test.run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                   "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test", "-addext",
                   "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key)
        body = os.urandom(2 * MIB)
        with s3test.Gateway("--tls-certificate", certificate, "--tls-key", key) as gateway:
            with contextlib.closing(s3test.client(self.user, gateway.endpoint,
                                                  str(certificate))) as s3:
                s3.put_object(Bucket=self.bucket, Key="key", Body=body, ChecksumAlgorithm="CRC32")
                self.assertTrue(s3.get_object(Bucket=self.bucket, Key="key")["Body"].read() == body)

            self.allow_public()
            self.s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": {
                "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "*",
                "Condition": {"NumericGreaterThan": {"s3:TlsVersion": 1.2}}}}))
            for version, status in (ssl.TLSVersion.TLSv1_2, 403), (ssl.TLSVersion.TLSv1_3, 200):
                context = ssl.create_default_context(cafile=certificate)
                context.maximum_version = version
                with contextlib.closing(http.client.HTTPSConnection(
                        "127.0.0.1", gateway.port, timeout=TIMEOUT, context=context)) as connection:
                    connection.request("HEAD", f"/{self.bucket}/key")
                    self.assertEqual(connection.getresponse().status, status)

    def test_access_log_and_metrics(self):
        log = self.temporary_directory() / "access.log"
        with s3test.Gateway("--access-log", log, "--metrics", "127.0.0.1:0") as gateway:
            url = s3test.client(self.user, gateway.endpoint).generate_presigned_url(
                "put_object", {"Bucket": self.bucket, "Key": "a b\nstatus=1"})
            self.assertEqual(request("PUT", url, body=b"12345").status, 200)
            self.assertRegex(
                wait_until(log.read_text, "the request is logged"),
                rf"\A\S+Z request=\w+ client=127.0.0.1 user={self.user.name} method=PUT "
                rf"operation=PutObject bucket={self.bucket} key=a%20b%0Astatus%3D1 status=200 "
                r"received=5 sent=0 ms=[\d.]+\n\Z")

            log.unlink()
            gateway.process.send_signal(signal.SIGHUP)
            wait_until(log.exists, "the log is reopened")
            wait_until(lambda: request("GET", "/", endpoint=gateway.endpoint)
                       and "status=403 error=AccessDenied" in log.read_text(), "it is written")

            port = re.search(r"serving metrics .*port=(\d+)", gateway.log())[1]
            page = request("GET", f"http://127.0.0.1:{port}/metrics").body.decode()
        self.assertIn('gabion_s3_request_seconds_count{operation="PutObject"} 1\n', page)
        self.assertIn('gabion_s3_errors_total{code="AccessDenied"} ', page)
        self.assertIn("gabion_s3_received_bytes_total 5\n", page)
        self.assertIn("gabion_s3_healthy ", page)

    def test_the_access_log_names_what_is_not_implemented(self):
        log = self.temporary_directory() / "access.log"
        operations = {"GetBucketWebsite": ("GET", "?website"),
                      "DeleteBucketReplication": ("DELETE", "?replication"),
                      "GetBucketMetricsConfiguration": ("GET", "?metrics&id=a"),
                      "ListBucketMetricsConfigurations": ("GET", "?metrics"),
                      "SelectObjectContent": ("POST", "/key?select&select-type=2"),
                      "Unknown": ("PATCH", "/key")}
        with s3test.Gateway("--access-log", log) as gateway:
            for method, target in operations.values():
                request(method, f"/{self.bucket}{target}", endpoint=gateway.endpoint)
        self.assertCountEqual(re.findall(r"operation=(\w+)", log.read_text()), operations)

    def test_parallel_transfers_stay_within_the_memory(self):
        limit, n_uploads = 136 * MIB, 64
        body = os.urandom(s3test.sized(3, 16) * MIB)
        with s3test.Gateway("--memory", str(limit)) as gateway, \
                concurrent.futures.ThreadPoolExecutor(n_uploads) as pool:
            connections = list(pool.map(lambda i: self.begin_upload(i, body, gateway.endpoint),
                                        range(n_uploads)))
            for connection in connections:
                connection.sendall(body[-1:])
            etags = {read_response(connection).headers["ETag"] for connection in connections}
            sizes = set(pool.map(lambda i: len(request(
                "GET", f"/{self.bucket}/{i}", user=self.user, endpoint=gateway.endpoint).body),
                range(n_uploads)))
            process = pathlib.Path(f"/proc/{gateway.process.pid}")
            peak = int(re.search(r"VmHWM:\s*(\d+)", (process / "status").read_text())[1]) << 10
            is_sanitized = b"__asan_init" in (process / "exe").read_bytes()
        self.assertEqual(etags, {f'"{hashlib.md5(body).hexdigest()}"'})
        self.assertEqual(sizes, {len(body)})
        if not is_sanitized:
            self.assertLess(peak, limit)


class StalledClients(ServerTestCase):
    """No timeout ends the stalled requests: the gateway must cut them to make room."""

    def setUp(self):
        super().setUp()
        self.open_to_all()
        self.endpoint = self.enterContext(s3test.Gateway(
            "--max-connections", "8", "--idle-timeout", "1h")).endpoint

    def stall(self, method, target, user, n_sent):
        url = f"{self.endpoint}/{self.bucket}{target}"
        headers = {"Content-Length": str(2 * MIB)}
        connection = self.send_head(url, s3test.sign(user, method, url, headers) if user
                                    else headers, method)
        connection.sendall(b" " * n_sent)

    def test_uploads_make_room_for_the_health_check(self):
        for user in [self.user] * 8 + [None] * 8:
            self.stall("PUT", "/key", user, 1)
        self.assertEqual(request("GET", "/-/health", endpoint=self.endpoint).status, 200)

    def test_anonymous_requests_get_a_quarter_of_the_connections(self):
        headers = {"Content-Length": "1", "Expect": "100-continue"}
        connections = []
        for _ in range(3):
            connections.append(self.send_head(f"{self.endpoint}/{self.bucket}/key", headers))
            self.assertIn(b" 100 ", connections[-1].recv(100))
        cut, _, _ = select.select(connections[:2], [], [], TIMEOUT)
        self.assertEqual({connection.recv(100) for connection in cut}, {b""})

    def test_xml_bodies_release_their_memory(self):
        for user in [self.user] * 3 + [None] * 2:
            self.stall("POST", "?delete", user, 10000)
        self.put("key")
        body = b"<Delete><Object><Key>key</Key></Object></Delete>".ljust(2 * MIB)
        response = request("POST", f"/{self.bucket}?delete", {}, body, self.user, self.endpoint)
        self.assertEqual((response.status, self.keys()), (200, []))


class LifeCycle(ServerTestCase):
    def test_a_stop_lets_an_upload_finish(self):
        with s3test.Gateway("--shutdown-timeout", "1h") as gateway:
            connection = self.begin_upload("key", b"body", gateway.endpoint)
            gateway.process.terminate()
            wait_until(lambda: is_refused(gateway.port), "new connections are refused")
            connection.sendall(b"y")
            self.assertEqual(read_response(connection).status, 200)
            gateway.process.wait(TIMEOUT)
        self.assertEqual(self.get("key"), b"body")

    def test_a_stop_aborts_a_stalled_upload(self):
        with s3test.Gateway("--shutdown-timeout", "100ms", "--idle-timeout", "1h") as gateway:
            self.begin_upload("dir/key", bytes(5 * MIB), gateway.endpoint)
        self.assertEqual(list(self.directory.iterdir()), [])

    def test_a_gateway_waits_for_its_cluster(self):
        unused = self.enterContext(socket.socket())
        unused.bind(("127.0.0.1", 0))
        log = pathlib.Path(self.enterContext(tempfile.NamedTemporaryFile()).name)
        with log.open("w") as output:
            process = subprocess.Popen(
                [PROGRAM, "--cluster", f"127.0.0.1:{unused.getsockname()[1]}", "--timeout", "200ms",
                 "--listen", "127.0.0.1:0"], stderr=output)
        self.addCleanup(process.kill)
        wait_until(lambda: "waiting for the cluster" in log.read_text(), "it has tried to connect")
        endpoint = "http://127.0.0.1:" + re.search(r"listening .*port=(\d+)", log.read_text())[1]
        self.assertEqual(request("GET", "/-/health", endpoint=endpoint).status, 503)
        self.assertError(request("GET", "/", endpoint=endpoint), 503, "ServiceUnavailable")
        process.terminate()
        self.assertEqual(process.wait(TIMEOUT), 0)

    def test_a_failure_to_start_is_explained(self):
        taken = urllib.parse.urlsplit(s3test.ENDPOINT).netloc
        for options, status, complaint in [
                (["--memory", "1M"], 1, "--memory"),
                (["--listen", taken], 2, taken),
                (["--tls-certificate", __file__, "--tls-key", __file__], 2, "PEM"),
                (["--access-log", "/"], 2, "access log")]:
            result = subprocess.run([PROGRAM, "--cluster", os.environ["GABION_CLUSTER"],
                                     "--listen", "127.0.0.1:0", *options],
                                    capture_output=True, text=True, timeout=TIMEOUT)
            self.assertEqual((result.returncode, complaint in result.stderr), (status, True),
                             result.stderr)


if __name__ == "__main__":
    s3test.main()
