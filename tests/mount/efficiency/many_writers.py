"""many_writers.py DIRECTORY N MARKER: N threads each write a file of 1 MiB at once.

Each then reads its file with O_DIRECT.
The program creates MARKER.ready when the files are open, and begins when MARKER.go exists."""
import mmap
import os
import pathlib
import resource
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import checks

SIZE = 1 << 20
directory, n_threads, marker = sys.argv[1], int(sys.argv[2]), sys.argv[3]
pattern = memoryview(os.urandom(SIZE + n_threads))
together = threading.Barrier(n_threads)


def work(index, file):
    together.wait()
    assert os.write(file, pattern[index:index + SIZE]) == SIZE
    os.close(file)
    file = os.open(f"{directory}/{index}", os.O_RDONLY | os.O_DIRECT)
    with mmap.mmap(-1, SIZE) as buffer:
        assert os.preadv(file, [buffer], 0) == SIZE
        assert buffer[:] == bytes(pattern[index:index + SIZE]), index


resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
files = [os.open(f"{directory}/{i}", os.O_WRONLY | os.O_CREAT) for i in range(n_threads)]
pathlib.Path(marker + ".ready").touch()
checks.eventually(lambda: os.path.exists(marker + ".go"), "the test does not go on")
with ThreadPoolExecutor(n_threads) as pool:
    list(pool.map(work, range(n_threads), files))
