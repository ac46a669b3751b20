"""One large object: uploads in one request and in parts, downloads in ranges and in one request.

All downloaded bytes are compared. The server's files leave the page cache before each download.
"""
import contextlib
import os
import random
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmark.s3.bucket import Bucket, xml_text
from benchmark.s3.connection import Connection
from benchmark.s3.stopwatch import Stopwatch
from benchmark.workloads import MIB, Row

KEY = "large"
WHOLE_KEY = "whole"
PART_MIB = 8
PART_SIZE = PART_MIB * MIB
N_CONNECTIONS = 4
SHIFT = 4099  # part i starts at byte i * SHIFT of the noise, so no two parts are equal


class LargeObject:
    def __init__(self, bucket: Bucket, n_parts: int) -> None:
        self.bucket = bucket
        self.parts = range(n_parts)
        self.noise = random.Random(1).randbytes(PART_SIZE + n_parts * SHIFT)

    def for_each_part(self, work: Callable[[Connection, int], None]) -> None:
        """Distribute the parts over N_CONNECTIONS threads, each with one connection."""
        remaining = iter(self.parts)

        def run_thread(_: int) -> None:
            with Connection(self.bucket.port) as connection:
                for part in remaining:
                    work(connection, part)

        with ThreadPoolExecutor(N_CONNECTIONS) as threads:
            list(threads.map(run_thread, range(N_CONNECTIONS)))

    def body_of(self, part: int) -> memoryview:
        return memoryview(self.noise)[part * SHIFT:][:PART_SIZE]

    def put_whole(self) -> None:
        with Connection(self.bucket.port) as connection:
            size = len(self.parts) * PART_SIZE
            connection.send(self.bucket.request("PUT", WHOLE_KEY, length=size))
            for part in self.parts:
                connection.socket.sendall(self.body_of(part))
            connection.await_body()

    def upload(self) -> float:
        """Return the milliseconds that CompleteMultipartUpload took."""
        upload_id = xml_text(self.bucket.call("POST", KEY, {"uploads": ""})[0], "UploadId")
        etags = {}

        def put_part(connection: Connection, part: int) -> None:
            query = {"partNumber": part + 1, "uploadId": upload_id}
            connection.call(self.bucket.request("PUT", KEY, query, PART_SIZE), self.body_of(part))
            etags[part] = connection.header("etag")

        self.for_each_part(put_part)
        parts = "".join(f"<Part><PartNumber>{part + 1}</PartNumber><ETag>{etag}</ETag></Part>"
                        for part, etag in sorted(etags.items()))
        xml = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        response, ms = self.bucket.call("POST", KEY, {"uploadId": upload_id}, xml)
        xml_text(response, "ETag")  # this operation can report an error with status 200
        return ms

    def get_range(self, connection: Connection, part: int) -> None:
        headers = {"range": f"bytes={part * PART_SIZE}-{(part + 1) * PART_SIZE - 1}"}
        self.download(connection, self.bucket.request("GET", KEY, headers=headers), [part])

    def get_whole(self) -> None:
        with Connection(self.bucket.port) as connection:
            self.download(connection, self.bucket.request("GET", WHOLE_KEY), self.parts)

    def download(self, connection: Connection, request: bytes, parts: Sequence[int]) -> None:
        """Compare the response with `parts` as it arrives."""
        connection.send(request)
        while not connection.receive():
            pass
        size = len(parts) * PART_SIZE
        if not connection.is_success() or int(connection.header("content-length")) != size:
            connection.fail(f"expected {size} bytes: {connection.head!r} {connection.data[:400]!r}")
        buffer = memoryview(bytearray(MIB))
        data = memoryview(connection.data)
        for part in parts:
            offset = 0
            while offset < PART_SIZE:
                if not data:
                    n_bytes = connection.socket.recv_into(buffer, min(MIB, PART_SIZE - offset))
                    data = buffer[:n_bytes]
                if not data or not self.noise.startswith(data, part * SHIFT + offset):
                    connection.fail(f"wrong or missing bytes in part {part + 1}")
                offset += len(data)
                data = buffer[:0]


def evict(directory: Path) -> None:
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(OSError), open(Path(folder, name)) as file:
                os.fdatasync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def large_object(bucket: Bucket, directory: Path, size_mib: int) -> Iterator[Row]:
    """`size_mib` is a multiple of PART_MIB. The rate of an upload includes its completion."""
    large = LargeObject(bucket, size_mib // PART_MIB)
    size, megabytes = f"{size_mib:,} MiB", size_mib * MIB / 1e6

    stopwatch = Stopwatch()
    complete_ms = large.upload()
    yield stopwatch.row(f"PUT {size} in parts, {N_CONNECTIONS} connections", "MB/s", megabytes)
    yield Row("CompleteMultipartUpload", "ms", complete_ms)

    evict(directory)
    stopwatch = Stopwatch()
    large.put_whole()
    yield stopwatch.row(f"PUT {size} in one request", "MB/s", megabytes)

    evict(directory)
    stopwatch = Stopwatch()
    large.for_each_part(large.get_range)
    yield stopwatch.row(f"GET {size} in ranges, {N_CONNECTIONS} connections", "MB/s", megabytes)

    evict(directory)
    stopwatch = Stopwatch()
    large.get_whole()
    yield stopwatch.row(f"GET {size} in one request", "MB/s", megabytes)
    bucket.call("DELETE", KEY)
    bucket.call("DELETE", WHOLE_KEY)
