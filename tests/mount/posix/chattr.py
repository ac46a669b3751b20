"""chattr.py DIRECTORY SAME-ON-ANOTHER-MOUNT: the rules of chattr +i and +a.

With one directory of ext4 for both arguments, this shows that they are those of ext4.
"""
import errno
import fcntl
import mmap
import os
import pathlib
import struct
import sys
import threading
import unittest

GETFLAGS, SETFLAGS, FSGETXATTR, FSSETXATTR = 0x80086601, 0x40086602, 0x801C581F, 0x401C5820
IMMUTABLE, APPEND, NODUMP, NOATIME, EXTENTS = 0x10, 0x20, 0x40, 0x80, 0x80000
TOPS = [pathlib.Path(path) for path in sys.argv[1:3]]


def ioctl(path, command, value=0):
    fd = os.open(path, os.O_RDONLY)
    try:
        return struct.unpack("I24x", fcntl.ioctl(fd, command, struct.pack("I24x", value)))[0]
    finally:
        os.close(fd)


def set_flags(path, flags):
    ioctl(path, SETFLAGS, flags | EXTENTS)


class Flags(unittest.TestCase):
    def cases(self):
        """Yields a flag, a new directory, and that directory on the mount that sets the flag."""
        for flag in IMMUTABLE, APPEND:
            for number, top in enumerate(TOPS):
                name = f"{self._testMethodName}-{flag}-{number}"
                (TOPS[0] / name).mkdir()
                yield flag, TOPS[0] / name, top / name

    def expect(self, is_allowed, call, *arguments):
        try:
            call(*arguments)
            error = 0
        except OSError as failure:
            error = failure.errno
        self.assertEqual(error, 0 if is_allowed else errno.EPERM, (call, arguments))

    def check_inode(self, path, flag):
        self.expect(False, os.chmod, path, 0o700)
        self.expect(False, os.chown, path, 5, 5)
        self.expect(False, os.utime, path, (1, 1))
        self.expect(flag == APPEND, os.utime, path)
        self.expect(False, os.setxattr, path, "user.a", b"")
        self.expect(False, os.rename, path, f"{path}.new")

    def test_file(self):
        for flag, here, there in self.cases():
            path = here / "file"
            path.write_bytes(b"old")
            set_flags(there / "file", flag)
            for number in range(20):  # the mount leases the directory
                (here / str(number)).touch()
            self.expect(False, os.unlink, path)
            self.expect(False, os.rename, here / "0", path)
            self.expect(False, os.link, path, here / "link")
            self.check_inode(path, flag)
            self.expect(False, os.truncate, path, 0)
            for how in os.O_WRONLY, os.O_RDWR, os.O_TRUNC, os.O_WRONLY | os.O_APPEND | os.O_TRUNC:
                self.expect(False, os.open, path, how)
            self.expect(flag == APPEND, lambda: path.open("ab").close())
            self.assertEqual((there / "file").read_bytes(), b"old")
            set_flags(there / "file", 0)
            path.write_bytes(b"new")
            path.unlink()

    def test_names_in_and_across_shards(self):
        others = [TOPS[0] / f"other{number}" for number in range(4)]
        for other in others:
            other.mkdir()
        for flag, here, there in self.cases():
            (here / "file").touch()
            (here / "kept").touch()
            for other in others:
                os.link(here / "kept", other / here.name)
            set_flags(there / "kept", flag)
            set_flags(there, flag)
            self.check_inode(here, flag)
            self.expect(False, os.unlink, here / "file")
            self.expect(flag == APPEND, os.symlink, "file", here / "symlink")
            for other in others:
                (other / "file").touch()
                self.expect(flag == APPEND, os.mkdir, here / other.name)
                self.expect(False, os.rename, here / "file", other / "new")
                self.expect(False, os.rename, other / "file", here / "file")
                self.expect(False, os.unlink, other / here.name)
                self.expect(False, os.rename, other / here.name, other / "new")
                self.expect(False, os.link, here / "kept", other / "new")
                self.expect(flag == APPEND, os.rename, other / "file", here / f"{other.name}.file")
            (here / "file").write_bytes(b"entries can still change")

    def test_a_busy_writer_loses_nothing(self):
        for flag, here, there in self.cases():
            for how in "wb", "ab":
                with open(here / how, how, buffering=0) as file:
                    size = file.write(b"x" * 50000)
                    setter = threading.Thread(target=set_flags, args=(there / how, flag))
                    setter.start()
                    try:
                        while setter.is_alive():
                            size += file.write(b"x")
                        size += file.write(b"x")
                        self.assertEqual(flag, APPEND)
                    except PermissionError:
                        self.assertEqual(flag, IMMUTABLE)
                    setter.join()
                    os.fsync(file.fileno())
                    self.expect(flag == APPEND, os.posix_fallocate, file.fileno(), 0, 1)
                self.assertEqual(ioctl(here / how, GETFLAGS) & ~EXTENTS, flag)
                self.assertEqual((there / how).read_bytes(), b"x" * size)

    def test_fallocate_keeps_buffered_appends(self):
        with open(TOPS[0] / "extended", "ab", buffering=0) as file:
            set_flags(TOPS[1] / "extended", APPEND)
            for number in range(5):
                file.write(b"text")
                os.posix_fallocate(file.fileno(), 6 * number, 6)
            os.fsync(file.fileno())
        self.assertEqual((TOPS[1] / "extended").read_bytes(), b"text\0\0" * 5)

    def test_a_mapping_is_saved_first(self):
        (TOPS[0] / "mapped").write_bytes(b"old")
        with open(TOPS[0] / "mapped", "r+b") as file, mmap.mmap(file.fileno(), 3) as pages:
            pages[:] = b"new"
            set_flags(file.name, IMMUTABLE)
        self.assertEqual((TOPS[1] / "mapped").read_bytes(), b"new")

    @unittest.skipIf(TOPS[0] == TOPS[1], "this needs two mounts")
    def test_a_mapping_on_another_mount_is_kept_as_a_conflict(self):
        old, new = bytes(3 * mmap.PAGESIZE), b"a" + bytes(3 * mmap.PAGESIZE - 2) + b"z"
        for flag in IMMUTABLE, APPEND:
            here, there = (top / f"conflict{flag}" for top in TOPS)
            here.mkdir()
            (here / "file").write_bytes(old)
            with open(here / "file", "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
                set_flags(there / "file", flag)
                set_flags(there, flag)
                pages[0], pages[-1] = b"az"  # earlier stores might be written back in time
                self.assertRaises(OSError, pages.flush)
            if flag == APPEND:  # a later open gives no right to such a copy
                with open(here / "file", "a+b") as file, mmap.mmap(file.fileno(), 0) as pages:
                    pages[0] = 1
                    self.assertRaises(OSError, pages.flush)
            self.assertEqual((there / "file").read_bytes(), old)
            copies = there.glob("file.conflict-*")
            self.assertEqual([path.read_bytes() == new for path in copies], [True])

    @unittest.skipIf(TOPS[0] == TOPS[1], "this needs two mounts")
    def test_a_conflict_follows_a_moved_mapping(self):
        here, there = (top / "moved_mapping" for top in TOPS)
        (here / "old").mkdir(parents=True)
        (here / "old/file").write_bytes(b"old")
        with open(here / "old/file", "r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
            (there / "old/file").rename(there / "file")
            (there / "old").rmdir()
            set_flags(there / "file", IMMUTABLE)
            pages[:] = b"new"
            self.assertRaises(OSError, pages.flush)
        self.assertEqual([path.read_bytes() for path in there.glob("file.conflict-*")], [b"new"])

    def test_both_forms_and_inheritance(self):
        (TOPS[0] / "heirs").mkdir()
        ioctl(TOPS[0] / "heirs", FSSETXATTR, 0x40 | 0x80)
        for name in "abcd":
            (TOPS[0] / "heirs" / name).write_bytes(b"text")
            self.assertEqual(ioctl(TOPS[0] / "heirs" / name, GETFLAGS) & ~EXTENTS, NODUMP | NOATIME)
        path = TOPS[1] / "heirs/d"
        self.assertEqual(ioctl(path, FSGETXATTR), 0x40 | 0x80)
        os.utime(path, (1, 1))
        path.read_bytes()
        self.assertEqual(path.stat().st_atime, 1)


unittest.main(argv=sys.argv[:1])
