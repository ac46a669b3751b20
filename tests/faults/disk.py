"""An emulated disk that can lose sectors and unsynced writes, fail, fill up, crawl and hang."""
import errno
import fcntl
import itertools
import os
import struct
from pathlib import Path

from .damage import PAGE
from .process import run

SIZE = 512 << 20

MKFS_OPTIONS = {"ext4": ("-F", "-b", "4096", "-N", "2048", "-m", "0", "-E", "nodiscard"),
                "xfs": ("-K",)}

# Both filesystems have these values.
IOC_SHUTDOWN = 0x8004587D
GOING_FLAGS_NOLOGFLUSH = 2

IOC_FIEMAP = 0xC020660B
FIEMAP_HEADER = struct.Struct("QQIIII")
FIEMAP_EXTENT = struct.Struct("QQQ16xI12x")
FIEMAP_FLAG_SYNC = 1
FIEMAP_EXTENT_NOT_STORED = 0x802  # of unknown place, or allocated but unwritten
EXTENTS_MAX = 4096


def stored_sectors(path: Path) -> dict[int, int]:
    """Write a file back, and map the offset of each of its sectors to that on the device."""
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        reply = bytearray(FIEMAP_HEADER.pack(0, max(size, 1), FIEMAP_FLAG_SYNC, 0, EXTENTS_MAX, 0)
                          + bytes(EXTENTS_MAX * FIEMAP_EXTENT.size))
        fcntl.ioctl(file, IOC_FIEMAP, reply)
    extents = itertools.islice(FIEMAP_EXTENT.iter_unpack(reply[FIEMAP_HEADER.size:]),
                               FIEMAP_HEADER.unpack_from(reply)[3])
    return {logical + at: physical + at for logical, physical, length, flags in extents
            if not flags & FIEMAP_EXTENT_NOT_STORED
            for at in range(0, min(length, size - logical), PAGE)}


class Disk:
    """The disk mounted at `directory`/disk. It has a directory `data` for a node.

    Its device is tests/bench/hdd.c, which adds no delay until slow_down() or hang().
    """

    def __init__(self, directory: Path, build: Path, filesystem: str, size: int = SIZE) -> None:
        self.path = directory / "disk"
        self._device = directory / "device"
        self._image = self._device / "disk"
        self._emulator = (build / "tests/bench/hdd", self._device, str(size))
        self._filesystem = filesystem
        self._fillers: set[str] = set()
        self._kept_percents = itertools.cycle((50, 0, 95))
        self._is_mounted = False
        self._is_stalled = False
        self.is_cut = False
        self.path.mkdir()
        self._device.mkdir()

    async def replace(self) -> None:
        """Mount a new, empty disk. No process may have files open on the old one."""
        await self.remove()
        await run(*self._emulator)
        self._set("slow=0")
        await run(f"mkfs.{self._filesystem}", "-q", *MKFS_OPTIONS[self._filesystem], self._image)
        await self.remount()
        (self.path / "data").mkdir()
        await run("sync", "--file-system", self.path)

    async def remount(self) -> None:
        """Recover the filesystem from what has reached the device."""
        await self._unmount()
        self._set("power=1")
        await run("mount", "-t", self._filesystem, "-o", "loop", self._image, self.path)
        self._is_mounted, self.is_cut = True, False
        await self._remove_freed()

    async def remove(self) -> None:
        """Unmount the disk, and end its emulator."""
        try:
            await self._unmount()
        finally:
            if self._image.exists():
                await run("umount", "--lazy", self._device)

    def slow_down(self, factor: int) -> None:
        """Take so many times as long as a sound hard disk."""
        self._is_stalled = True
        self._set(f"slow={factor}")

    def delay_flushes(self) -> None:
        """Take as long as an SSD, so that a cut often finds writes in the device's cache."""
        for setting in ("seek=0", "rate=2000", "flush=2", "slow=1"):
            self._set(setting)

    def count_lost_sectors(self) -> int:
        """Return how many sectors the cuts have dropped from the device's write cache."""
        return int((self._device / "control").read_text().partition("lost_sectors=")[2].split()[0])

    def hang(self) -> None:
        """Complete no request. The time limit frees the processes of a test that was killed."""
        self._is_stalled = True
        self._set("hang=900")

    def resume(self) -> None:
        """End slow_down() and hang(). So do the methods that would have to wait for the disk."""
        if self._is_stalled:
            self._set("slow=0")
            self._set("hang=0")
            self._is_stalled = False

    def is_sound(self) -> bool:
        """Whether the disk serves requests without delay."""
        return self._is_mounted and not self.is_cut and not self._is_stalled

    def _set(self, setting: str) -> None:
        with (self._device / "control").open("r+b", buffering=0) as control:
            control.write(setting.encode())

    async def _unmount(self) -> None:
        self.resume()
        if self._is_mounted:
            await run("umount", self.path)
            self._is_mounted = False

    def spoil(self, path: Path, offset: int) -> bool:
        """Make the sector under this byte of a file unreadable until it is written, if it has one.

        The file leaves the page cache. Pause its writer, so that the sector stays part of it.
        """
        self.resume()
        sector = stored_sectors(path).get(offset - offset % PAGE)
        if sector is None:
            return False
        self._set(f"bad={sector}")
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return True

    def mend(self, sector: int) -> None:
        """Undo spoil() for the sector at this offset of the device."""
        self._set(f"good={sector}")

    def cut(self) -> None:
        """Drop the page cache and part of the device's write cache, and fail all further I/O."""
        if self.is_cut:
            return
        self.resume()
        fd = os.open(self.path, os.O_RDONLY)
        try:
            # The ioctl shuts down whichever filesystem the descriptor is on.
            if os.fstat(fd).st_dev == self.path.parent.stat().st_dev:
                raise RuntimeError(f"{self.path} is not mounted")
            self._set(f"cut={next(self._kept_percents)}")
            fcntl.ioctl(fd, IOC_SHUTDOWN, struct.pack("I", GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(fd)
        self.is_cut = True

    def fill(self, name: str, leave: int) -> None:
        """Grow the filler `name` until at most `leave` bytes are free, if the disk is sound."""
        if self.is_cut or self._is_stalled:
            return
        self._fillers.add(name)
        space = os.statvfs(self.path)
        size = space.f_bavail * space.f_frsize - leave
        try:
            with (self.path / f"{name}.filler").open("ab") as filler:
                os.posix_fallocate(filler.fileno(), filler.tell(), max(size, 1))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise

    async def free(self, name: str) -> None:
        """Undo fill(), durably. On a cut disk that happens when it is mounted again."""
        if name not in self._fillers:
            return
        self._fillers.remove(name)
        if not self.is_cut:
            self.resume()
            await self._remove_freed()

    async def _remove_freed(self) -> None:
        for filler in list(self.path.glob("*.filler")):
            if filler.stem not in self._fillers:
                filler.unlink()
                await run("sync", "--file-system", self.path)
