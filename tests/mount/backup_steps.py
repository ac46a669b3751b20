"""Steps over directories of many shards, each of which follows from the one
before: what a backup shows must be the state between two of them.

    backup_steps.py run MOUNT STOP-FILE    until the file is there
    backup_steps.py check MOUNT            tells the last step

Step i writes i to a file of directory i % N, synced, and moves a token from
there to the next directory."""
import os
import sys

from forms import pace

N = 16


def directory(mount, number):
    return f"{mount}/steps-{number % N}"


def run(mount, stop):
    files = []
    for number in range(N):
        os.makedirs(directory(mount, number))
        files.append(os.open(f"{directory(mount, number)}/count", os.O_CREAT | os.O_RDWR))
        os.pwrite(files[number], b"%012d" % 0, 0)
        os.fsync(files[number])
    open(f"{directory(mount, 1)}/token", "w").close()
    step = 0
    while not os.path.exists(stop):
        step += 1
        os.pwrite(files[step % N], b"%012d" % step, 0)
        os.fsync(files[step % N])
        os.rename(f"{directory(mount, step)}/token", f"{directory(mount, step + 1)}/token")
        pace(0.02)
    print(step)


def check(mount):
    counts = []
    for number in range(N):
        with open(f"{directory(mount, number)}/count") as file:
            counts.append(int(file.read()))
    last = max(counts)
    for number, count in enumerate(counts):
        expected = last - (last - number) % N
        assert count == max(expected, 0), f"after step {last} directory {number} has {count}"
    tokens = [number for number in range(N) if os.path.exists(f"{directory(mount, number)}/token")]
    assert len(tokens) == 1, f"the token is in {tokens}"
    assert tokens[0] in (last % N, (last + 1) % N), f"after step {last} the token is in {tokens}"
    print(last)


{"run": run, "check": check}[sys.argv[1]](*sys.argv[2:])
