"""Random changes of names on several mounts in turn, each answer checked against
a model in memory: what one call has done, every later call sees, wherever it is
made. Usage: names.py OPERATIONS SEED DIR...; the DIRs are the same directory."""
import errno
import os
import random
import stat
import sys


class Node:
    """An inode of the model: `names` of a directory, `data` of a file."""

    def __init__(self, names=None, data=None, target=None):
        self.names, self.data, self.target = names, data, target
        self.nlink, self.mode = 1, None
        self.movers = set()  # mounts that have given it another parent

    def is_dir(self):
        return self.names is not None


class Model:
    def __init__(self, bases, seed):
        self.bases = bases
        self.rng = random.Random(seed)
        self.root = Node(names={})
        self.base = bases[0]
        self.log = []

    # ---------------------------------------------------------------- choosing

    def dirs(self, node=None, path=""):
        node = node or self.root
        yield path, node
        for name, child in node.names.items():
            if child.is_dir():
                yield from self.dirs(child, f"{path}/{name}")

    def pick_dir(self):
        return self.rng.choice(list(self.dirs()))

    def pick_name(self):
        return f"n{self.rng.randrange(12)}"

    def pick_entry(self):
        """A path, its directory, its name; mostly of something that is there."""
        path, directory = self.pick_dir()
        name = self.pick_name()
        if directory.names and self.rng.random() < 0.8:
            name = self.rng.choice(list(directory.names))
        return f"{path}/{name}", directory, name

    # ------------------------------------------------------------------- calls

    def call(self, expected, function, *args):
        """Run a system call that ends with this errno, or 0."""
        self.log.append((os.path.basename(os.path.dirname(self.base)), function.__name__, args))
        try:
            result = function(*args)
        except OSError as error:
            if error.errno != expected:
                self.fail(f"{errno.errorcode[error.errno]}, not {errno.errorcode.get(expected, 'success')}")
            return None
        if expected != 0:
            self.fail(f"succeeded, not {errno.errorcode[expected]}")
        return result

    def fail(self, what):
        for line in self.log[-25:]:
            print(*line, file=sys.stderr)
        sys.exit(f"after {len(self.log)} calls: {what}")

    def expect(self, got, wanted):
        if got != wanted:
            self.fail(f"{got!r}, not {wanted!r}")

    # --------------------------------------------------------------- operations

    def create(self):
        path, directory, name = self.pick_entry()
        data = self.rng.randbytes(self.rng.choice([0, 10, 4096, 20000]))

        def write_new(path):
            fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644)
            os.write(fd, data)
            if self.rng.random() < 0.1:
                os.fsync(fd)
            os.close(fd)

        if name in directory.names:
            self.call(errno.EEXIST, write_new, self.base + path)
        else:
            self.call(0, write_new, self.base + path)
            directory.names[name] = Node(data=data)

    def mkdir(self):
        path, directory, name = self.pick_entry()
        if name in directory.names:
            self.call(errno.EEXIST, os.mkdir, self.base + path)
        else:
            self.call(0, os.mkdir, self.base + path)
            directory.names[name] = Node(names={})

    def symlink(self):
        path, directory, name = self.pick_entry()
        if name in directory.names:
            self.call(errno.EEXIST, os.symlink, "target", self.base + path)
        else:
            self.call(0, os.symlink, "target", self.base + path)
            directory.names[name] = Node(target="target")

    def unlink(self):
        path, directory, name = self.pick_entry()
        node = directory.names.get(name)
        if node is None:
            self.call(errno.ENOENT, os.unlink, self.base + path)
        elif node.is_dir():
            self.call(errno.EISDIR, os.unlink, self.base + path)
        else:
            self.call(0, os.unlink, self.base + path)
            node.nlink -= 1
            del directory.names[name]

    def rmdir(self):
        path, directory, name = self.pick_entry()
        node = directory.names.get(name)
        if node is None:
            self.call(errno.ENOENT, os.rmdir, self.base + path)
        elif not node.is_dir():
            self.call(errno.ENOTDIR, os.rmdir, self.base + path)
        elif node.names:
            self.call(errno.ENOTEMPTY, os.rmdir, self.base + path)
        else:
            self.call(0, os.rmdir, self.base + path)
            del directory.names[name]

    def link(self):
        path, directory, name = self.pick_entry()
        to, to_directory, to_name = self.pick_entry()
        node = directory.names.get(name)
        if node is None or node.is_dir() or node.target is not None or to_name in to_directory.names:
            return
        self.call(0, os.link, self.base + path, self.base + to)
        node.nlink += 1
        to_directory.names[to_name] = node

    def rename(self):
        path, directory, name = self.pick_entry()
        to, to_directory, to_name = self.pick_entry()
        node, victim = directory.names.get(name), to_directory.names.get(to_name)
        if node is None:
            self.call(errno.ENOENT, os.rename, self.base + path, self.base + to)
            return
        if node.is_dir() and (to + "/").startswith(path + "/"):
            return
        if victim is not None and (victim.is_dir() or node.is_dir() or (path + "/").startswith(to + "/")):
            return
        if node.is_dir() and to_directory is not directory:
            # Within such a rename Linux cannot follow a move that it has not seen:
            # See "Different behaviour" in docs/posix.md.
            if node.movers - {self.base}:
                self.call(0, os.lstat, self.base + path)
            node.movers.add(self.base)
        self.call(0, os.rename, self.base + path, self.base + to)
        if victim is not node:
            del directory.names[name]
            to_directory.names[to_name] = node
            if victim is not None:
                victim.nlink -= 1

    def chmod(self):
        path, directory, name = self.pick_entry()
        node = directory.names.get(name)
        if node is not None and node.target is None:
            node.mode = self.rng.choice([0o600, 0o644, 0o755, 0o700])
            self.call(0, os.chmod, self.base + path, node.mode)

    def append(self):
        path, directory, name = self.pick_entry()
        node = directory.names.get(name)
        if node is None or node.data is None:
            return
        data = self.rng.randbytes(100)

        def add(path):
            with open(path, "ab", buffering=0) as file:
                file.write(data)

        self.call(0, add, self.base + path)
        node.data += data

    def look(self):
        path, directory, name = self.pick_entry()
        node = directory.names.get(name)
        if node is None:
            self.call(errno.ENOENT, os.lstat, self.base + path)
            return
        self.check(path, node)

    def read(self, path):
        with open(path, "rb", buffering=0) as file:
            return file.read()

    def check(self, path, node):
        got = self.call(0, os.lstat, self.base + path)
        if node.mode is not None:
            self.expect(stat.S_IMODE(got.st_mode), node.mode)
        if node.is_dir():
            self.expect(sorted(self.call(0, os.listdir, self.base + path)), sorted(node.names))
            self.expect(got.st_nlink, 2 + sum(child.is_dir() for child in node.names.values()))
        elif node.target is not None:
            self.expect(self.call(0, os.readlink, self.base + path), node.target)
        else:
            self.expect((got.st_nlink, got.st_size), (node.nlink, len(node.data)))
            self.expect(self.call(0, self.read, self.base + path), bytes(node.data))

    def check_all(self):
        for self.base in self.bases:
            for path, directory in self.dirs():
                self.check(path, directory)
                for name, node in directory.names.items():
                    self.check(f"{path}/{name}", node)

    # --------------------------------------------------------------------- run

    def run(self, operations):
        kinds = [self.create] * 6 + [self.mkdir] * 2 + [self.unlink] * 3 + [self.look] * 4 + [
            self.symlink, self.rmdir, self.link, self.rename, self.rename, self.chmod, self.append]
        for i in range(operations):
            if self.rng.random() < 0.1:  # in bursts: leases are for who stays
                self.base = self.rng.choice(self.bases)
            self.rng.choice(kinds)()
        self.check_all()


if __name__ == "__main__":
    Model(sys.argv[3:], int(sys.argv[2])).run(int(sys.argv[1]))
