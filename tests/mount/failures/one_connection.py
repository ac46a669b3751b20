"""Part of one_connection.sh: a proxy that harms single connections, and a load on two mounts.

usage: one_connection.py PORT MOUNT OTHER-MOUNT LONGEST-WAIT

For each line 'ROUND FAULTS' of its input, it prints 'ok' or 'failed', and what it saw.
"""
import collections
import os
import random
import socket
import struct
import sys
import threading
import time

WAIT_MAX_S = float(sys.argv[4])
CLOSE_S = 6
FAULTS = ["flip", "stall", "cut", "flip", "flip length"]

connections = []


def spawn(target, *args):
    thread = threading.Thread(target=target, args=args, daemon=True)
    thread.start()
    return thread


class Connection:
    def __init__(self, near, far):
        self.sockets = near, far
        self.kind = None
        self.used = 0
        self.faults = [None, None]  # by the side that sends
        self.struck = threading.Event()
        self.closed = threading.Event()
        for side in 0, 1:
            self.sockets[side].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            spawn(self.forward, side)

    def forward(self, side):
        source, target = self.sockets[side], self.sockets[1 - side]
        is_stalled = False
        try:
            while data := bytearray(source.recv(1 << 18)):
                self.kind = self.kind or ("express" if b"GABIONX2" in data else "gRPC")
                self.used = time.monotonic()
                fault, self.faults[side] = self.faults[side], None
                if fault:
                    self.struck.set()
                if fault == "cut":
                    target.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    break
                if fault in ("flip", "flip length"):
                    data[-1 if fault == "flip" else min(3, len(data) - 1)] ^= 0x20
                is_stalled = is_stalled or fault == "stall"
                if not is_stalled:
                    target.sendall(data)
        except OSError:
            pass
        self.closed.set()
        for end in self.sockets:
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass


def serve(listener, port):
    while True:
        near, _ = listener.accept()
        try:
            far = socket.create_connection(("127.0.0.1", port))
        except OSError:
            near.close()
            continue
        connections.append(Connection(near, far))


class Load:
    """Threads that sync files on one mount, and read them on the other."""

    def __init__(self, name, mounts):
        self.problems = []
        self.longest = 0
        self.slowest = None
        self.n_calls = 0
        self.rounds = collections.Counter()
        self.is_stopping = False
        self.threads = [spawn(self.run, f"{name}-{i}", mounts[i % 2], mounts[1 - i % 2], size)
                        for i, size in enumerate([100, 100, 100, 9000, 70000, 600000])]

    def call(self, function, *args):
        began = time.monotonic()
        result = function(*args)
        if time.monotonic() - began > self.longest:
            self.longest = time.monotonic() - began
            self.slowest = f"{function.__name__} that ended at {time.strftime('%T')}"
        self.n_calls += 1
        return result

    def run(self, name, writer, reader, size):
        try:
            self.call(os.mkdir, f"{writer}/{name}")
            while not self.is_stopping:
                self.rounds[name] += 1
                self.call(os.mkdir, f"{writer}/{name}/folder")
                self.call(os.stat, f"{reader}/{name}/folder")
                self.call(os.rmdir, f"{reader}/{name}/folder")
                data = os.urandom(size)
                flags = os.O_CREAT | os.O_EXCL | os.O_WRONLY
                fd = self.call(os.open, f"{writer}/{name}/file", flags)
                self.call(os.write, fd, data)
                self.call(os.fsync, fd)
                self.call(os.close, fd)
                fd = self.call(os.open, f"{reader}/{name}/file", os.O_RDONLY)
                if self.call(os.read, fd, size + 1) != data:
                    self.problems.append(f"{name} has other bytes")
                self.call(os.close, fd)
                self.call(os.unlink, f"{writer}/{name}/file")
        except OSError as error:
            self.problems.append(str(error))

    def await_progress(self):
        """Every thread must advance, or one call could meet several faults."""
        before = self.rounds.copy()
        while not self.problems and (len(self.rounds) < len(self.threads) or any(
                n < before[name] + 2 for name, n in self.rounds.copy().items())):
            time.sleep(0.02)

    def stop(self):
        self.is_stopping = True
        for thread in self.threads:
            thread.join()


def strike(fault, kind):
    """Strike a busy connection, of this kind if possible. Returns it once it has met the fault."""
    while True:
        connections[:] = [each for each in connections if not each.closed.is_set()]
        busy = [each for each in connections if each.used > time.monotonic() - 0.2]
        if busy:
            chosen = random.choice([each for each in busy if each.kind == kind] or busy)
            side = random.randrange(2)
            chosen.faults[side] = fault
            if chosen.struck.wait(0.5):
                return chosen
            chosen.faults[side] = None
        time.sleep(0.01)


def run_round(name, n_faults, mounts):
    load = Load(name, mounts)
    counts = collections.Counter()
    load.await_progress()
    load.longest = 0  # the shards of the node that was killed have elected their leaders
    for i in range(n_faults):
        fault = FAULTS[i % len(FAULTS)]
        load.await_progress()
        if load.problems:
            break
        struck = strike(fault, "gRPC" if i % 3 == 2 else "express")
        counts[struck.kind] += 1
        print(time.strftime("%T"), fault, struck.kind, file=sys.stderr)
        struck.closed.wait(CLOSE_S)  # an idle one stays open
        load.await_progress()
        if load.longest > WAIT_MAX_S:
            break
    load.stop()
    if load.longest > WAIT_MAX_S:
        load.problems.append(f"a call of {load.slowest} has waited too long:")
    if counts["express"] == 0:
        load.problems.append("no express connection was used")
    print("failed" if load.problems else "ok", *load.problems[:1],
          f"{load.n_calls} calls, the longest {load.longest:.1f} s,",
          f"faults of {counts['express']} express and {counts['gRPC']} gRPC connections",
          flush=True)


def main():
    port = int(sys.argv[1])
    for node in 1, 2, 3:
        listener = socket.create_server(("127.0.0.1", port + node), backlog=128)
        spawn(serve, listener, port + 10 + node)
    print("ready", flush=True)
    for line in sys.stdin:
        name, n_faults = line.split()
        run_round(name, int(n_faults), sys.argv[2:4])


main()
