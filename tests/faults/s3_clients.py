"""Clients that work on a bucket's keys, through gateways or a mount, and record what they see."""
import collections
import contextlib
import errno
import http.client
import itertools
import os
import re
import threading
import time

from faults import s3_history
from faults.s3_history import ABSENT, ANY, DONE, REFUSED, UNKNOWN, Operation, Violation
from s3 import s3test

# Lower bounds of the sizes of writes: inline data, a single stripe, and several stripes.
SIZES = (100, 100, 100, 40_000, 40_000, 1_500_000)


class NoReply(Exception):
    """The gateway was killed, or reported a server error."""


class History:
    """The operations of one round, by key. Thread-safe."""

    def __init__(self):
        self.operations = collections.defaultdict(list)
        self.failures = []  # of requests and system calls
        self._numbers = itertools.count()
        self._lock = threading.Lock()

    def __len__(self):
        with self._lock:
            return sum(map(len, self.operations.values()))

    def new_value(self, rng, sizes=SIZES):
        with self._lock:
            return rng.choice(sizes) + next(self._numbers)

    def add(self, key, text, begin, *result):
        with self._lock:
            self.operations[key].append(Operation(text, begin, time.monotonic(), *result))

    def write(self, key, text, value, condition, attempt):
        """Record a write. `attempt()` returns its outcome, or None if it had no effect."""
        begin = time.monotonic()
        try:
            outcome = attempt()
        except (NoReply, OSError) as error:
            self.failures.append(f"{text} {key}: {error}")
            outcome = UNKNOWN
        if outcome is not None:
            self.add(key, text, begin, value, condition, outcome)


class S3Client:
    """`choose_endpoint(rng)` returns a gateway that is up."""

    def __init__(self, history, rng, bucket, choose_endpoint):
        self.history, self.rng, self.bucket = history, rng, bucket
        self.choose_endpoint = choose_endpoint
        self.seen = {}  # by key: the last value that was read, and its ETag

    def send(self, method, target, statuses, headers=None, body=b""):
        try:
            response = s3test.request(method, f"/{self.bucket}{target}", headers, body,
                                      s3test.main_user(), self.choose_endpoint(self.rng))
        except (OSError, http.client.HTTPException) as error:
            raise NoReply(repr(error)) from error
        if response.status >= 500:
            raise NoReply(f"{response.status} {s3test.error_code(response)}")
        if response.status not in statuses:
            raise Violation(f"{method} {target}: {response.status} {response.body[:300]}")
        return response

    def observe(self, key, text, begin, value, etag):
        self.history.add(key, text, begin, value)
        if value != ABSENT:
            s3_history.check_etag(value, etag)
            self.seen[key] = value, etag

    def get(self, key, method="GET"):
        begin = time.monotonic()
        response = self.send(method, f"/{key}", (200, 404))
        if response.status == 404:
            value = ABSENT
        elif method == "GET":
            value = s3_history.identify(response.body)
        else:
            value = int(response.headers["Content-Length"])
        self.observe(key, method, begin, value, response.headers["ETag"])

    def list(self, keys):
        begin = time.monotonic()
        body = self.send("GET", "?list-type=2", (200,)).body.decode().replace("&quot;", '"')
        entries = [dict(re.findall(r"<(Key|Size|ETag)>([^<]*)<", entry))
                   for entry in re.findall(r"<Contents>(.*?)</Contents>", body, re.DOTALL)]
        listed = [entry["Key"] for entry in entries]
        if listed != sorted(set(listed) & set(keys)):
            raise Violation(f"a listing has the keys {listed}")
        for key in keys:
            entry = entries[listed.index(key)] if key in listed else {"Size": ABSENT, "ETag": None}
            if key in listed and entry["Size"] == "0":
                raise Violation(f"{key} is listed as empty")
            self.observe(key, "LIST", begin, int(entry["Size"]), entry["ETag"])

    def put(self, key, condition=ANY, headers=None, sizes=SIZES):
        value = self.history.new_value(self.rng, sizes)
        outcomes = {200: DONE}
        if condition != ANY:
            outcomes |= {412: REFUSED, 409: None}  # 409: a conflict with another request
        if condition not in (ANY, ABSENT):
            outcomes[404] = REFUSED
        self.history.write(key, "PUT", value, condition, lambda: outcomes[
            self.send("PUT", f"/{key}", outcomes, headers, s3_history.content(value)).status])

    def create(self, key, sizes=SIZES):
        self.put(key, ABSENT, {"If-None-Match": "*"}, sizes)

    def swap(self, key):
        self.get(key)
        if key in self.seen:
            value, etag = self.seen[key]
            self.put(key, value, {"If-Match": etag})

    def upload(self, key):
        value = self.history.new_value(self.rng)
        started = self.send("POST", f"/{key}?uploads=", (200,)).body.decode()
        target = f"/{key}?uploadId={re.search('<UploadId>([^<]*)<', started)[1]}"
        part = self.send("PUT", f"{target}&partNumber=1", (200,), body=s3_history.content(value))
        parts = ("<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>"
                 f"<ETag>{part.headers['ETag']}</ETag></Part></CompleteMultipartUpload>")

        def complete():
            code = s3test.error_code(self.send("POST", target, (200,), body=parts.encode()))
            if code is not None:
                raise NoReply(code)
            return DONE

        self.history.write(key, "Complete", value, ANY, complete)

    def delete(self, key):
        self.history.write(key, "DELETE", ABSENT, ANY,
                           lambda: self.send("DELETE", f"/{key}", (204,)) and DONE)

    def step(self, keys, listed_keys):
        action = self.rng.choice((self.get, self.get, lambda key: self.get(key, "HEAD"),
                                  lambda _: self.list(listed_keys), self.put, self.create,
                                  self.swap, self.upload, self.delete, self.delete))
        try:
            action(self.rng.choice(keys))
        except NoReply as error:
            self.history.failures.append(str(error))


class MountClient:
    """Writes each file in `scratch` first, and then gives it the key's name."""

    def __init__(self, history, rng, directory, scratch):
        self.history, self.rng, self.directory = history, rng, directory
        self.new_file = scratch / "new"

    def get(self, key):
        begin = time.monotonic()
        try:
            value = s3_history.identify((self.directory / key).read_bytes())
        except FileNotFoundError:
            value = ABSENT
        self.history.add(key, "read", begin, value)

    def place(self, key, function, condition):
        value = self.history.new_value(self.rng)
        self.new_file.unlink(missing_ok=True)
        self.new_file.write_bytes(s3_history.content(value))

        def attempt():
            try:
                function(self.new_file, self.directory / key)
            except FileExistsError:
                return REFUSED
            except OSError as error:
                if error.errno in (errno.ENOENT, errno.ESTALE):
                    return None  # the key's directory does not exist
                raise
            return DONE

        self.history.write(key, function.__name__, value, condition, attempt)

    def delete(self, key):
        def attempt():
            with contextlib.suppress(FileNotFoundError):
                (self.directory / key).unlink()
            return DONE

        self.history.write(key, "unlink", ABSENT, ANY, attempt)

    def step(self, keys, _listed_keys):
        action = self.rng.choice((self.get, self.get, self.delete,
                                  lambda key: self.place(key, os.rename, ANY),
                                  lambda key: self.place(key, os.link, ABSENT)))
        try:
            action(self.rng.choice(keys))
        except OSError as error:
            if error.errno != errno.ESTALE:  # the file was replaced during the call
                self.history.failures.append(f"mount: {error}")
