"""CephFS as a peer, from Debian's packages."""
import subprocess
import uuid

from benchmark.systems import System, run, run_until_it_works

ADDRESS = "10.99.0.2"
CONF = """[global]
fsid = {fsid}
mon host = v2:{address}:3300
public addr = {address}
cluster addr = {address}
auth cluster required = none
auth service required = none
auth client required = none
run dir = {root}
crash dir = {root}
log file = {root}/$name.log
mon cluster log file = {root}/cluster.log
mon data = {root}/$name
osd data = {root}/$name
mds data = {root}/$name
mon data avail crit = 1
osd crush chooseleaf type = 0
osd pool default pg autoscale mode = off
bluestore block size = 6G
bluestore debug enforce settings = ssd
osd memory target = 1G
[client]
public addr =
admin socket =
"""


class Ceph(System):
    """Six BlueStore OSDs on files, a 4+2 pool, one MDS and ceph-fuse, without authentication."""

    def command(self, program: str, *arguments: object) -> list[str]:
        # `ceph` needs the system's Python.
        return ["env", "PATH=/usr/bin:/usr/sbin", f"CEPH_CONF={self.directory}/ceph.conf", program,
                *map(str, arguments)]

    def spawn(self, program: str, *arguments: object) -> "subprocess.Popen[bytes]":
        with open(self.directory / "output", "ab") as log:
            return subprocess.Popen(self.command(program, "-f", *arguments), stdout=log, stderr=log)

    def ceph(self, line: str) -> None:
        run(*self.command("ceph", "--connect-timeout", 60, *line.split()))

    def start(self) -> None:
        fsid, monmap = uuid.uuid4(), self.directory / "monmap"
        run("ip", "address", "replace", f"{ADDRESS}/32", "dev", "lo")
        (self.directory / "ceph.conf").write_text(
            CONF.format(fsid=fsid, address=ADDRESS, root=self.directory))
        for name in "mon.a", "mds.a", *(f"osd.{i}" for i in range(6)):
            (self.directory / name).mkdir()
        run(*self.command("monmaptool", "--create", "--addv", "a", f"[v2:{ADDRESS}:3300]",
                          "--fsid", fsid, monmap))
        run(*self.command("ceph-mon", "--mkfs", "-i", "a", "--monmap", monmap))
        self.daemons = [self.spawn("ceph-mon", "-i", "a")]
        for i in range(6):
            self.ceph("osd create")
            run(*self.command("ceph-osd", "-i", i, "--mkfs"))
            self.daemons.append(self.spawn("ceph-osd", "-i", i))
        self.ceph("osd erasure-code-profile set bench k=4 m=2 plugin=isa crush-failure-domain=osd")
        for pool in "meta 16", "root 16", "data 32 32 erasure bench":
            self.ceph(f"osd pool create {pool}")
        self.ceph("osd pool set data allow_ec_overwrites true")
        self.ceph("fs new bench meta root")
        self.ceph("fs add_data_pool bench data")
        self.daemons.append(self.spawn("ceph-mds", "-i", "a"))
        run_until_it_works(*self.command("sh", "-c", "ceph mds stat | grep up:active"), seconds=120)

    def mount(self) -> None:
        self.client = self.spawn("ceph-fuse", self.mountpoint)
        run_until_it_works("setfattr", "-n", "ceph.dir.layout.pool", "-v", "data", self.mountpoint)

    def unmount(self) -> None:
        super().unmount()
        self.client.wait(120)  # it goes on flushing

    def drop_caches(self) -> None:
        self.ceph("tell osd.* cache drop")
        super().drop_caches()

    def stop(self) -> None:
        for daemon in self.daemons:
            daemon.kill()
            daemon.wait()
