"""rsync, cp, mv and tar do on a mount what they do on a local disk.

Usage: copies.py MOUNT SECOND-MOUNT LOCAL FIRST-SEED N-SEEDS

Each seed gives a tree, and a series of copies and changes. Four processes run it at once: into the
mount, out of it, within it, and between local directories. Their results and exit statuses must
agree. What stat has shown on the mount must also stay, and be the same on the second mount."""
import contextlib
import multiprocessing
import os
import random
import shlex
import shutil
import signal
import stat
import subprocess
import sys
import traceback

import ranges
from copies_tree import Tree, describe, walk

MOUNT, SECOND, LOCAL = sys.argv[1:4]
SEEDS = range(int(sys.argv[4]), int(sys.argv[4]) + int(sys.argv[5]))
SIDES = {"local": (LOCAL, LOCAL), "into": (LOCAL, MOUNT), "out": (MOUNT, LOCAL),
         "within": (MOUNT, MOUNT)}
TIMEOUT = 300
PR_SET_PDEATHSIG = 1

# Each is used or not, independently. Of those with a bar, at most one alternative is.
RSYNC_WAYS = ["--sparse", "--preallocate", "--no-whole-file", "--checksum|--ignore-times",
              "--fsync",
              "--delete-before|--delete-after|--delete-delay"]
RSYNC_OPTIONS = RSYNC_WAYS + ["-H", "-A", "-X",
                              "--inplace|--append-verify|--delay-updates|--partial", "--delete",
                              "--update|--ignore-existing|--existing|--size-only", "--backup",
                              "--force", "--fuzzy",
                              "--omit-dir-times", "--chmod=g+w"]
CP_WAYS = ["--sparse=always|--sparse=never", "--reflink=never|--reflink=auto"]
CP_OPTIONS = CP_WAYS + ["--force|--remove-destination", "--no-preserve=mode|--no-preserve=xattr"]
TAR_WAYS = ["--sparse|--sparse --hole-detection=raw"]
UNTAR_OPTIONS = ["--overwrite|--skip-old-files|--no-overwrite-dir", "--touch", "--no-same-owner",
                 "--delay-directory-restore"]
TAR_ALL = "--acls --xattrs --xattrs-include='*'"


def some(rng, options):
    return " ".join(rng.choice(option.split("|")) for option in options if rng.random() < 0.3)


def rsync(options):
    """By default it compares whole seconds, which the four processes do not share."""
    return f'rsync --modify-window=-1 {options} "$1/" "$2/"'


def tar(create, extract):
    return f'tar -C "$1" --sort=name {create} -cf - . | tar -C "$2" {extract} -xf -'


def exact_copy(rng):
    return rng.choice([rsync(f"-aHAX {some(rng, RSYNC_WAYS)}"),
                       f'cp -a {some(rng, CP_WAYS)} "$1/." "$2"',
                       tar(f"--format=posix {TAR_ALL} {some(rng, TAR_WAYS)}", TAR_ALL)])


def any_copy(rng):
    rsync_options = some(rng, RSYNC_OPTIONS)
    if {"--inplace", "--append-verify"} & {*rsync_options.split()} and "--backup" in rsync_options:
        rsync_options += " -H"  # Or rsync races with itself for the backup of a second name.
    return rng.choice([
        rsync(f"-a {rsync_options}"),
        rsync(f"{rng.choice(['-a', '-r', '-rlt', '-rlpD'])} {rsync_options}"),
        f'cp {rng.choice(["-a", "-a", "-dR", "-dRp"])} {some(rng, CP_OPTIONS)} "$1/." "$2"',
        tar(f"{rng.choice(['--format=gnu', '--format=posix'])} {some(rng, TAR_WAYS)}",
            some(rng, UNTAR_OPTIONS)),
        exact_copy(rng)])


def start(function, *arguments):
    """Run the function in a process that ends with this one. Returns the other end of its pipe."""
    ours, theirs = multiprocessing.Pipe()
    if os.fork() == 0:
        try:
            ranges.libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            function(theirs, *arguments)
        except Exception:
            traceback.print_exc()
        finally:
            os.kill(os.getpid(), signal.SIGKILL)
    theirs.close()
    return ours


def launch(pipe, unused):
    """Run commands, with no file open: the child's close would write mapped pages back."""
    unused.close()
    for command, arguments, patience in iter(pipe.recv, None):
        with subprocess.Popen(["bash", "-c", command + '; echo "${PIPESTATUS[*]}"', "copy",
                               *arguments],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              start_new_session=True) as process:
            try:
                output = process.communicate(timeout=patience)
            except subprocess.TimeoutExpired:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                output = process.communicate()
        pipe.send([text.decode(errors="replace").strip() for text in output])


def shown(top):
    return {name: (status.st_size, status.st_blocks, status.st_mtime_ns, status.st_ctime_ns,
                   status.st_nlink)
            for name, status in walk(top)}


class Series:
    """One seed on one side. Each step is its command, what must agree, and the messages."""

    def __init__(self, seed, side, launcher):
        self.rng, self.launcher, self.steps = random.Random(seed), launcher, []
        self.source, self.target = places(seed, side)

    def run(self, command, patience=TIMEOUT):
        self.launcher.send((command, (self.source, self.target), patience))
        return self.launcher.recv()

    def copy(self, command, checks_times=False):
        status, messages = self.run(command)
        tops = [top for top in (self.source, self.target) if os.path.exists(top)]
        before = {top: shown(top) for top in tops}
        result = {"exit": status, "source": describe(self.source), "target": describe(self.target)}
        if checks_times:
            copied = {name: status[2] for name, status in before[self.target].items()}
            result["times"] = {name: {"kept": copied.get(name) == status[2]}
                               for name, status in before[self.source].items()}
        if self.rng.random() < 0.5:  # Not always, because this takes the leases away.
            for top in filter(lambda top: top.startswith(MOUNT), tops):
                other = SECOND + top[len(MOUNT):]
                for where, now in ("second", shown(other)), ("first", shown(top)):
                    lines = differences(before[top], now)
                    assert not lines, f"{command}: the {where} mount shows {lines}"
                lines = differences(result["source" if top == self.source else "target"],
                                    describe(other))
                assert not lines, f"{command}: the second mount has {lines}"
        self.steps.append((command, result, messages))

    def copy_anyhow(self):
        self.copy(any_copy(self.rng))

    def copy_exactly(self):
        self.copy(exact_copy(self.rng), checks_times=True)

    def interrupt(self):
        """Wherever a copy ends, rsync must be able to complete it."""
        command = exact_copy(self.rng)
        self.run(command, patience=self.rng.choice([0.01, 0.03, 0.1]) * self.rng.random())
        repair = rsync(f"-aHAX --force {some(self.rng, RSYNC_WAYS[:-1])} --delete")
        self.copy(f": {shlex.quote('after killing ' + command)}; {repair}", checks_times=True)

    def move(self):
        options = some(self.rng, ["--force", "--backup=numbered", "--update"])
        entries = 'find "$1" -mindepth 1 -maxdepth 1'
        self.copy(self.rng.choice([
            f'mv -T {options} "$1" "$2/moved"',
            f'mkdir "$2/moved" && {entries} -exec mv {options} -t "$2/moved" {{}} +',
            rsync(f"-aHAX --remove-source-files {some(self.rng, RSYNC_WAYS)}")]))

    def play(self):
        with contextlib.closing(Tree(self.source, self.rng)) as tree:
            self.rng.choice([self.copy_anyhow] * 3 + [self.copy_exactly, self.interrupt])()
            tree.change()
            self.rng.choice([self.copy_anyhow] * 4 + [self.interrupt, self.move])()
        for top in self.source, self.target:
            if os.path.exists(top):
                shutil.rmtree(top)


def places(seed, side):
    return [f"{top}/{seed}-{side}-{role}" for top, role in zip(SIDES[side], ("source", "target"))]


def serve(pipe, side):
    launcher = start(launch, pipe)
    for seed in SEEDS:
        series = Series(seed, side, launcher)
        try:
            series.play()
        except (AssertionError, OSError):
            pipe.send(traceback.format_exc(-2))
        else:
            pipe.send(series.steps)


def differences(wanted, found, where=""):
    if not (isinstance(wanted, dict) and isinstance(found, dict)):
        return [] if wanted == found else [f"{where} {found}, not {wanted}"]
    return [line for key in sorted({*wanted, *found})
            for line in differences(wanted.get(key), found.get(key), f"{where} {key[:40]!r}")]


def complaints(wanted, found):
    if isinstance(wanted, str) or isinstance(found, str):
        return [found] if isinstance(found, str) else []
    for i, ((_, result, said), (_, other, other_said)) in enumerate(zip(wanted, found)):
        if lines := differences(result, other):
            commands = [step[0] for step in wanted[:i + 1]]
            return commands + lines[:8] + [f"messages: {other_said[:500]!r}, not {said[:500]!r}"]
    return []


def main():
    # Only a directory that is in a snapshot has the virtual name .snapshots.
    for path in (path for seed in SEEDS for side in SIDES for path in places(seed, side)):
        os.mkdir(path, stat.S_IRWXU)
    subprocess.run([os.environ["GABION_TEST_TOOL"], "snapshot", "create", MOUNT,
                    f"seed-{SEEDS[0]}"],
                   check=True, stdout=subprocess.DEVNULL)
    pipes, failed = {side: start(serve, side) for side in SIDES}, []
    for seed in SEEDS:
        results = {side: pipe.recv() for side, pipe in pipes.items()}
        for side, found in results.items():
            if lines := complaints(results["local"], found):
                print(f"FAIL: seed {seed}, {side}", *lines, sep="\n  ", file=sys.stderr, flush=True)
                failed.append(seed)
    print(f"{len(SEEDS) - len(set(failed))} of {len(SEEDS)} seeds agree")
    sys.exit(len(failed) > 0)


if __name__ == "__main__":
    main()
