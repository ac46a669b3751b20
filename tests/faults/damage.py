"""The kinds of file in a data directory, and ways to damage a file."""
import errno
import mmap
import os
import re
from pathlib import Path
from random import Random

PAGE = 4096


def files_by_kind(data: Path) -> dict[str, list[Path]]:
    """Group the files of a data directory by their paths, with numbers replaced by N."""
    kinds: dict[str, list[Path]] = {}
    for directory, _, names in os.walk(data, followlinks=True):
        for name in sorted(names):
            path = Path(directory, name)
            kind = re.sub(r"[0-9a-f]{16}|[0-9]+", "N", str(path.relative_to(data)))
            kinds.setdefault(kind, []).append(path)
    return kinds


def read_sectors(path: Path) -> tuple[bytes, list[int]]:
    """Return a file's content, with zeros for unreadable sectors, and the offsets of those."""
    try:
        return path.read_bytes(), []
    except OSError as error:
        if error.errno != errno.EIO:
            raise
    content, unreadable = bytearray(), []
    # The page cache fails in larger units than sectors.
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb") as file, mmap.mmap(-1, PAGE) as page:
        size = os.fstat(file.fileno()).st_size
        for offset in range(0, size, PAGE):
            try:
                n_read = os.preadv(file.fileno(), [page], offset)
                content += page[:n_read]
            except OSError as error:
                if error.errno != errno.EIO:
                    raise
                content += bytes(PAGE)
                unreadable.append(offset)
    return bytes(content[:size]), unreadable


def flip_bit(path: Path, random: Random) -> str | None:
    """Flip one bit of a non-zero byte.

    Like the other functions here, return a description of the damage, or None if the file offers
    nothing to damage. Files are changed in place, so that a process that has them open is affected.
    """
    offset = _used_offset(path, random)
    if offset is None:
        return None
    with path.open("r+b", buffering=0) as file:
        old = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes(byte ^ 1 << random.randrange(8) for byte in old), offset)
    return f"bit flipped at {offset}"


def zero_page(path: Path, random: Random) -> str | None:
    offset = _used_offset(path, random)
    if offset is None:
        return None
    offset -= offset % PAGE
    with path.open("r+b", buffering=0) as file:
        os.pwrite(file.fileno(), bytes(len(os.pread(file.fileno(), PAGE, offset))), offset)
    return f"page zeroed at {offset}"


def truncate(path: Path, random: Random) -> str | None:
    """Cut off at least one non-zero byte: all of the file, whole pages, or any number of bytes."""
    offset = _used_offset(path, random)
    if offset is None:
        return None
    size = random.choice((0, offset - offset % PAGE, offset))
    os.truncate(path, size)
    return f"truncated to {size}"


def delete(path: Path) -> str:
    path.unlink()
    return "deleted"


def roll_back(path: Path, copies: list[bytes], random: Random) -> str | None:
    """Replace the content by one of the older `copies` that differs from it."""
    current = path.read_bytes()
    older = [copy for copy in copies if copy != current]
    if not older:
        return None
    copy = random.choice(older)
    path.write_bytes(copy)
    return f"{len(current)} bytes replaced by an older copy of {len(copy)}"


def _used_offset(path: Path, random: Random) -> int | None:
    """Pick a non-zero byte. Zeros are mostly free space, where damage proves nothing."""
    content, _ = read_sectors(path)
    pages = [start for start in range(0, len(content), PAGE)
             if content[start:start + PAGE].strip(b"\0")]
    if not pages:
        return None
    start = random.choice(pages)
    return random.choice([start + i for i, byte in enumerate(content[start:start + PAGE]) if byte])
