"""Seeded random changes through several mounts. A name is never used again after its removal, and
an open file gets only new names."""
import collections
import itertools
import os
import random

from event_followers import DIRECTORY, END, scan, stamped

chance = random.Random(os.environ.get("SEED", 1))
numbers = itertools.count()
journal = collections.deque(maxlen=20000)  # of open files and faults, to explain a failure


def content():
    return chance.randbytes(chance.choice([10, 100, 1000, 20000])) + END


def open_to_append(path, flags=0):
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | flags)
    journal.append(stamped(f"OPENED {path} as {descriptor}"))
    return descriptor


class Changes:
    """The changes of programs below one directory, which must exist. The second root, if any,
    is that of a listener."""

    def __init__(self, top, roots, s3=None):
        self.top, self.roots, self.s3 = top, roots, s3
        self.writing = {}  # the descriptors of each unfinished file
        self.local = set()  # those on the listener
        self.reload()

    def reload(self):
        found = scan(self.roots[0], self.top)
        self.files = [path for path in sorted(found) if found[path] != DIRECTORY]
        self.directories = [self.top] + [path for path in sorted(found) if path not in self.files]

    def at(self, path):
        return chance.choice(self.roots) / path

    def new_name(self, outside=None):
        return chance.choice([path for path in self.directories if path.count("/") < 4 and (
            outside is None or not f"{path}/".startswith(f"{outside}/"))]) + f"/{next(numbers)}"

    def pick(self):
        return self.files.pop(chance.randrange(len(self.files)))

    def create(self):
        self.files.append(self.new_name())
        self.at(self.files[-1]).write_bytes(content())

    def begin(self):
        root, path = chance.choice(self.roots), self.new_name()
        self.writing[path] = [open_to_append(root / path, os.O_CREAT)]
        if root in self.roots[1:2]:
            self.local.add(self.writing[path][0])
        os.write(self.writing[path][0], b"the beginning")

    def go_on(self):
        """Write more, through a further descriptor at times, which may be on another mount. The
        listener's kernel reports each close of its own, so its files have only one writer."""
        if self.writing:
            path, descriptors = chance.choice(list(self.writing.items()))
            if len(descriptors) < 3 and chance.random() < 0.5 and descriptors[0] not in self.local:
                root = chance.choice(self.roots[::2])
                descriptors.append(open_to_append(root / path))
            os.write(descriptors[-1], b"more")
            if chance.random() < 0.3:
                os.fsync(descriptors[-1])

    def close(self):
        if self.writing:
            path, descriptors = chance.choice(list(self.writing.items()))
            descriptor = descriptors.pop(chance.randrange(len(descriptors)))
            if not descriptors:
                os.write(descriptor, END)
                del self.writing[path]
                self.files.append(path)
                if chance.random() < 0.5:  # the close has nothing left to commit
                    os.fsync(descriptor)
            journal.append(stamped(f"CLOSING {path} as {descriptor}"))
            os.close(descriptor)
            self.local.discard(descriptor)

    def rename_open(self):
        if self.writing:
            root, old, new = chance.choice(self.roots), chance.choice(list(self.writing)), \
                self.new_name()
            os.rename(root / old, root / new)
            self.writing[new] = self.writing.pop(old)

    def overwrite(self):
        """The listener's kernel would report only one name of a file with hard links."""
        path = chance.choice(self.files)
        has_links = self.at(path).stat().st_nlink > 1
        with open(self.roots[0] / path if has_links else self.at(path), "r+b", 0) as file:
            file.write(chance.randbytes(8))

    def rename(self):
        root, old = chance.choice(self.roots), self.pick()
        self.files.append(self.new_name())
        os.rename(root / old, root / self.files[-1])

    def replace(self):
        root, old = chance.choice(self.roots), self.pick()
        if self.files and not os.path.samefile(root / old, root / self.files[-1]):
            os.rename(root / old, root / self.files[-1])
        else:
            self.files.append(old)

    def link(self):
        root, old = chance.choice(self.roots), chance.choice(self.files)
        if (root / old).stat().st_nlink < 4:
            self.files.append(self.new_name())
            os.link(root / old, root / self.files[-1])

    def remove(self):
        self.at(self.pick()).unlink()

    def make_directory(self):
        if len(self.directories) < 12:
            self.directories.append(self.new_name())
            self.at(self.directories[-1]).mkdir()

    def move_directory(self):
        def moved(path):
            return new + path[len(old):] if f"{path}/".startswith(f"{old}/") else path

        if len(self.directories) > 1:
            root, old = chance.choice(self.roots), chance.choice(self.directories[1:])
            new = self.new_name(old)
            os.rename(root / old, root / new)
            self.files, self.directories = ([moved(path) for path in paths]
                                            for paths in (self.files, self.directories))
            self.writing = {moved(path): value for path, value in self.writing.items()}

    def remove_directory(self):
        path = chance.choice(self.directories)
        if path != self.top and not os.listdir(self.at(path)):
            self.at(path).rmdir()
            self.directories.remove(path)

    def upload(self):
        """In the top directory only, because a deletion through S3 prunes empty ones."""
        keys = [path for path in self.files if os.path.dirname(path) == self.top]
        key = chance.choice(keys) if keys and chance.random() < 0.5 else \
            f"{self.top}/{next(numbers)}"
        if key in keys and len(keys) > 1 and chance.random() < 0.5:
            self.s3().delete_object(Bucket="bucket", Key=key)
            self.files.remove(key)
        else:
            self.s3().put_object(Bucket="bucket", Key=key, Body=content())
            self.files += [key] * (key not in keys)

    def step(self):
        actions = [self.create, self.begin, self.go_on, self.close, self.close, self.rename_open,
                   self.make_directory, self.move_directory, self.remove_directory]
        if self.files:
            actions += [self.overwrite, self.rename, self.replace, self.link]
            actions += [self.remove] * (1 + len(self.files) // 15)
        chance.choice(actions + [self.upload] * 2 * bool(self.s3))()

    def run(self, n, fault=lambda: None):
        at = chance.randrange(n)
        for i in range(n):
            self.step()
            if i == at:
                journal.append(stamped("beginning the fault"))
                fault()
                journal.append(stamped("after the fault"))
        while self.writing:
            self.close()
