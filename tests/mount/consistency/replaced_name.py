"""replaced_name.py SECONDS MOUNT...: the first two mounts keep replacing one name by rename.
On all mounts, each open and read of it returns one whole file."""
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor

SIZE = 100


def replace_once(mount, letter):
    with open(f"{mount}/new-{letter}", "w") as file:
        file.write(letter * SIZE)
    os.rename(f"{mount}/new-{letter}", f"{mount}/name")


def read_once(mount, flags):
    fd = os.open(f"{mount}/name", flags)
    data = os.read(fd, 2 * SIZE)
    assert data in (b"a" * SIZE, b"b" * SIZE), data
    assert os.fstat(fd).st_size == SIZE
    os.close(fd)


def repeat(end, function, *arguments):
    count = 0
    while time.monotonic() < end:
        function(*arguments)
        count += 1
    return count


def main(seconds, *mounts):
    replace_once(mounts[0], "a")
    end = time.monotonic() + int(seconds)
    jobs = [(replace_once, mount, letter) for mount, letter in zip(mounts, "ab")]
    jobs += [(read_once, mount, flags) for mount in mounts
             for flags in (os.O_RDONLY, os.O_RDWR | os.O_CREAT)]
    with ProcessPoolExecutor(len(jobs)) as pool:
        loads = [pool.submit(repeat, end, *job) for job in jobs]
    print("calls:", [load.result() for load in loads])


if __name__ == "__main__":
    main(*sys.argv[1:])
