"""exact.py MOUNT SECOND-MOUNT [hidden|first-slot]: a copy can rely on holes, blocks and times."""
import contextlib
import errno
import mmap
import os
import random
import socket
import subprocess
import sys
import tempfile

import checks
import ranges
from forms import sized

BLOCK, MIB = 4096, 1 << 20
SEED = int(os.environ.get("SEED", 1))


def shown(path):
    status = os.lstat(path)
    return {"size": status.st_size, "blocks": status.st_blocks, "mtime": status.st_mtime_ns,
            "ctime": status.st_ctime_ns, "links": status.st_nlink}


def read(path):
    with open(path, "rb") as file:
        return file.read()


def data_ranges(fd):
    found, offset = [], 0
    while True:
        try:
            start = os.lseek(fd, offset, os.SEEK_DATA)
        except OSError as error:
            assert error.errno == errno.ENXIO
            return found
        offset = os.lseek(fd, start, os.SEEK_HOLE)
        found.append((start, offset))


@contextlib.contextmanager
def mapped(path, content=b""):
    """A file of 2 MiB. Its descriptor is closed, so that child processes flush nothing."""
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
    os.write(fd, content)
    os.ftruncate(fd, 2 * MIB)
    with contextlib.closing(ranges.Mapping(fd, 2 * MIB)) as mapping:
        os.close(fd)
        yield mapping


def seeks_find_the_stores_to_a_mapping(path, _):
    with mapped(path) as mapping, open(path, "rb") as file:
        assert data_ranges(file.fileno()) == []
        mapping.store(MIB, b"x")
        assert data_ranges(file.fileno()) == [(MIB, MIB + BLOCK)]
        mapping.store(MIB + BLOCK, b"x")
        assert os.lseek(file.fileno(), MIB, os.SEEK_HOLE) == MIB + 2 * BLOCK
        mapping.store(BLOCK, b"x")
        assert os.lseek(file.fileno(), 0, os.SEEK_DATA) == BLOCK


def copies_have_the_stores_to_a_mapping(path, _):
    for command in ['cp "$0" "$1"', 'cp --sparse=never "$0" "$1"', 'cp --reflink=never "$0" "$1"',
                    'rsync -S "$0" "$1"',
                    'tar -PScf - "$0" | tar -PxOf - >"$1"']:
        for content in b"", b"y" * 300_000:
            wanted = bytearray(content.ljust(2 * MIB, b"\0"))
            with mapped(path, content) as mapping:
                for offset in 5, MIB:
                    mapping.store(offset, b"x" * 9000)
                    wanted[offset:offset + 9000] = b"x" * 9000
                done = subprocess.run(["bash", "-o", "pipefail", "-c", command, path,
                                       path + ".copy"], check=False)
                assert done.returncode == 0 and read(path + ".copy") == wanted, command
            os.unlink(path + ".copy")


def stat_shows_the_stores_to_a_mapping(path, other):
    with mapped(path, b"y" * 2 * BLOCK) as mapping:
        for offset, n_blocks in (0, 2), (MIB, 3), (MIB, 3):
            before = shown(path)
            mapping.store(offset, b"x")
            seen = shown(path)
            assert seen["blocks"] == 8 * n_blocks, (offset, seen)
            assert seen["mtime"] > before["mtime"], (offset, before, seen)
    assert seen == shown(path) == shown(other)


def stat_shows_the_stores_to_a_mapping_that_has_become_read_only(path, _):
    with mapped(path, b"y" * BLOCK) as mapping:
        before = shown(path)
        mapping.store(0, b"x")
        mapping.protect()
        assert shown(path)["mtime"] > before["mtime"]


@contextlib.contextmanager
def child_process(steps, is_daemon=False):
    """Yields a function that lets a child run the generator to its next yield."""
    ours, theirs = socket.socketpair()
    pid = os.fork()
    if pid == 0:
        try:
            ours.close()
            if not is_daemon or os.fork() == 0:
                while theirs.recv(1):
                    next(steps)
                    theirs.send(b".")
        finally:
            os._exit(0)
    theirs.close()

    def step():
        ours.send(b".")
        assert ours.recv(1), "the child has failed"

    with ours:
        try:
            yield step
        finally:
            ours.shutdown(socket.SHUT_WR)
            ours.recv(1)
            os.waitpid(pid, 0)


def stat_shows_the_stores_of_a_child(path, _):
    def store(fd):
        mapping = ranges.Mapping(fd, BLOCK)
        mapping.store(0, b"x")
        yield

    with open(path, "w+b", buffering=0) as file:
        file.write(b"y" * BLOCK)
        os.pread(file.fileno(), BLOCK, 0)  # so that no request names the child
        before = shown(path)
        with child_process(store(file.fileno())) as step:
            step()
            assert shown(path)["mtime"] > before["mtime"]


def looking_at_a_file_loses_no_direct_read_into_its_mapping(path, other):
    size = 16 * MIB
    content = os.urandom(size)
    with open(other + ".source", "wb") as file:
        file.write(content)

    def read_directly(fd):
        source = os.open(other + ".source", os.O_RDONLY | os.O_DIRECT)
        mapping = mmap.mmap(fd, size)
        yield
        assert os.preadv(source, [mapping], 0) == size
        mapping.flush()
        yield

    # It also starts a write-back, as the kernel may at any time.
    look = ("import ctypes, os, sys\nfd = os.open(sys.argv[1], os.O_RDONLY)\nprint(flush=True)\n"
            "while True:\n    os.stat(sys.argv[1]); os.lseek(fd, 0, os.SEEK_HOLE)\n"
            "    ctypes.CDLL(None).sync_file_range(fd, ctypes.c_long(0), ctypes.c_long(0), 2)")

    def is_read_whole(is_daemon):
        with open(path, "w+b", buffering=0) as file, \
                child_process(read_directly(file.fileno()), is_daemon) as step:
            file.truncate(size)
            step()
            file.read()
            assert os.lseek(file.fileno(), 0, os.SEEK_HOLE) == size, is_daemon
            with subprocess.Popen([sys.executable, "-c", look, path],
                                  stdout=subprocess.PIPE) as looker:
                try:
                    looker.stdout.readline()
                    step()
                finally:
                    looker.kill()
        return read(other) == content

    for is_daemon in False, True:
        assert is_read_whole(is_daemon), is_daemon


def direct_io_hides_no_change_of_another_mount(path, other):
    def is_readable_by_others():
        cat = "setpriv --reuid=nobody --regid=nogroup --clear-groups cat /dev/stdin".split()
        return subprocess.run(cat, stdin=file, capture_output=True).returncode == 0

    with open(path, "w+b", buffering=0) as file, open(other, "r+b", buffering=0) as second, \
            open(os.open(path, os.O_RDONLY | os.O_DIRECT)):
        file.write(bytes(BLOCK))
        with mmap.mmap(file.fileno(), BLOCK) as mapping:
            def store():
                mapping[0] = 1
                mapping.flush()

            store()
            os.link(other, other + ".link")
            os.unlink(path)
            os.link(path + ".link", path)

            os.chmod(path, 0o644)
            assert is_readable_by_others()
            second.write(b"x")
            os.chmod(other, 0o600)
            os.fsync(second.fileno())
            os.pread(file.fileno(), 1, 0)
            store()
            assert not is_readable_by_others()


def direct_io_into_a_file_of_the_same_number_hides_no_store(path, _):
    def read_directly(twin):
        with open(twin, "r+b") as file, mmap.mmap(file.fileno(), BLOCK):
            os.open(path, os.O_RDONLY | os.O_DIRECT | os.O_CREAT)
            yield

    with mapped(path, b"y" * BLOCK):
        number = os.stat(path).st_ino
    assert number < 100_000, "the test needs a file of the first slot"
    with tempfile.TemporaryDirectory() as other:
        subprocess.run(["mount", "-t", "tmpfs", "gabion-test", other], check=True)
        try:
            while not os.path.exists(f"{other}/twin") or os.stat(f"{other}/twin").st_ino < number:
                with open(f"{other}/new", "wb") as file:
                    file.truncate(BLOCK)
                os.rename(f"{other}/new", f"{other}/twin")
            assert os.stat(f"{other}/twin").st_ino == number
            with child_process(read_directly(f"{other}/twin"), is_daemon=True) as step:
                step()
                stat_shows_the_stores_to_a_mapping(path, path)
        finally:
            subprocess.run(["umount", "--lazy", other], check=True)


def a_set_id_file_replaces_another(path, other):
    for content in b"old", b"x" * 100_000:
        fd = os.open(path + ".new", os.O_WRONLY | os.O_CREAT, 0o2755)
        os.write(fd, content)
        os.ftruncate(fd, len(content))
        os.close(fd)
        os.rename(path + ".new", path)
    assert read(other) == content and not os.path.exists(other + ".new")


def a_commit_keeps_the_ctime_of_a_later_change(path, other):
    changes = [lambda: os.chmod(path, 0o600), lambda: os.utime(path, (5, 5)),
               lambda: os.setxattr(path, "user.a", b"1"),
               lambda: os.link(path, path + ".link"), lambda: os.unlink(path + ".link"),
               lambda: (os.rename(path, path + ".new"), os.rename(path + ".new", path))]
    with open(path, "wb", buffering=0) as file:
        for i, change in enumerate(changes):
            for _ in range(4):  # The mount leases a file that it keeps changing.
                os.pwrite(file.fileno(), b"x" * 100, 0)
                os.fchmod(file.fileno(), 0o644)
            os.fsync(file.fileno())
            os.pwrite(file.fileno(), b"y" * 100, 0)
            change()
            seen = shown(path)
            os.fsync(file.fileno())
            assert seen == shown(path), i
    assert seen == shown(other)


def rsync_preallocates_sparse_files(path, _):
    for size in 50_001, 50_002:
        content = b"x" * 9000 + bytes(20_000) + b"y" * (size - 29_000)
        with open(path, "wb") as file:
            file.write(content)
        subprocess.run(["rsync", "--sparse", "--preallocate", path, f"{path}.{size}"], check=True)
        assert read(f"{path}.{size}") == content
        assert shown(f"{path}.{size}")["blocks"] * 512 < 40_000


class Model:
    """The blocks that ext4 counts for a file, apart from its own index."""

    def __init__(self, fd):
        self.fd, self.size, self.blocks = fd, 0, set()

    def write(self, start, end):
        os.pwrite(self.fd, b"x" * (end - start) * BLOCK, start * BLOCK)
        self.blocks |= set(range(start, end))
        self.size = max(self.size, end)

    def allocate(self, mode, start, end):
        ranges.fallocate(self.fd, mode, start * BLOCK, (end - start) * BLOCK)
        if mode == ranges.PUNCH:
            self.blocks -= set(range(start, min(end, self.size)))
        else:
            self.blocks |= set(range(start, end))
        if not mode & ranges.KEEP_SIZE:
            self.size = max(self.size, end)

    def truncate(self, size):
        os.ftruncate(self.fd, size * BLOCK)
        if size <= self.size:
            self.blocks &= set(range(size))
        self.size = size

    def change(self, rng):
        start = rng.randrange(40)
        end = start + rng.randint(1, 12)
        mode = rng.choice([0, ranges.KEEP_SIZE, ranges.PUNCH, ranges.PUNCH, ranges.ZERO,
                           ranges.ZERO | ranges.KEEP_SIZE])
        call = rng.choice([("write", start, end)] * 3 + [("allocate", mode, start, end)] * 3 +
                          [("truncate", rng.choice([start, end, self.size, 0]))])
        getattr(self, call[0])(*call[1:])
        return call


def blocks_are_those_of_ext4_before_and_after_commits(path, other):
    for seed in range(SEED, SEED + sized(12, 300)):
        rng, calls = random.Random(seed), []
        with open(f"{path}.{seed}", "w+b", buffering=0) as file:
            model = Model(file.fileno())
            for _ in range(25):
                calls += [model.change(rng) for _ in range(rng.choice([1, 1, 4]))]
                seen = shown(file.name)
                assert seen["size"] == model.size * BLOCK, (seed, calls, seen)
                assert seen["blocks"] == len(model.blocks) * 8, (seed, calls, seen)
                if rng.random() < 0.2:
                    calls.append("fsync")
                    os.fsync(model.fd)
                    assert seen == shown(file.name), (seed, calls)
        assert seen == shown(f"{other}.{seed}"), (seed, calls)


def many_preallocated_ranges_all_count(path, other):
    with open(path, "wb", buffering=0) as file:
        for i in range(300):
            ranges.fallocate(file.fileno(), 0, 2 * i * BLOCK, BLOCK)
        os.fsync(file.fileno())
        assert 300 * 8 <= shown(other)["blocks"] < 400 * 8
        ranges.fallocate(file.fileno(), ranges.PUNCH, 0, 600 * BLOCK)
    assert shown(other)["blocks"] == 0


def change_names(rng, top):
    directories = [top] + sorted(entry.path for entry in os.scandir(top) if entry.is_dir())
    old, new = (f"{rng.choice(directories)}/{rng.choice('abcd')}" for _ in range(2))

    def write(flags):
        fd = os.open(old, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | flags)
        os.pwrite(fd, b"x" * rng.choice([0, 10, 20_000, 100_000]), rng.choice([0, 0, 7, 50_000]))
        os.close(fd)

    with contextlib.suppress(FileNotFoundError, FileExistsError, IsADirectoryError,
                             NotADirectoryError, PermissionError):
        try:
            rng.choice([lambda: write(0), lambda: write(0), lambda: write(os.O_TRUNC),
                        lambda: write(os.O_APPEND),
                        lambda: os.mkdir(old), lambda: os.symlink("none", old),
                        lambda: os.link(old, new),
                        lambda: os.rename(old, new), lambda: os.unlink(old), lambda: os.rmdir(old),
                        lambda: os.chmod(old, 0o750), lambda: os.lchown(old, 5, -1),
                        lambda: os.utime(old),
                        lambda: os.utime(old, (0, 0)), lambda: os.utime(old, (7, 7)),
                        lambda: os.truncate(old, 9000),
                        lambda: os.setxattr(old, "user.a", b"x" * rng.choice([1, 5000])),
                        lambda: os.removexattr(old, "user.a")])()
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EINVAL, errno.ELOOP, errno.ENODATA):
                raise


def shown_below(top):
    paths = [top] + [f"{parent}/{name}" for parent, directories, files in os.walk(top)
                     for name in directories + files]
    return {path[len(top):]: shown(path) for path in paths}


def only_programs_change_what_stat_has_shown(path, other):
    for seed in range(SEED, SEED + sized(6, 200)):
        rng, top = random.Random(seed), f"{path}.{seed}"
        os.mkdir(top)
        for _ in range(6):
            for _ in range(30):
                change_names(rng, top)
            seen = shown_below(top)
            fd = os.open(top, os.O_RDONLY)
            os.fsync(fd)
            os.close(fd)
            for where in [top] + [f"{other}.{seed}"] * (rng.random() < 0.3):
                now = shown_below(where)
                for name, status in seen.items():
                    assert status == now[name], (seed, where + name, status, now[name])
                assert len(seen) == len(now)


if sys.argv[3:] == ["hidden"]:  # The first mount cannot see this process.
    checks.run([looking_at_a_file_loses_no_direct_read_into_its_mapping,
                copies_have_the_stores_to_a_mapping], *sys.argv[1:3])
if sys.argv[3:] == ["first-slot"]:
    checks.run([direct_io_into_a_file_of_the_same_number_hides_no_store], *sys.argv[1:3])
checks.run([seeks_find_the_stores_to_a_mapping, copies_have_the_stores_to_a_mapping,
            stat_shows_the_stores_to_a_mapping,
            stat_shows_the_stores_to_a_mapping_that_has_become_read_only,
            stat_shows_the_stores_of_a_child,
            looking_at_a_file_loses_no_direct_read_into_its_mapping,
            direct_io_hides_no_change_of_another_mount,
            a_set_id_file_replaces_another,
            a_commit_keeps_the_ctime_of_a_later_change, only_programs_change_what_stat_has_shown,
            rsync_preallocates_sparse_files, blocks_are_those_of_ext4_before_and_after_commits,
            many_preallocated_ranges_all_count], *sys.argv[1:3])
