"""Lets a test change the database of a stopped node without tripping its page
checksums (docs/design/integrity.md)."""

import contextlib
import pathlib
import sqlite3
import struct

PAGE = 4096
TRAILER = struct.Struct("<QI")


def crc_of_byte(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


TABLE = [crc_of_byte(value) for value in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


@contextlib.contextmanager
def edit(path):
    """Yield a connection. Then commit, and give each changed page a valid trailer."""
    file = pathlib.Path(path)
    before = file.read_bytes()
    with contextlib.closing(sqlite3.connect(path)) as db, db:
        yield db
    data = bytearray(file.read_bytes())
    for start in range(0, len(data), PAGE):
        end = start + PAGE
        if data[start:end] != before[start:end]:
            TRAILER.pack_into(data, end - TRAILER.size, 1, 0)
            checksum = crc32c(data[start:end - 4]) ^ end // PAGE
            TRAILER.pack_into(data, end - TRAILER.size, 1, checksum)
    file.write_bytes(data)
    pathlib.Path(f"{path}-seal").unlink(missing_ok=True)
