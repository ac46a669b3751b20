"""An ext4 filesystem on a loop device, which can lose its unsynced writes, fail and fill up."""
import errno
import fcntl
import os
import struct
from pathlib import Path

from .process import run

SIZE = 512 << 20

EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


class Disk:
    """The disk mounted at `directory`/disk. It has a directory `data` for a node."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "disk"
        self._image = directory / "disk.img"
        self._fillers: set[str] = set()
        self._is_mounted = False
        self.is_cut = False
        self.path.mkdir()

    async def replace(self) -> None:
        """Mount a new, empty disk. No process may have files open on the old one."""
        await self.unmount()
        self._image.unlink(missing_ok=True)
        with self._image.open("wb") as image:
            image.truncate(SIZE)
        await run("mkfs.ext4", "-q", "-b", "4096", "-N", "1024", "-m", "0", self._image)
        await self.remount()
        (self.path / "data").mkdir()
        await run("sync", "--file-system", self.path)

    async def remount(self) -> None:
        """Recover the filesystem from what has reached the device."""
        await self.unmount()
        await run("mount", "-t", "ext4", "-o", "loop,discard", self._image, self.path)
        self._is_mounted, self.is_cut = True, False
        await self._remove_freed()

    async def unmount(self) -> None:
        if self._is_mounted:
            await run("umount", self.path)
            self._is_mounted = False

    def cut(self) -> None:
        """Drop what is not synced, and fail all further I/O."""
        if self.is_cut:
            return
        fd = os.open(self.path, os.O_RDONLY)
        try:
            # The ioctl shuts down whichever filesystem the descriptor is on.
            if os.fstat(fd).st_dev == self.path.parent.stat().st_dev:
                raise RuntimeError(f"{self.path} is not mounted")
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(fd)
        self.is_cut = True

    def fill(self, name: str, leave: int) -> None:
        """Grow the filler `name` until at most `leave` bytes are free. A cut disk is left alone."""
        if self.is_cut:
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
        self._fillers.discard(name)
        if not self.is_cut:
            await self._remove_freed()

    async def _remove_freed(self) -> None:
        for filler in list(self.path.glob("*.filler")):
            if filler.stem not in self._fillers:
                filler.unlink()
                await run("sync", "--file-system", self.path)
