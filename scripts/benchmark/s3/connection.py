"""A minimal HTTP/1.1 client. It shares the CPU with the server, so it does as little as it can."""
import re
import socket
import struct
from typing import NoReturn

HOST = "127.0.0.1"
TIMEOUT_SECONDS = 120

LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.I)
CHUNKED = re.compile(rb"\r\ntransfer-encoding: *chunked", re.I)


class Failure(Exception):
    """The server did not start, reported an error or returned wrong data."""


def decode_chunks(data: bytes) -> bytes | None:
    """The content of a chunked body, or None if the body is incomplete."""
    if not data.endswith(b"0\r\n\r\n"):
        return None
    offset = 0
    chunks: list[bytes] = []
    while (end := data.find(b"\r\n", offset)) >= 0:
        size = int(data[offset:end], 16)
        if size == 0:
            return b"".join(chunks)
        chunks.append(data[end + 2:end + 2 + size])
        offset = end + size + 4
    return None


class Connection:
    """One request at a time. A response with a status other than 2xx raises Failure."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection((HOST, port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):  # settimeout() adds a poll per call
            self.socket.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", TIMEOUT_SECONDS, 0))
        self.request = b""
        self.head = b""  # the status line and headers of the response, once they are complete
        self.data = b""  # the bytes received after them

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *exception: object) -> None:
        self.socket.close()

    def fail(self, reason: str) -> NoReturn:
        raise Failure(f"{self.request.splitlines()[0].decode()}: {reason}")

    def send(self, request: bytes, body: bytes | memoryview = b"") -> None:
        self.request, self.head, self.data = request, b"", b""
        self.socket.sendall(request)
        if body:
            self.socket.sendall(body)

    def receive(self) -> bool:
        """Read from the socket once. Return whether the head of the response is complete."""
        data = self.socket.recv(65536)
        if not data:
            self.fail("the server closed the connection")
        self.data += data
        if not self.head and b"\r\n\r\n" in self.data:
            self.head, self.data = self.data.split(b"\r\n\r\n", 1)
        return bool(self.head)

    def header(self, name: str) -> str:
        match = re.search(rf"\r\n{name}: *([^\r]+)", self.head.decode(), re.I)
        if not match:
            self.fail(f"the response has no {name} header")
        return match[1]

    def is_success(self) -> bool:
        return self.head[9:10] == b"2"

    def body(self) -> bytes | None:
        """The body of the response, or None if it is incomplete. The head must be complete."""
        body: bytes | None
        if self.request.startswith(b"HEAD") or self.head[9:12] == b"204":
            body = b""
        elif length := LENGTH.search(self.head):
            body = self.data if len(self.data) >= int(length[1]) else None
        elif CHUNKED.search(self.head):
            body = decode_chunks(self.data)
        else:
            self.fail("the response has no length")
        if body is not None and not self.is_success():
            self.fail(f"{self.head.splitlines()[0].decode()} {body[:400]!r}")
        return body

    def call(self, request: bytes, body: bytes | memoryview = b"") -> bytes:
        """Send a request and return the body of its response."""
        self.send(request, body)
        return self.await_body()

    def await_body(self) -> bytes:
        while not self.receive() or (response := self.body()) is None:
            pass
        return response
