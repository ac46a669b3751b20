"""lock_turns.py MOUNT MOUNT METRICS-PORT METRICS-PORT SHARD-DATABASE: see lock_turns.sh."""
import fcntl
import multiprocessing
import os
import re
import sys
import time
import urllib.request

from inventory import rows

MOUNTS, PORTS, DATABASE = sys.argv[1:3], sys.argv[3:5], sys.argv[5]
PATIENCE = 200
N = 1500


def rpcs(method):
    pages = "".join(urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read().decode()
                    for port in PORTS)
    pattern = rf'gabion_rpc_sent_seconds_count{{method="{method}"}} (\d+)'
    return sum(map(int, re.findall(pattern, pages)))


def count_queued():
    return rows(DATABASE, "SELECT count(*) FROM file_lock WHERE kind > 2")[0][0]


def wait_until(condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


def start(job, *arguments):
    process = multiprocessing.Process(target=job, args=arguments, daemon=True)
    process.start()
    return process


def finish(processes):
    for process in processes:
        process.join(PATIENCE)
        assert process.exitcode == 0


def create(name):
    with open(f"{MOUNTS[0]}/{name}", "w") as file:
        os.fsync(file.fileno())
    return [f"{mount}/{name}" for mount in MOUNTS]


def read(path):
    with open(path) as file:
        return file.read()


def sign(path, lock, number):
    fd = os.open(path, os.O_RDWR)
    lock(fd, fcntl.LOCK_EX)
    os.pwrite(fd, b"%d" % number, os.fstat(fd).st_size)


def check_order(lock):
    paths = create(lock.__name__)
    fd = os.open(paths[0], os.O_RDWR)
    lock(fd, fcntl.LOCK_EX)
    waiters = []
    wait_until(lambda: count_queued() == 0)
    for number, mount in enumerate((1, 0, 0, 1, 1, 0)):
        waiters.append(start(sign, paths[mount], lock, number))
        wait_until(lambda: count_queued() == len(waiters))
    began, before = time.monotonic(), rpcs("FindLock")
    time.sleep(1)
    assert rpcs("FindLock") - before <= len(waiters) * (1 + time.monotonic() - began), "polling"
    waiters[3].kill()
    waiters.pop(3).join()
    lock(fd, fcntl.LOCK_UN)
    finish(waiters)
    assert read(paths[1]) == "01245", read(paths[1])


def count_up(path):
    fd = os.open(path, os.O_RDWR)
    for _ in range(N):
        fcntl.lockf(fd, fcntl.LOCK_EX)
        os.pwrite(fd, b"%9d" % (int(os.pread(fd, 9, 0) or 0) + 1), 0)
        fcntl.lockf(fd, fcntl.LOCK_UN)


def append(path):
    with open(path, "ab", buffering=0) as file:
        for i in range(N):
            file.write(b"%d %d\n" % (os.getpid(), i))


def reopen_and_append(path):
    for i in range(N):
        with open(path, "ab", buffering=0) as file:
            file.write(b"%d %d\n" % (os.getpid(), i))


def follow(path):
    seen = bytearray()
    with open(path, "rb", buffering=0) as file:
        wait_until(lambda: seen.extend(file.read()) or seen.count(b"\n") == N)
    assert [int(line.split()[1]) for line in seen.splitlines()] == list(range(N))


def share(*jobs):
    """Run the jobs on alternating mounts. Through the shard, each step takes three ops."""
    name = "+".join(job.__name__ for job in jobs)
    paths = create(name)
    before = rpcs("Submit")
    finish([start(job, paths[i % 2]) for i, job in enumerate(jobs)])
    n, n_steps = rpcs("Submit") - before, N * sum(job != follow for job in jobs)
    print(f"{name}: {n} messages for {n_steps} steps", flush=True)
    assert n < n_steps
    return read(paths[1])


check_order(fcntl.flock)
check_order(fcntl.lockf)
assert int(share(count_up, count_up)) == 2 * N
assert int(share(*[count_up] * 4)) == 4 * N
for appender in append, reopen_and_append:
    assert len(set(share(appender, appender).splitlines())) == 2 * N
share(reopen_and_append, follow)
