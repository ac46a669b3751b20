"""The filesystems under test. Each keeps its state in one directory.

All of them run in the network, mount and pid namespaces that scripts/bench creates.
"""
import abc
import contextlib
import os
import shlex
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]


def run(*command: object) -> str:
    """Run a command and return its output. Raise CalledProcessError if it fails."""
    words = [str(word) for word in command]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def run_until_it_works(*command: object, seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while subprocess.run([str(word) for word in command], capture_output=True).returncode != 0:
        if time.monotonic() > deadline:
            run(*command)  # shows the error
            return
        time.sleep(0.3)


def cpu_seconds(pids: Iterable[str]) -> float:
    ticks = 0
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            ticks += sum(map(int, fields[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def machine_seconds() -> float:
    """The CPU time of the whole machine, which includes the kernel's threads."""
    with open("/proc/stat") as stat:
        user, nice, system, _, _, irq, softirq = map(int, stat.readline().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def drop_kernel_caches() -> None:
    Path("/proc/sys/vm/drop_caches").write_text("3")


def admit_users(directory: Path) -> None:
    """Let any user make mounts that root can use, in this mount namespace only."""
    run("mount", "-t", "tmpfs", "tmpfs", directory)
    run("mknod", "-m", "666", directory / "fuse", "c", 10, 229)
    (directory / "fuse.conf").write_text("user_allow_other\n")
    run("mount", "--bind", directory / "fuse", "/dev/fuse")
    run("mount", "--bind", directory / "fuse.conf", "/etc/fuse.conf")
    run("umount", directory)


class System(abc.ABC):
    has_direct_io = True

    def __init__(self, name: str, directory: Path) -> None:
        self.name = name
        self.directory = directory
        self.mountpoint = directory / "mnt"

    @abc.abstractmethod
    def start(self) -> None:
        """Create an empty filesystem and start its servers."""

    @abc.abstractmethod
    def mount(self) -> None:
        """Mount the filesystem on self.mountpoint."""

    def unmount(self) -> None:
        run_until_it_works("umount", self.mountpoint)

    @abc.abstractmethod
    def stop(self) -> None:
        """Stop the servers."""

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Provide a new, mounted filesystem."""
        self.mountpoint.mkdir(parents=True)
        self.start()
        try:
            self.mount()
            yield
        finally:
            if self.mountpoint.is_mount():
                self.unmount()
            self.stop()

    def drop_caches(self) -> None:
        """Empty the client's caches by mounting again, and then the kernel's."""
        self.unmount()
        self.mount()
        os.sync()
        drop_kernel_caches()


class Gabion(System):
    """Six nodes with the default 4+2 policy, without TLS."""

    user = 0  # runs the nodes and mounts the filesystem; the workloads are still root's
    has_tls = False

    def __init__(self, name: str, directory: Path, build: Path = TOP / "build",
                 port: int = 7700) -> None:
        super().__init__(name, directory)
        self.build = build
        self.port = port
        self.address = f"127.0.0.1:{port + 1}"
        self.enter: list[object] = []  # precedes the command that mounts

    def cluster(self, *arguments: object) -> str:
        as_user = ["setpriv", "--reuid", self.user, "--regid", self.user, "--clear-groups"]
        return run(*(self.enter if arguments[0] == "mount" else []),
                   *(as_user if self.user else []), TOP / "scripts/dev-cluster",
                   "--build", self.build, "--port", self.port,
                   "--dir", self.directory / "cluster", *(["--tls"] if self.has_tls else []),
                   *arguments)

    def pids(self) -> list[str]:
        return self.cluster("pids").split()

    def gabion(self, command: str) -> None:
        identity = ["--identity", self.directory / "cluster/identities/admin.pem"]
        run_until_it_works(self.build / "ctl/gabion", command, "--cluster", self.address,
                           *(identity if self.has_tls else []))

    def start(self) -> None:
        if self.user:
            run("chown", "-R", self.user, self.directory)
        self.cluster("up")
        self.gabion("status")

    def mount(self) -> None:
        self.cluster("mount", self.mountpoint, "allow_other" if self.user else "")

    def unmount(self) -> None:
        self.cluster("umount", self.mountpoint)

    def stop(self) -> None:
        self.cluster("down")


class GabionTls(Gabion):
    """As Gabion, with TLS."""

    has_tls = True


class GabionApart(GabionTls):
    """The mount has another network namespace, so all its connections are encrypted."""

    def start(self) -> None:
        link, subnet = f"veth{self.port}", f"10.98.{self.port // 100}"
        self.cluster("init")
        conf = self.directory / "cluster/cluster.conf"
        conf.write_text(conf.read_text().replace("127.0.0.1", f"{subnet}.1"))
        self.address = f"{subnet}.1:{self.port + 1}"
        run("ip", "link", "add", link, "type", "veth", "peer", "far")
        run("ip", "address", "add", f"{subnet}.1/24", "dev", link)
        run("ip", "link", "set", link, "up")
        super().start()
        network = self.directory / "network"
        network.touch()
        run("unshare", f"--net={network}", "true")
        self.enter = ["nsenter", f"--net={network}"]
        run("ip", "link", "set", "far", "netns", network)
        run(*self.enter, "ip", "address", "add", f"{subnet}.2/24", "dev", "far")
        run(*self.enter, "ip", "link", "set", "far", "up")

    def stop(self) -> None:
        super().stop()
        run("ip", "link", "delete", f"veth{self.port}")
        run("umount", self.directory / "network")


class GabionWatch(Gabion):
    """As Gabion, with a listener that prints every change."""

    def prepare_listener(self) -> list[str | Path]:
        """Return the listener's command."""
        return [self.build / "ctl/gabion", "watch", "/", "--cluster", self.address]

    def start(self) -> None:
        super().start()
        self.listener = subprocess.Popen(self.prepare_listener(), stdout=subprocess.DEVNULL)

    def stop(self) -> None:
        status = self.listener.poll()
        self.listener.terminate()
        self.listener.wait()
        super().stop()
        if status is not None:
            raise subprocess.CalledProcessError(status, self.listener.args)


class GabionInotify(GabionWatch):
    """The listener is `inotifywait -r` on a second mount. It also lists each new directory."""

    def prepare_listener(self) -> list[str | Path]:
        self.cluster("mount", self.directory / "listener", "inotify")
        return ["inotifywait", "-mrq", self.directory / "listener"]


class Gluster(System):
    """A dispersed 4+2 volume on six bricks, with default options."""

    ADDRESS = "10.99.0.1"  # GlusterFS refuses bricks on 127.0.0.0/8
    STATE = ("/var/lib/glusterd", "/var/log/glusterfs", "/run/gluster")

    def start(self) -> None:
        run("ip", "address", "replace", f"{self.ADDRESS}/32", "dev", "lo")
        for path in self.STATE:  # hide the state of any GlusterFS that this machine runs
            private = self.directory / Path(path).name
            private.mkdir()
            os.makedirs(path, exist_ok=True)
            run("mount", "--bind", private, path)
        config = self.directory / "glusterd.vol"
        config.write_text(
            "volume management\n type mgmt/glusterd\n option transport-type socket\n"
            " option working-directory /var/lib/glusterd\n"
            f" option glusterd-sockfile {self.directory}/socket\n"
            f" option transport.socket.bind-address {self.ADDRESS}\nend-volume\n")
        self.daemon = subprocess.Popen(["glusterd", "--no-daemon", "-f", config])
        run_until_it_works(*self.volume("list"))
        bricks = [f"{self.ADDRESS}:{self.directory}/brick{i}" for i in range(6)]
        run(*self.volume("create", "bench", "disperse", "6", "redundancy", "2", *bricks, "force"))
        run(*self.volume("start", "bench"))

    def volume(self, *arguments: str) -> list[str]:
        return ["gluster", "--mode=script", f"--glusterd-sock={self.directory}/socket", "volume",
                *arguments]

    def mount(self) -> None:
        run("mount", "-t", "glusterfs", f"{self.ADDRESS}:/bench", self.mountpoint)
        run_until_it_works("stat", self.mountpoint)

    def stop(self) -> None:
        run(*self.volume("stop", "bench", "force"))
        self.daemon.terminate()
        self.daemon.wait()
        run("umount", "--lazy", *self.STATE)


class Passthrough(System):
    """libfuse's example that mirrors a local directory: the cost of FUSE alone."""

    SOURCE = Path("/usr/share/doc/libfuse3-dev/examples/passthrough_ll.c")
    has_direct_io = False  # it passes O_DIRECT on, but does not align its buffers

    def start(self) -> None:
        (self.directory / "data").mkdir()
        flags = shlex.split(run("pkg-config", "--cflags", "--libs", "fuse3"))
        run("gcc", "-O2", "-o", self.directory / "passthrough_ll", self.SOURCE, *flags)

    def mount(self) -> None:
        # Without these settings glibc returns each read buffer to the kernel, which makes cold
        # reads several times as expensive. The program keeps a descriptor for every inode.
        run("env", "MALLOC_TRIM_THRESHOLD_=268435456", "MALLOC_TOP_PAD_=16777216",
            "MALLOC_MMAP_THRESHOLD_=33554432", self.directory / "passthrough_ll", "-o",
            f"source={self.directory}/data,cache=auto,timeout=1,default_permissions",
            self.mountpoint)

    def stop(self) -> None:
        pass
