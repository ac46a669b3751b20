"""The rounds of tests/mount/failures/s3_faults.sh: see docs/fault-testing.md.

    s3_rounds.py SEED ROUNDS NODES LOG-FOLDER DEV-CLUSTER-COMMAND...

The environment is that of tests/s3/s3test.py, except that this program starts the gateways.
"""
import concurrent.futures
import contextlib
import pathlib
import random
import sys
import tempfile
import threading
import time

from faults import s3_history
from faults.clock import Clock, choose_step
from faults.s3_clients import History, MountClient, NoReply, S3Client
from s3 import s3test

KEYS = ("a", "d/b", "d/c")
RACE_KEY = "race"
N_S3_CLIENTS = 5
N_RACERS = 32
RACE_SIZES = (100, 40_000)
PHASE_OPERATIONS = s3test.sized(60, 150)  # before, during and after a fault
FAULTS = ((), ("gateway",), ("node",), ("gateway", "node"), ("clock", "node"))


class System:
    """The processes that are killed."""

    def __init__(self, n_nodes, dev_cluster):
        self.n_nodes, self.dev_cluster = n_nodes, dev_cluster
        self.folder = tempfile.TemporaryDirectory()
        self.clocks = {}  # by gateway
        self.started = [self.start_gateway(), self.start_gateway()]
        self.gateways = list(self.started)  # those that are up

    def start_gateway(self):
        clock = Clock(s3test.BUILD, pathlib.Path(self.folder.name, str(len(self.clocks))))
        gateway = s3test.Gateway(prefix=clock.prefix)
        self.clocks[gateway] = clock
        return gateway

    def choose_endpoint(self, rng):
        return rng.choice(self.gateways).endpoint

    @contextlib.contextmanager
    def without_gateway(self, rng):
        victim = rng.choice(self.gateways)
        self.gateways = [gateway for gateway in self.gateways if gateway is not victim]
        victim.process.kill()
        victim.process.wait()
        yield
        self.started.append(self.start_gateway())
        self.gateways = self.gateways + self.started[-1:]

    @contextlib.contextmanager
    def without_node(self, rng):
        node = rng.randint(1, self.n_nodes)
        s3test.run(*self.dev_cluster, "kill", node)
        yield
        s3test.run(*self.dev_cluster, "start", node)

    @contextlib.contextmanager
    def without_clock(self, rng):
        clock = self.clocks[rng.choice(self.gateways)]
        clock.skew(choose_step(rng))
        yield
        clock.skew(0)

    def stop(self):
        for gateway in self.gateways:
            gateway.__exit__()
        self.folder.cleanup()


class Round:
    def __init__(self, system, rng, scratch):
        self.system, self.rng = system, rng
        self.history = History()
        self.bucket = s3test.unique("faults")
        self.is_over = threading.Event()
        self.tasks = []
        self.mount = MountClient(self.history, self.fork(), s3test.MOUNTED_BUCKETS / self.bucket,
                                 scratch)

    def fork(self):
        return random.Random(self.rng.random())

    def new_client(self, choose_endpoint=None):
        return S3Client(self.history, self.fork(), self.bucket,
                        choose_endpoint or self.system.choose_endpoint)

    def work(self, client):
        while not self.is_over.is_set():
            client.step(KEYS, KEYS + (RACE_KEY,))

    def await_operations(self):
        goal = len(self.history) + PHASE_OPERATIONS

        def has_progressed():
            for task in self.tasks:
                if task.done():
                    task.result()  # raises the client's exception
            return len(self.history) >= goal

        s3test.wait_until(has_progressed, "the clients make progress")

    def start_race(self, pool):
        start = threading.Barrier(N_RACERS + 1)

        def race(client):
            start.wait()
            client.create(RACE_KEY, RACE_SIZES)

        self.tasks += [pool.submit(race, self.new_client()) for _ in range(N_RACERS)]
        start.wait()

    def run_clients(self, faults):
        clients = [self.new_client() for _ in range(N_S3_CLIENTS)] + [self.mount]
        with concurrent.futures.ThreadPoolExecutor(len(clients) + N_RACERS) as pool:
            try:
                self.tasks = [pool.submit(self.work, client) for client in clients]
                self.await_operations()
                self.start_race(pool)
                time.sleep(self.rng.uniform(0, 0.05))
                with contextlib.ExitStack() as stack:
                    for target in faults:
                        stack.enter_context(getattr(self.system, f"without_{target}")(self.rng))
                    self.await_operations()
                self.await_operations()
            finally:
                self.is_over.set()
        for task in self.tasks:
            task.result()

    def read_everywhere(self):
        readers = [self.new_client(lambda _, gateway=gateway: gateway.endpoint)
                   for gateway in self.system.gateways]
        for key in KEYS + (RACE_KEY,):
            for reader in readers + [self.mount]:
                reader.get(key)

    def run(self, faults):
        self.new_client().send("PUT", "", (200,))
        self.run_clients(faults)
        self.read_everywhere()
        for key in KEYS:
            s3_history.check_linearizable(self.history.operations[key])
        s3_history.check_race(self.history.operations[RACE_KEY])
        if self.history.failures and not faults:
            raise s3_history.Violation(f"failures without a fault: {self.history.failures[:5]}")

    def save(self, folder):
        folder.mkdir(parents=True, exist_ok=True)
        lines = [f"{key} {operation}" for key, operations in self.history.operations.items()
                 for operation in sorted(operations, key=lambda operation: operation.begin)]
        (folder / "history").write_text("\n".join(lines + self.history.failures) + "\n")
        for index, gateway in enumerate(self.system.started):
            (folder / f"gateway{index}.log").write_text(gateway.log())


def main(seed, n_rounds, n_nodes, logs, *dev_cluster):
    rng = random.Random(int(seed))
    scratch = s3test.MOUNTED_BUCKETS.parent / "scratch"
    scratch.mkdir()
    s3test.main_user()
    system = System(int(n_nodes), dev_cluster)
    for index in range(int(n_rounds)):
        faults = FAULTS[index] if index < len(FAULTS) else rng.choice(FAULTS[1:])
        current = Round(system, random.Random(rng.random()), scratch)
        try:
            current.run(faults)
        except (s3_history.Violation, NoReply, AssertionError, OSError):
            current.save(pathlib.Path(logs))
            print(f"round {index} failed; its history is in {logs}", file=sys.stderr)
            raise
        print(f"round {index}, faults of {' and '.join(faults) or 'nothing'}: "
              f"{len(current.history)} operations, {len(current.history.failures)} failed calls",
              flush=True)
    system.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
