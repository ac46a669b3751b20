"""Objects of 4 KiB under one prefix: PUT, GET, HEAD, listing and DELETE.

Requests are signed before the clock starts, and connections are kept open. The bytes of every GET
and the keys of the listing are compared. Caches are not dropped. The row "first GET" reads each
object once at most. The rows GET and HEAD repeat their keys, which a server may then have cached.
"""
import hashlib
import itertools
import math
import random
import select
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack

from benchmark.s3.bucket import Bucket, xml_text, xml_texts
from benchmark.s3.connection import TIMEOUT_SECONDS, Connection, Failure
from benchmark.s3.stopwatch import Stopwatch
from benchmark.workloads import Row

SIZE = 4096
SHIFT = 64  # object i starts at byte i * SHIFT of the noise, so no two objects are equal

# A request with its body, and the expected body of the response (None accepts any).
Exchange = tuple[bytes, bytes | None]


def run_exchanges(connections: list[Connection], exchanges: Iterator[Exchange],
                  seconds: float) -> int:
    """Keep one request in flight per connection until the time or the exchanges run out.

    Return how many were completed. These are always the first ones.
    """
    by_fd = {connection.socket.fileno(): connection for connection in connections}
    expected: dict[int, bytes | None] = {}
    deadline = time.monotonic() + seconds
    n_done = 0

    def send_next(fd: int) -> None:
        if time.monotonic() < deadline and (exchange := next(exchanges, None)):
            request, expected[fd] = exchange
            by_fd[fd].send(request)
        else:
            epoll.unregister(fd)

    with select.epoll() as epoll:
        for fd in by_fd:
            epoll.register(fd, select.EPOLLIN)
            send_next(fd)
        while expected:
            events = epoll.poll(TIMEOUT_SECONDS)
            if not events:
                raise Failure(f"no response for {TIMEOUT_SECONDS} seconds")
            for fd, _ in events:
                connection = by_fd[fd]
                if connection.receive() and (body := connection.body()) is not None:
                    if expected.pop(fd) not in (None, body):
                        connection.fail("the bytes differ from those uploaded")
                    n_done += 1
                    send_next(fd)
    return n_done


def listing(bucket: Bucket, prefix: str, keys: list[str]) -> Iterator[Row]:
    """ListObjectsV2 in pages of the default size. The client's XML parsing is not timed."""
    query = {"list-type": "2", "prefix": prefix}
    listed, pages_ms = [], []
    while True:
        page, ms = bucket.call("GET", query=query)
        pages_ms.append(ms)
        listed += xml_texts(page, "Key")
        if xml_text(page, "IsTruncated") != "true":
            break
        query["continuation-token"] = xml_text(page, "NextContinuationToken")
    if listed != sorted(keys):
        raise Failure(f"the {len(listed)} listed keys are not the {len(keys)} uploaded, in order")
    yield Row(f"list {len(keys):,} keys, first page", "ms", pages_ms[0])
    yield Row(f"list {len(keys):,} keys, all pages", "ms", sum(pages_ms))


def small_objects(bucket: Bucket, n_keys: int, seconds: float, n_connections: int,
                  with_listing: bool) -> Iterator[Row]:
    """Each row ends after `seconds`, except that PUT stores all keys if they are to be listed."""
    clients = "1 connection" if n_connections == 1 else f"{n_connections} connections"
    prefix = f"c{n_connections}/"
    keys = [prefix + hashlib.sha1(b"%d" % i).hexdigest()[:16] for i in range(n_keys)]
    noise = random.Random(1).randbytes(SIZE + n_keys * SHIFT)
    bodies = {key: noise[i * SHIFT:i * SHIFT + SIZE] for i, key in enumerate(keys)}

    def measure(method: str, exchanges: Iterable[Exchange], limit: float) -> tuple[Row, int]:
        with ExitStack() as stack:
            pool = [stack.enter_context(Connection(bucket.port)) for _ in range(n_connections)]
            stopwatch = Stopwatch()
            n_done = run_exchanges(pool, iter(exchanges), limit)
            row = stopwatch.row(f"{method} 4 KiB, {clients}", "ops/s", n_done)
        return row, n_done

    puts = [(bucket.request("PUT", key, length=SIZE) + bodies[key], None) for key in keys]
    row, n_stored = measure("PUT", puts, math.inf if with_listing else seconds)
    yield row
    del keys[n_stored:]
    random.Random(2).shuffle(keys)
    gets = [(bucket.request("GET", key), bodies[key]) for key in keys]
    yield measure("first GET", gets, seconds)[0]
    yield measure("GET", itertools.cycle(gets), seconds)[0]
    heads = [(bucket.request("HEAD", key), None) for key in keys]
    yield measure("HEAD", itertools.cycle(heads), seconds)[0]
    if with_listing:
        yield from listing(bucket, prefix, keys)
    yield measure("DELETE", [(bucket.request("DELETE", key), None) for key in keys], seconds)[0]
