"""Programs that keep a copy of a tree from its events alone, in memory.

Each reads a file when an event says that it is complete, and scans a directory only when it
arrives or at a gap. A follower notes in `faults` what no true event could have caused.
"""
import ctypes
import http.server
import json
import os
import select
import struct
import subprocess
import threading
import time
import urllib.parse
from pathlib import Path

END = b"<end>"  # of every finished file
DIRECTORY = "directory"


def stamped(text):
    return f"{time.time():.3f} {text}"


def read(path):
    try:
        return path.read_bytes()
    except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
        return None
    except OSError as error:
        assert error.errno == 116, error  # ESTALE: it has been removed meanwhile
        return None


def list_directory(path):
    try:
        with os.scandir(path) as entries:
            return [(entry.name, entry.is_dir()) for entry in entries]
    except OSError as error:
        assert error.errno in (2, 20, 116), error
        return []


def scan(root, path="", visit=lambda path: None):
    """The files and directories below `path`, by their paths from the root."""
    found = {}
    visit(path)
    for name, is_directory in list_directory(root / path):
        child = os.path.join(path, name)
        if name.startswith(".gabion-"):
            continue
        if is_directory:
            found |= {child: DIRECTORY} | scan(root, child, visit)
        elif (content := read(root / child)) is not None:
            found[child] = content
    return found


class Follower:
    has_directories = True

    def __init__(self, root):
        self.root = Path(root)
        self.lock = threading.RLock()
        self.copy, self.deleted, self.faults, self.history = {}, set(), [], []
        self.n_gaps = self.n_events = 0

    def start(self, loop):
        def guarded():
            try:
                loop()
            except Exception as error:
                self.faults.append(repr(error))
                raise

        threading.Thread(target=guarded, daemon=True).start()

    def note(self, kind, path):
        self.n_events += 1
        self.history.append(stamped(f"{kind} {path}"))
        if ".gabion-" in path:
            self.faults.append(f"{kind} of the temporary name {path}")

    def drop(self, path):
        if self.copy.pop(path, None) == DIRECTORY or not path:
            prefix = os.path.join(path, "")
            self.copy = {key: value for key, value in self.copy.items()
                         if not key.startswith(prefix)}

    def delete(self, path):
        self.deleted.add(path)
        self.drop(path)

    def take(self, path, is_finished):
        content = read(self.root / path)
        if content is not None:
            self.copy[path] = content
            if is_finished and not content.endswith(END):
                self.faults.append(stamped(f"took {path} with {len(content)} bytes, unfinished"))

    def enter(self, path):
        """Called before a directory is listed."""

    def take_tree(self, path):
        self.drop(path)
        if not path or (self.root / path).is_dir():
            self.copy |= scan(self.root, path, self.enter) | ({path: DIRECTORY} if path else {})

    def rescan(self, path=""):
        self.n_gaps += 1
        self.history.append(stamped(f"gap {path}"))
        self.take_tree(path)

    def differences(self, tree):
        with self.lock:
            return sorted(path for path in tree.keys() | self.copy.keys()
                          if tree.get(path) != self.copy.get(path) and (
                              self.has_directories or
                              DIRECTORY not in (tree.get(path), self.copy.get(path))))


class Inotify(Follower):
    """IN_ATTRIB of a watched directory is the sign of a gap in it."""
    KINDS = {0x4: "attrib", 0x8: "close", 0x40: "moved_from", 0x80: "moved_to", 0x100: "create",
             0x200: "delete"}
    IS_DIRECTORY, OVERFLOW = 0x40000000, 0x4000
    libc = ctypes.CDLL(None, use_errno=True)

    def __init__(self, root):
        super().__init__(root)
        self.fd, self.paths = self.libc.inotify_init1(os.O_CLOEXEC), {}
        self.take_tree("")
        self.start(self.follow)

    def enter(self, path):
        number = self.libc.inotify_add_watch(self.fd, bytes(self.root / path), sum(self.KINDS))
        if number >= 0:
            self.paths[number] = path

    def follow(self):
        while select.select([self.fd], [], []):
            data = os.read(self.fd, 1 << 16)
            while data:
                number, mask, _, size = struct.unpack_from("iIII", data)
                name, data = data[16:16 + size].rstrip(b"\0").decode(), data[16 + size:]
                with self.lock:
                    if mask & self.OVERFLOW:
                        self.rescan()
                    elif kind := self.KINDS.get(mask & 0xfff):
                        self.apply(kind, self.paths[number], name, mask & self.IS_DIRECTORY)

    def apply(self, kind, directory, name, is_directory):
        path = os.path.join(directory, name) if name else directory
        self.note(kind, path)
        if not name:
            self.rescan(path)
        elif kind in ("delete", "moved_from"):
            self.delete(path)
        elif kind != "attrib" and is_directory:
            self.take_tree(path)
        elif kind != "attrib":
            self.take(path, kind == "close")


class Watch(Follower):
    def __init__(self, root, command):
        super().__init__(root)
        self.command, self.is_ready = command, threading.Event()
        self.run()
        assert self.is_ready.wait(120)
        with self.lock:
            self.take_tree("")

    def run(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.PIPE)
        self.has_ended = threading.Event()
        self.start(self.follow)

    def crash(self):
        self.process.kill()
        self.process.wait()
        assert self.has_ended.wait(120)
        self.run()

    def follow(self):
        for line in self.process.stdout:
            if line.endswith(b"\n"):
                with self.lock:
                    self.apply(json.loads(line))
        self.has_ended.set()

    def apply(self, event):
        kind, path = event["event"], event.get("path", "")
        self.note(kind, f"{event['from']} {path}" if kind == "move" else path)
        if kind == "ready":
            self.is_ready.set()
        elif kind == "gap":
            self.rescan()
        elif kind in ("delete", "move"):
            self.delete(event.get("from", path))
        if kind in ("create", "move") and event["type"] == "directory":
            self.take_tree(path)
        elif kind == "close-write" or kind == "move" or event.get("complete"):
            self.take(path, not event.get("open"))


class Webhook(Follower):
    """After a gap the gateway reports recent objects by a scan, which may see open files."""
    has_directories = False

    def __init__(self, root):
        super().__init__(root)
        follower = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                size = int(self.headers["Content-Length"])
                body = self.rfile.read(size)
                if len(body) == size:
                    with follower.lock:
                        follower.apply(json.loads(body))
                self.send_response(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.handle_error = lambda *_: None  # a gateway is killed in a request
        self.take_tree("")
        self.start(self.server.serve_forever)

    def apply(self, message):
        if "Event" in message:
            self.rescan()
        for record in message["Records"]:
            path = urllib.parse.unquote_plus(record["s3"]["object"]["key"])
            self.note(record["eventName"], path)
            if record["eventName"].startswith("ObjectRemoved"):
                self.delete(path)
            else:
                self.take(path, self.n_gaps == 0)
