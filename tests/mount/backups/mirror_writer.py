"""mirror_writer.py DIRECTORY RESULT: leaves changes in the caches of a mount until a write is
refused. Then stores the number of written lines in RESULT, and waits with its files open."""
import errno
import mmap
import os
import pathlib
import signal
import sys
import time

os.chdir(sys.argv[1])
mapped = os.open("mapped", os.O_RDWR | os.O_CREAT)
os.write(mapped, b"before")
mapping = mmap.mmap(mapped, 0)
mapping[:] = b"stored"
lines = os.open("lines", os.O_WRONLY | os.O_CREAT)
n_written = 0
try:
    while True:
        os.write(lines, b"%d\n" % (n_written + 1))
        n_written += 1
        time.sleep(0.01)
except OSError as error:
    assert error.errno == errno.EROFS, error
pathlib.Path(sys.argv[2]).write_text(str(n_written))
signal.pause()
