"""Change a tree without a pause, check it now and then, and note each call's
result in a journal, until the file JOURNAL.stop is there. Any error ends it with
exit code 1. Usage: failover_load.py MOUNT NAME JOURNAL SEED [bulk]

NAME is that of this process, SHARED_NAME a directory all of them use. With
"bulk" files are long enough to lie in blocks on the nodes. The journal, which
lies outside of the mount, has a line for each operation before and after it:
    ["begin", OPERATION...]              see failover_tree.py
    ["done", BEGAN, CALL, SECONDS]       when, and its longest system call
    ["failed", BEGAN, CALL, SECONDS, ERROR]
Each line is one write(2), which the death of a process does not undo."""
import json
import os
import random
import sys
import time

from failover_tree import Tree
from forms import pace

SHARED_NAME = "shared"


class Load:
    def __init__(self, mount, name, journal_path, seed, is_bulk):
        self.mount = mount
        self.rng = random.Random(f"{seed} {name}")
        self.tree = Tree(name, SHARED_NAME)
        self.is_bulk = is_bulk
        self.journal_path = journal_path
        self.journal = os.open(journal_path, os.O_CREAT | os.O_APPEND | os.O_WRONLY)
        self.longest = ("", 0.0)

    def note(self, *line):
        os.write(self.journal, (json.dumps(line) + "\n").encode())

    def call(self, function, *args):
        """A system call, timed. Paths are relative to the mount."""
        args = [f"{self.mount}/{arg}" if isinstance(arg, str) else arg for arg in args]
        self.current = (function.__name__, time.time())
        result = function(*args)
        seconds = time.time() - self.current[1]
        if seconds > self.longest[1]:
            self.longest = (function.__name__, seconds)
        return result

    def write(self, path, flags, data):
        fd = self.call(os.open, path, flags)
        while data:
            data = data[self.call(os.write, fd, data):]
        self.call(os.fsync, fd)
        self.call(os.close, fd)

    def perform(self, op):
        word, *args = op
        if word == "create":
            self.write(args[0], os.O_CREAT | os.O_EXCL | os.O_WRONLY, self.tree.content(args[0], self.is_bulk))
        elif word == "overwrite":
            self.write(args[0], os.O_TRUNC | os.O_WRONLY, self.tree.content(args[0], self.is_bulk))
        elif word in ("rename", "movedir"):
            self.call(os.rename, *args)
        else:
            self.call(getattr(os, word), *args)

    def check_something(self):
        directory = self.rng.choice(sorted(self.tree.dirs) + [SHARED_NAME])
        found = set(self.call(os.listdir, directory))
        if directory == SHARED_NAME:
            found = {name for name in found if name.startswith(f"{self.tree.own}.")}
        if found != self.tree.names_in(directory):
            raise ValueError(f"{directory}: {sorted(found ^ self.tree.names_in(directory))} are there or not")
        if not self.tree.files:
            return
        path = self.rng.choice(sorted(self.tree.files))
        fd = self.call(os.open, path, os.O_RDONLY)
        wanted = self.tree.content(path, self.is_bulk)
        data = b""
        while piece := self.call(os.read, fd, 1 << 20):
            data += piece
        links = self.call(os.fstat, fd).st_nlink
        self.call(os.close, fd)
        wanted_links = self.tree.links[self.tree.files[path]]
        if data != wanted or links != wanted_links:
            raise ValueError(f"{path}: {len(data)} of {len(wanted)} bytes, equal: {data == wanted}; "
                             f"{links} links instead of {wanted_links}, now {os.stat(f'{self.mount}/{path}').st_nlink}")

    def step(self, op):
        began = time.time()
        self.longest = ("", 0.0)
        try:
            if op is None:
                self.check_something()
            else:
                self.note("begin", *op)
                self.tree.apply(op)
                self.perform(op)
        except (OSError, ValueError) as error:
            self.note("failed", began, self.current[0], time.time() - self.current[1], str(error))
            sys.exit(f"{self.tree.own}: {op}: {self.current[0]} after {time.time() - self.current[1]:.1f} s: {error}")
        self.note("done" if op is not None else "checked", began, *self.longest)

    def run(self):
        os.mkdir(f"{self.mount}/{self.tree.own}")
        while not os.path.exists(self.journal_path + ".stop"):
            self.step(self.tree.choose(self.rng))
            if self.rng.random() < 0.1:
                self.step(None)
            pace(0.5 if self.is_bulk else 0.15)


def main():
    mount, name, journal_path, seed, *more = sys.argv[1:]
    Load(mount, name, journal_path, seed, "bulk" in more).run()


if __name__ == "__main__":
    main()
