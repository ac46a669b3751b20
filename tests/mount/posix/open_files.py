"""O_TMPFILE and ETXTBSY. Usage: open_files.py MOUNT OTHER-MOUNT PID-FILE CLIENT CHECK..."""
import errno
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import crashes

here, there, pid_file, client = map(Path, sys.argv[1:5])
descriptors = os.open("/proc/self/fd", os.O_RDONLY)


def refused(error: int, call: Callable[[], object]) -> None:
    try:
        call()
    except OSError as failure:
        assert failure.errno == error, failure
    else:
        raise AssertionError(f"no {errno.errorcode[error]}")


def draft(directory: str, data: bytes = b"") -> int:
    fd = os.open(here / directory, os.O_TMPFILE | os.O_RDWR, 0o666)
    assert os.write(fd, data) == len(data)
    assert os.fstat(fd).st_nlink == 0
    return fd


def link(fd: int, name: str) -> None:
    os.link(str(fd), here / name, src_dir_fd=descriptors)


def start(name: str) -> subprocess.Popen[bytes]:
    """Run a new program, until its input is closed."""
    shutil.copy("/bin/sh", here / name)
    program = subprocess.Popen([here / name, "-c", "echo; read _; true"],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    program.stdout.readline()
    return program


def kill_client() -> None:
    os.kill(int(pid_file.read_text()), signal.SIGKILL)


def inheritance() -> None:
    def describe(file: int | Path) -> tuple[object, ...]:
        return (os.stat(file).st_mode, os.stat(file).st_gid, os.getxattr(file, "gabion.policy"),
                os.getxattr(file, "system.posix_acl_access"))

    for mount, name in (there, "theirs"), (here, "own"):
        (mount / name).mkdir()
        os.chown(mount / name, 0, 7)
        os.chmod(mount / name, 0o2755)
        os.setxattr(mount / name, "gabion.policy", b"copies:1")
        subprocess.check_call(["setfacl", "-dm", "u:5:rw", mount / name])
        (mount / name / "named").touch()
        changed_ns = (mount / name).stat().st_mtime_ns
        fd = draft(name)
        assert describe(fd) == describe(here / name / "named")
        assert os.listdir(there / name) == ["named"]
        assert (there / name).stat().st_mtime_ns == changed_ns
        link(fd, f"{name}/linked")
        assert describe(there / name / "linked") == describe(there / name / "named")
        os.close(fd)


def links() -> None:
    """The directories are spread over the shards."""
    for size in 0, 100, 40_000, 1_200_000:
        data = os.urandom(size)
        for name in (f"d{i}/{size}" for i in range(8)):
            os.close(draft("d0", data))
            fd = draft("d0", data)
            os.fchmod(fd, 0o640)
            link(fd, name)
            os.write(fd, b"more")
            assert (there / name).read_bytes() == data + b"more"
            assert (there / name).stat().st_mode == 0o100640 and os.fstat(fd).st_nlink == 1
            os.close(fd)
    fd = draft("d0", b"closed")
    path = os.open(str(fd), os.O_PATH, dir_fd=descriptors)
    os.close(fd)
    link(path, "d0/closed")
    assert (there / "d0/closed").read_bytes() == b"closed"


def quotas() -> None:
    data = bytes(700_000)
    inside, outside = draft("limited", data), draft("d0", data)
    refused(errno.EDQUOT, lambda: os.posix_fallocate(inside, len(data), len(data)))
    refused(errno.EDQUOT, lambda: link(outside, "limited/second"))
    link(inside, "limited/first")
    refused(errno.EDQUOT, lambda: link(outside, "limited/second"))
    link(draft("d0", bytes(200_000)), "limited/small")
    refused(errno.EDQUOT, lambda: [draft("limited") for _ in range(3)])


def programs() -> None:
    with start("d1/job") as program:
        refused(errno.ETXTBSY, lambda: os.open(there / "d1/job", os.O_WRONLY))
        refused(errno.ETXTBSY, lambda: os.truncate(there / "d1/job", 0))
    assert program.returncode == 0
    for name, code in [("true", 0), ("false", 1)] * 5:
        shutil.copyfile(f"/bin/{name}", there / "d1/job")
        assert subprocess.call(here / "d1/job") == code


def handover() -> None:
    def upgrade() -> None:
        subprocess.check_call([client, "--upgrade", here])

    for name, hand_over in ("upgrade", upgrade), ("respawn", kill_client):
        with start(f"d2/{name}"):
            kept, dropped = draft("d2", b"before"), draft("d2", b"dropped")
            hand_over()
            os.write(kept, b" after")
            link(kept, f"d3/{name}")
            assert (there / "d3" / name).read_bytes() == b"before after"
            assert os.pread(dropped, 9, 0) == b"dropped"
            refused(errno.ETXTBSY, lambda: os.truncate(there / "d2" / name, 0))
        os.truncate(there / "d2" / name, 0)


def crash() -> None:
    with start("job"):
        os.fsync(draft(".", bytes(100_000)))
        refused(errno.ETXTBSY, lambda: os.truncate(there / "job", 0))
        crashes.crash_machine(int(pid_file.read_text()))
        os.truncate(there / "job", 0)


checks = {f.__name__: f for f in (inheritance, links, quotas, programs, handover, crash)}
for wanted in sys.argv[5:]:
    print(wanted, flush=True)
    checks[wanted]()
