"""Runs the commands that undo or copy, in a seeded order, on a tree that has every property.

Each command is killed a few times, also on a full cluster or while a node dies, and must finish
when it is repeated. After each kill, every file is old or new. After each command, all files
equal the model, no protection has weakened, and SQLite and git accept their files. The seed
determines the steps and the data, but not how far a command gets before it is killed.
"""
import collections
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time

from undo import homes, protections
from undo.protections import BUCKET
from undo.sites import NODES, Site, attempt, succeeded

HOMES = "ann", "bob"  # a volume and a plain directory, in the volume /data
COMMANDS = "rollback", "trash", "restore", "backup", "failover", "switch"
TROUBLES = "none", "full", "node"
N_KILLS = 3

# `files` has a tree for each home, and the current objects under "buckets".
Snapshot = collections.namedtuple("Snapshot", "name files protections")


class Model:
    def __init__(self, build, work, port, seed):
        self.work, self.random = work, random.Random(seed)
        self.active = Site(build, work / "cluster", work / "mnt", port, work / "site-a.pem")
        self.standby = Site(build, work / "cluster2", work / "mnt2", port + 16, work / "site-b.pem")
        self.numbers = itertools.count()
        self.durations = collections.defaultdict(lambda: 0.3)
        self.files = {"buckets": {}}
        self.protections = []
        self.snapshots = []  # of the active site
        self.n_killed = 0

    def set_up(self):
        initial = protections.initial()
        self.protect(*initial[:3])
        self.active.start_gateway()
        self.active.s3.create_bucket(**BUCKET)
        self.active.s3.delete_public_access_block(**BUCKET)
        self.active.s3.put_bucket_acl(**BUCKET, ACL="public-read")
        self.protect(*initial[3:])
        for home in HOMES:
            homes.create(self.active.mount / "data" / home)
        self.use()
        self.take_snapshot()
        self.protect(*protections.later())
        self.lock()
        self.follow()

    # ------------------------------------------------------------ ordinary use

    def protect(self, *added):
        for protection in added:
            protection.add(self.active)
            self.protections.append(protection)

    def lock(self):
        lock = protections.new_lock(next(self.numbers), self.random)
        self.protect(lock)
        if self.random.random() < 0.5:
            self.active.s3.delete_object(**BUCKET, Key=lock.version["Key"])

    def change_homes(self, names, change):
        for home in names:
            change(self.active.mount / "data" / home, self.random)
            self.files[home] = homes.scan(self.active.mount / "data" / home)

    def use(self):
        self.change_homes(HOMES, homes.work)
        objects = self.files["buckets"] = dict(self.files["buckets"])
        for key in self.random.sample(["keys/a", "keys/b", "keys/c/d", "keys/e/f"], 2):
            if key in objects and self.random.random() < 0.4:
                self.active.s3.delete_object(**BUCKET, Key=key)
                del objects[key]
            else:
                objects[key] = self.random.randbytes(self.random.choice([20, 90_000]))
                self.active.s3.put_object(**BUCKET, Key=key, Body=objects[key])

    def take_snapshot(self):
        snapshot = Snapshot(f"s{next(self.numbers)}", dict(self.files), list(self.protections))
        self.active.gabion("snapshot", "create", "/data", snapshot.name)
        self.snapshots.append(snapshot)
        return snapshot

    # ------------------------------------------------------------------ checks

    def check(self):
        site = self.active
        for home in HOMES:
            homes.assert_tree(site.reader / "data" / home, self.files[home])
            homes.check_programs(site.reader / "data" / home)
        listing = site.s3.list_objects_v2(**BUCKET, Prefix="keys/").get("Contents", [])
        objects = {item["Key"]: site.s3.get_object(**BUCKET, Key=item["Key"])["Body"].read()
                   for item in listing}
        assert objects == self.files["buckets"], (list(objects), list(self.files["buckets"]))
        for protection in self.protections:
            protection.check(site)

    def check_between(self, goal):
        for home in HOMES:
            top = self.active.reader / "data" / home
            if goal[home] == self.files[home]:
                homes.assert_tree(top, goal[home])
            else:
                homes.assert_old_or_new(top, self.files[home], goal[home])

    # ------------------------------------------------------------------ faults

    def troubled(self, site, trouble):
        if trouble == "node":
            return site.dying(self.random.choice(NODES), self.random.uniform(0, 0.3))
        return site.full() if trouble == "full" else contextlib.nullcontext()

    def interrupt(self, site, *arguments, after_kill=lambda: None):
        """Returns the result if the command ends before a kill."""
        for share in sorted([self.random.random() for _ in range(N_KILLS)]):
            try:
                return attempt(*site.command(*arguments),
                               timeout=share * self.durations[arguments[:2]])
            except subprocess.TimeoutExpired:
                self.n_killed += 1
                after_kill()
        return None

    def repeat(self, site, *arguments, **options):
        print("   ", *arguments, flush=True)
        result = self.interrupt(site, *arguments, **options)
        if result is None:
            start = time.monotonic()
            result = attempt(*site.command(*arguments))
            self.durations[arguments[:2]] = time.monotonic() - start
        else:
            self.durations[arguments[:2]] /= 2
        return result

    def copy(self, site, trouble, *arguments):
        """A command that adds data may have to wait for space."""
        with self.troubled(site, trouble):
            result = self.repeat(site, *arguments)
        if trouble == "full" and result.returncode != 0 and "space" in result.stderr:
            result = attempt(*site.command(*arguments))
        return result

    # ---------------------------------------------------------------- commands

    def rollback(self, trouble):
        snapshot = self.random.choice(self.snapshots)
        part = self.random.choice(["", "", "buckets", *HOMES])
        goal = self.files | {part: snapshot.files[part]} if part else dict(snapshot.files)
        self.change_homes([home for home in HOMES if part in ("", home)], homes.attack)
        with self.troubled(self.active, trouble):
            result = self.repeat(self.active, "snapshot", "rollback",
                                 f"/data/{part}@{snapshot.name}",
                                 after_kill=lambda: self.check_between(goal))
        has_newer_locks = part not in HOMES and any(
            isinstance(lock, protections.Lock) and lock not in snapshot.protections
            for lock in self.protections)
        assert result.returncode == 0 or (has_newer_locks and "lock" in result.stderr), result
        self.files = goal

    def trash(self, trouble):
        home = self.random.choice(HOMES)
        path = pathlib.Path("data", home, self.random.choice(["", *homes.PARTS]))
        goal = dict(self.files)
        self.change_homes([home], lambda *_: succeeded(
            attempt("rm", "-rf", self.active.mount / path)))
        with self.troubled(self.active, trouble):
            succeeded(self.repeat(self.active, "trash", "restore", f"/{path}",
                                  after_kill=lambda: self.check_between(goal)))
        self.files = goal

    def restore(self, trouble):
        snapshot, home = self.random.choice(self.snapshots), self.random.choice(HOMES)
        folder = self.active.mount / "data/restored"
        folder.mkdir()
        result = self.copy(self.active, trouble, "snapshot", "restore",
                           f"/data/{home}@{snapshot.name}", "/data/restored/home")
        assert result.returncode == 0 or "exists" in result.stderr, result  # killed when done
        homes.assert_tree(folder / "home", snapshot.files[home])
        shutil.rmtree(folder)

    def backup(self, trouble):
        location = self.work / f"backups-of-{self.active.folder.name}"
        copy = f"copy{next(self.numbers)}"
        with self.troubled(self.active, trouble):
            succeeded(self.repeat(self.active, "send", "/data", "--to", location, "--keep", "3",
                                  "--plaintext"))
        succeeded(self.copy(self.standby, trouble, "receive", "--from", location, f"/{copy}"))
        for home in HOMES:
            homes.assert_tree(self.standby.reader / copy / home, self.files[home])

    def follow(self, *options):
        self.standby.gabion("mirror", "add", f"{self.active.nodes}:/data", "/data", *options,
                            "--source-identity", self.standby.as_mirror)

    def take_over(self, snapshots):
        self.active, self.standby = self.standby, self.active
        self.snapshots = snapshots
        self.active.start_gateway()
        for protection in self.protections:
            if not protection.is_sent:
                protection.add(self.active)

    def failover(self, trouble):
        """The first site is lost during a transfer, and returns with changes of its own."""
        points = [self.take_snapshot()]
        succeeded(self.repeat(self.standby, "mirror", "run", "--once"))
        self.use()
        self.lock()
        points.append(self.take_snapshot())
        self.interrupt(self.standby, "mirror", "run", "--once")
        self.use()
        with self.troubled(self.standby, trouble):
            succeeded(self.repeat(self.standby, "mirror", "promote", "/data"))
        received = os.listdir(self.standby.reader / "data/.snapshots")
        points = [point for point in points if point.name in received]
        self.files, self.protections = dict(points[-1].files), list(points[-1].protections)
        self.take_over(points)
        self.follow("--force")

    def switch(self, trouble):
        self.take_snapshot()
        self.use()
        succeeded(self.copy(self.standby, trouble, "mirror", "switch", "/data",
                            "--source-admin", self.active.admin,
                            "--reverse-identity", self.active.as_mirror))
        self.take_over([])
        self.take_snapshot()

    def step(self, command, trouble="none"):
        print(f"{command}:{trouble}", flush=True)
        self.use()
        if self.random.random() < 0.3:
            self.lock()
        getattr(self, command)(trouble)
        self.check()
        if self.random.random() < 0.5:
            self.take_snapshot()


def plan(chance):
    """The long form has each command with each trouble, and the short form with one."""
    if os.environ.get("GABION_TEST_LONG"):
        steps = list(itertools.product(COMMANDS, TROUBLES))
    else:
        steps = list(zip(COMMANDS, itertools.cycle(chance.sample(TROUBLES, len(TROUBLES)))))
    return [("rollback", "full"), *chance.sample(steps, len(steps))]


def main(build, work, port, seed, *steps):
    model = Model(pathlib.Path(build), pathlib.Path(work), int(port), int(seed))
    model.set_up()
    for step in [step.split(":") for step in steps] or plan(model.random):
        model.step(*step)
    print(f"{model.n_killed} commands were killed")
    assert model.n_killed > 0


if __name__ == "__main__":
    main(*sys.argv[1:])
