"""tests/bench/limit.c as a peer."""
import shlex
import subprocess
from pathlib import Path

from benchmark.systems import TOP, System, run, run_until_it_works


class Limit(System):
    """Serves the local file `source` under the name "big", and can have no other files."""

    def __init__(self, name: str, directory: Path, source: Path) -> None:
        super().__init__(name, directory)
        self.source = source
        self.program = directory / "limit"
        self.identity = directory / "tls.pem"

    def start(self) -> None:
        flags = shlex.split(run("pkg-config", "--cflags", "--libs", "fuse3", "openssl"))
        run("cc", "-O2", "-D_GNU_SOURCE", "-o", self.program, TOP / "tests/bench/limit.c", *flags,
            "-pthread")
        self.identity.write_text(run("openssl", "ecparam", "-name", "prime256v1", "-genkey"))
        certificate = run("openssl", "req", "-x509", "-key", self.identity, "-subj", "/CN=limit")
        self.identity.write_text(self.identity.read_text() + certificate)

    def mount(self) -> None:
        self.client = subprocess.Popen([self.program, self.source, self.mountpoint, self.identity])
        run_until_it_works("mountpoint", self.mountpoint)
        device = run("mountpoint", "--fs-devno", self.mountpoint).strip()
        Path(f"/sys/class/bdi/{device}/read_ahead_kb").write_text("4096")

    def pids(self) -> list[str]:
        return [str(self.client.pid), *run("pgrep", "--parent", self.client.pid).split()]

    def unmount(self) -> None:
        super().unmount()
        self.client.wait(60)

    def stop(self) -> None:
        """The servers end with the client."""
