"""Change existing files in place, fast enough that the mount leases them, and check
after a crash that each change that was synced is there.

crash_inplace.py create DIR
crash_inplace.py load DIR JOURNAL SEED   until JOURNAL.stop exists
crash_inplace.py check DIR JOURNAL

The journal, on another filesystem, has these lines:
    intent NAME VERSION   NAME may be of this version from now on
    synced NAME VERSION   fsync of it returned
A file is changed by several calls, so a crash may leave a mix of the versions."""
import os
import random
import sys

from crash_names import content_of, mode_of, mtime_of
from forms import pace

FILES = 12
SIZES = [0, 10, 5000, 16385, 40000]


def data_of(name, version):
    return content_of(name, version, random.Random(f"{name} {version}").choice(SIZES))


def change(path, name, version, rng):
    """Returns the open descriptor."""
    data = data_of(name, version)
    fd = os.open(path, os.O_WRONLY | rng.choice([0, os.O_TRUNC]))
    os.setxattr(fd, "user.version", str(version).encode())
    assert os.write(fd, data) == len(data)
    os.ftruncate(fd, len(data))
    os.fchmod(fd, mode_of(name, version) | 0o200)
    os.utime(fd, ns=(1, mtime_of(name, version)))
    return fd


def load(top, journal_path, seed):
    rng = random.Random(int(seed))
    versions = {f"f{i}": 0 for i in range(FILES)}
    with open(journal_path, "a", buffering=1, encoding="ascii") as journal:
        while not os.path.exists(journal_path + ".stop"):
            pace(0.03)
            name = rng.choice(list(versions))
            versions[name] += 1
            version = int(seed) * 10**6 + versions[name]
            journal.write(f"intent {name} {version}\n")
            fd = change(f"{top}/{name}", name, version, rng)
            if rng.random() < 0.7:
                os.fsync(fd)
                journal.write(f"synced {name} {version}\n")
            os.close(fd)


def read_journal(journal_path):
    """For each name that has been synced: that version, and those intended later."""
    allowed = {}
    with open(journal_path, encoding="ascii") as journal:
        for word, name, version in map(str.split, journal):
            if word == "synced":
                allowed[name] = [int(version)]
            elif name in allowed:
                allowed[name].append(int(version))
    return allowed


def check_file(path, name, versions):
    with open(path, "rb") as file:
        data = file.read()
    stat = os.stat(path)
    contents = [data_of(name, version) for version in versions]
    assert int(os.getxattr(path, "user.version")) in versions, f"{name}: xattr, {versions}"
    assert stat.st_mode & 0o7777 in [mode_of(name, version) | 0o200 for version in versions], \
        f"{name}: mode, {versions}"
    if len(versions) == 1:
        assert data == contents[0], f"{name}: data, {versions}"
        assert stat.st_mtime_ns == mtime_of(name, versions[0]), f"{name}: mtime, {versions}"
    for offset, byte in enumerate(data):
        assert any(offset < len(content) and content[offset] == byte for content in contents), \
            f"{name}: byte {offset}, {versions}"


def check(top, journal_path):
    allowed = read_journal(journal_path)
    assert allowed, "nothing was synced"
    for name, versions in allowed.items():
        check_file(f"{top}/{name}", name, versions)


def create(top):
    os.mkdir(top)
    for i in range(FILES):
        with open(f"{top}/f{i}", "xb") as file:
            file.write(b"old" * 10000)


{"create": create, "load": load, "check": check}[sys.argv[1]](*sys.argv[2:])
