"""Whatever moment a mount dies at, what it leaves at a shard is what its programs had
done up to some moment: all that came before the last fsync, and nothing half.
    deaths.py write DIR JOURNAL SEED    until DIR is gone
    deaths.py check DIR JOURNAL         by way of another mount

The journal, on another filesystem, has a line for each step before it is taken:
a word, a path and what else the step needs; `synced` when fsync has returned."""
import os
import random
import sys

from forms import pace

DIRECTORIES = ["a", "b", "a/c", "b/d", "a/e"]
SLOT_SHIFT = 41  # see ino_to_st_ino() in cluster/meta/ino.h
FILES = 8  # names in each


def content_of(number):
    rng = random.Random(number)
    return f"{number}\n".encode() + rng.randbytes(rng.choice([0, 10, 3000, 3000, 16384, 100000]))


# ------------------------------------------------------------------- writing

class Writer:
    def __init__(self, base, journal, seed):
        self.base = base
        self.journal = open(journal, "w", buffering=1)
        self.rng = random.Random(seed)
        self.there = set()
        self.number = 0
        self.choose()

    def note(self, *words):
        print(*words, file=self.journal)

    def choose(self):
        """What to do for a while."""
        self.replaces = self.rng.random() < 0.7
        self.directories = self.rng.sample(DIRECTORIES, self.rng.choice([1, 1, 2, 5]))

    def path(self):
        return f"{self.rng.choice(self.directories)}/{self.rng.randrange(FILES)}"

    def one_of_them(self):
        near = [path for path in self.there if os.path.dirname(path) in self.directories]
        return self.rng.choice(sorted(near or self.there))

    def create(self, path):
        self.number += 1
        self.note("create", path)
        fd = os.open(f"{self.base}/{path}", os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600)
        self.note("fill", path, self.number)
        os.write(fd, content_of(self.number))
        if self.rng.random() < 0.3:
            self.note("mode", path, 0o644)
            os.fchmod(fd, 0o644)
        if self.rng.random() < 0.01:
            os.fsync(fd)
            self.note("synced", path)
        os.close(fd)
        self.there.add(path)

    def make(self):
        path = self.path()
        if path not in self.there:
            self.create(path)

    def replace(self):
        path = self.path()
        if self.replaces or path not in self.there:
            new = f"{os.path.dirname(path)}/new"
            self.create(new)
            self.rename(new, path)

    def move(self):
        path = self.path()
        if self.replaces or path not in self.there:
            self.rename(self.one_of_them(), path)

    def rename(self, old, new):
        same = new in self.there and os.path.samefile(f"{self.base}/{old}", f"{self.base}/{new}")
        if not same:  # else nothing would be done
            self.note("rename", old, new)
            os.rename(f"{self.base}/{old}", f"{self.base}/{new}")
            self.there.discard(old)
            self.there.add(new)

    def link(self):
        old, new = self.one_of_them(), self.path()
        if new not in self.there:
            self.note("link", old, new)
            os.link(f"{self.base}/{old}", f"{self.base}/{new}")
            self.there.add(new)

    def remove(self):
        path = self.one_of_them()
        self.note("remove", path)
        os.unlink(f"{self.base}/{path}")
        self.there.discard(path)

    def run(self):
        for path in DIRECTORIES:
            self.note("mkdir", path)
            os.mkdir(f"{self.base}/{path}")
        self.create("a/0")
        while True:
            if self.rng.random() < 0.01:
                self.choose()
            kinds = [self.make, self.replace] * 2 + [self.move, self.link] + [self.remove] * 4
            self.rng.choice(kinds if len(self.there) > 2 else kinds[:2])()
            pace(0.002)


# ------------------------------------------------------------------ checking

def snapshot(base):
    """What is there: path -> inode, mode, number of the content; None: empty."""
    found = {}
    for directory, directories, files in os.walk(base):
        within = os.path.relpath(directory, base)
        found.update({os.path.normpath(f"{within}/{name}"): "directory" for name in directories})
        for name in files:
            with open(f"{directory}/{name}", "rb") as file:
                data = file.read()
                mode = os.fstat(file.fileno()).st_mode & 0o777
            number = int(data.split(b"\n")[0]) if data else None
            if data and data != content_of(number):
                sys.exit(f"{within}/{name}: {len(data)} bytes are not those of {number}")
            found[os.path.normpath(f"{within}/{name}")] = (mode, number)
    return found


def states(journal):
    """After each step what is there, and whether nothing before that may be left."""
    there = {}  # path -> [mode, number], shared by links
    yield False, {}
    for line in open(journal):
        word, path, *rest = line.split()
        if word == "mkdir":
            there[path] = "directory"
        elif word == "create":
            there[path] = [0o600, None]
        elif word == "fill":
            there[path][1] = int(rest[0])
        elif word == "mode":
            there[path][0] = int(rest[0])
        elif word == "link":
            there[rest[0]] = there[path]
        elif word == "remove":
            del there[path]
        elif word == "rename":
            there[rest[0]] = there.pop(path)
        yield word == "synced", {name: what if what == "directory" else tuple(what) for name, what in there.items()}


def slot_of(base, directory):
    """Which says what shard has its names; if it is not there, that of its parent."""
    if os.path.isdir(f"{base}/{directory}"):
        return os.stat(f"{base}/{directory}").st_ino >> SLOT_SHIFT
    return slot_of(base, os.path.dirname(directory))


def check_directories(base, journal, found, directories):
    left, nearest = None, (0, {})
    for n, (is_synced, state) in enumerate(states(journal)):
        left = None if is_synced else left
        different = {name: (found.get(name), state.get(name)) for name in {*found, *state}
                     if found.get(name) != state.get(name) and os.path.dirname(name) in directories}
        if not different:
            left = n
        elif is_synced or len(different) <= len(nearest[1]) or nearest[0] == 0:
            nearest = (n, different)
    if left is None:
        sys.exit(f"{base} is as after none of {n} steps that may be the last; after {nearest[0]} there are, "
                 f"but should be: {nearest[1]}")
    return f"{left} of {n}"


def check(base, journal):
    found = snapshot(base)
    slots = {}
    for directory in ["", *DIRECTORIES]:
        slots.setdefault(slot_of(base, directory), set()).add(directory)
    print("steps left:", ", ".join(check_directories(base, journal, found, together) for together in slots.values()))


{"write": lambda base, journal, seed: Writer(base, journal, seed).run(), "check": check}[sys.argv[1]](*sys.argv[2:])
