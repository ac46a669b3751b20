"""overlayfs with layers on a mount. Usage: overlay.py LOWER-PARENT UPPER-PARENT"""
import atexit
import hashlib
import os
import shutil
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

USER = 1000
S3 = "trusted.gabion.s3"
CHANGES = {
    "written": "echo more >>written",
    "mode": "chmod 600 mode",
    "times": "touch -h times",
    "linked": "ln linked link",
    "moved": "mv moved away && mv away moved",
    "marked": "setfattr -n user.b marked",
    "flagged": "echo more >>flagged",
}
lower, top = (Path(tempfile.mkdtemp(dir=parent)) for parent in sys.argv[1:])
atexit.register(shutil.rmtree, lower)
data = os.urandom(100_000)
md5 = hashlib.md5(data).digest()


def s3_record() -> bytes:
    """The value of the xattr S3 for an object with `data`: a header and a message Portable."""
    def field(number: int, value: bytes) -> bytes:
        return bytes([number << 3 | 2, len(value)]) + value

    format_1, size_100_000 = b"\x08\x01", b"\x18\xa0\x8d\x06"
    message = field(1, format_1 + field(3, field(2, field(1, md5)))) + size_100_000
    return struct.pack("<4sI", b"GAN1", len(message)) + message


def has_etag(path: Path) -> bool:
    return b"\x0a\x10" + md5 in os.getxattr(path, S3)  # Content.md5


def as_user(script: str, *launcher: str) -> bytes:
    return subprocess.check_output([*launcher, "sh", "-ec", script], cwd=top, user=USER, group=USER)


def mount_command(upper: str, option: str) -> str:
    as_user(f"mkdir -p over {upper} {upper}.work")
    layers = f"lowerdir={lower},upperdir={upper},workdir={upper}.work"
    return f"mount -t overlay -o {layers},{option} overlay over"


for name in CHANGES:
    (lower / name).write_bytes(data)
    os.setxattr(lower / name, "trusted.a", b"1")
    os.setxattr(lower / name, S3, s3_record())
for path in top, lower, *lower.iterdir():
    os.chown(path, USER, USER)
for flag in "+A", "+S":  # where the lower filesystem has them
    subprocess.call(["chattr", flag, lower / "flagged"], stderr=subprocess.DEVNULL)

print("a user's change copies up what only root can see", flush=True)
subprocess.check_call(mount_command("upper", "metacopy=off"), shell=True, cwd=top)
try:
    for name, change in CHANGES.items():
        listed = as_user(f"cd over; {change}; getfattr -m - {name} ../upper/{name}")
        assert b"trusted." not in listed, name
        assert (top / "upper" / name).read_bytes().startswith(data), name
        assert "trusted.a" in os.listxattr(top / "upper" / name), name
        assert has_etag(top / "upper" / name) == (">>" not in change), name
finally:
    subprocess.check_call(["umount", top / "over"])

if as_user("unshare -Urm true || echo refused") == b"":
    print("a user's own overlay leaves that out", flush=True)
    as_user(mount_command("own", "userxattr") + "; echo more >>over/written", "unshare", "-Urm")
    assert (top / "own/written").read_bytes() == data + b"more\n"
    assert "trusted.a" not in os.listxattr(top / "own/written")
