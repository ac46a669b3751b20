"""S3 requests with Signature Version 4. Payloads are unsigned and carry no checksum."""
import hashlib
import hmac
import time
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import quote
from xml.etree import ElementTree

from benchmark.s3.connection import HOST, Connection, Failure

Query = Mapping[str, object]


def xml_texts(xml: bytes, tag: str) -> list[str]:
    """The text of every element called `tag`."""
    root = ElementTree.fromstring(xml.strip())
    return [element.text or "" for element in root.findall(".//{*}" + tag)]


def xml_text(xml: bytes, tag: str) -> str:
    """The text of the first element called `tag`, which must exist."""
    texts = xml_texts(xml, tag)
    if not texts:
        raise Failure(f"the response has no {tag} element: {xml[:400]!r}")
    return texts[0]


@dataclass(frozen=True)
class Bucket:
    port: int
    access_key: str
    secret_key: str
    name: str = "bench"

    def request(self, method: str, key: str = "", query: Query | None = None, length: int = 0,
                headers: Mapping[str, str] | None = None) -> bytes:
        """A signed request without its body of `length` bytes. It is valid for 15 minutes."""
        path = quote(f"/{self.name}/{key}" if key else f"/{self.name}")
        parameters = "&".join(f"{name}={quote(str(value), safe='')}"
                              for name, value in sorted((query or {}).items()))
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        signed = {"host": f"{HOST}:{self.port}", "x-amz-content-sha256": "UNSIGNED-PAYLOAD",
                  "x-amz-date": date, **(headers or {})}
        names = ";".join(sorted(signed))
        lines = [f"{name}:{signed[name]}" for name in sorted(signed)]
        canonical = "\n".join([method, path, parameters, *lines, "", names, "UNSIGNED-PAYLOAD"])
        lines.append(f"authorization: {self.authorization(date, names, canonical)}")
        if method in ("PUT", "POST"):
            lines.append(f"content-length: {length}")
        target = f"{path}?{parameters}" if parameters else path
        return "\r\n".join([f"{method} {target} HTTP/1.1", *lines, "", ""]).encode()

    def authorization(self, date: str, header_names: str, canonical_request: str) -> str:
        scope = f"{date[:8]}/us-east-1/s3/aws4_request"
        key = f"AWS4{self.secret_key}".encode()
        for word in scope.split("/"):
            key = hmac.digest(key, word.encode(), "sha256")
        digest = hashlib.sha256(canonical_request.encode()).hexdigest()
        text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{digest}"
        signature = hmac.digest(key, text.encode(), "sha256").hex()
        return (f"AWS4-HMAC-SHA256 Credential={self.access_key}/{scope}, "
                f"SignedHeaders={header_names}, Signature={signature}")

    def call(self, method: str, key: str = "", query: Query | None = None,
             body: bytes = b"") -> tuple[bytes, float]:
        """Send one request on a new connection. Return the response's body and its milliseconds."""
        request = self.request(method, key, query, len(body))
        with Connection(self.port) as connection:
            start = time.monotonic()
            return connection.call(request, body), 1000 * (time.monotonic() - start)
