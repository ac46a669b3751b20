"""Writes a stream with valid checksums that tries to leave its target. It follows
docs/design/stream-format.md, and shares no code with the product.

usage: send_forged.py BASE-STREAM CASE

The base must have the symbolic links `up` to a directory and `secret` to a file.
"""
import hashlib
import struct
import sys

DIRECTORY, FILE, SYMLINK = 4, 8, 10
NEW, CONTENTS = 1, 2
ADDED, STAYS = 2, 9


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82f63b78 * (crc & 1)
    return struct.pack("<I", crc ^ 0xffffffff)


def field(value):
    if isinstance(value, bytes):
        return field(len(value)) + value
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + field(value >> 7)


def write_frames(*frames):
    sys.stdout.buffer.write(b"GABIONRS" + struct.pack("<I", 1))
    link = bytes(16)
    for sequence, fields in enumerate([*frames, []]):
        payload = b"".join(map(field, fields))
        head = struct.pack("<QIII", sequence, len(payload), len(payload), 0 if payload else 4)
        head += link + bytes(28) + crc32c(payload)
        head += crc32c(head)
        link = hashlib.sha256(head).digest()[:16]
        sys.stdout.buffer.write(head + payload)


def origin_of(path):
    """A short header is not compressed."""
    with open(path, "rb") as file:
        data = file.read(200)[12 + 72 + 17 + 1:]
    length = next(i for i, byte in enumerate(data) if byte < 128) + 1
    return sum((byte & 127) << 7 * i for i, byte in enumerate(data[:length]))


def main():
    nodes = {  # type, flags, parent, name
        "harmless": [(FILE, NEW | CONTENTS, 0, b"planted")],
        "dots": [(FILE, NEW | CONTENTS, 0, b"../planted")],
        "below-new-link": [(SYMLINK, NEW | CONTENTS, 0, b"s"), (FILE, NEW | CONTENTS, 1, b"x")],
        "below-old-link": [(DIRECTORY, 0, 0, b"up"), (FILE, NEW | CONTENTS, 1, b"planted")],
        "into-old-link": [(FILE, CONTENTS, 0, b"secret")],
        "over-old-link": [(FILE, NEW | CONTENTS, 0, b"secret")],
    }[sys.argv[2]]
    plan, contents = [], []
    for number, (kind, flags, parent, name) in enumerate([(DIRECTORY, CONTENTS, 0, b""), *nodes]):
        plan += [1, kind, flags, 0, 0, b".." if kind == SYMLINK else b""]
        if name:
            plan += [2, ADDED if flags & NEW else STAYS, parent, name]
        if flags & CONTENTS:
            contents += [4, number, 0o755, 0, 0, 0, 6, 0, b"", 0]
        if kind == FILE:
            contents += [5, number, 0, b"forged"]
    header = [bytes(16), 0, 99, origin_of(sys.argv[1]), 0, 0, 0, b"forged", b"base", b"/"]
    write_frames(header, plan + [3, 1, 6, 0], contents)


main()
