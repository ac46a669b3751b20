"""Part of machines.sh: uses a mount point from early in the boot until it is killed.

    watcher.py MOUNTPOINT LOG

The log gets the name of each file that was accepted, and a line that begins with "wrong" for each
wrong result.
"""
import os
import sys
import time

where, log = sys.argv[1], open(sys.argv[2], 'a', buffering=1)
has_seen_mount = False
written = 0.0
while True:
    try:
        if 'marker' not in os.listdir(where):
            print('wrong: an empty directory', file=log)
        has_seen_mount = True
    except OSError:
        pass
    try:
        os.stat(where + '/marker')
    except FileNotFoundError:
        if not has_seen_mount and not os.path.exists('/run/stopping'):
            print('wrong: ENOENT before the first connection', file=log)
    except OSError:
        pass
    name = f'file-{time.time_ns()}'
    try:
        if time.monotonic() - written > 0.2:
            with open(f'{where}/{name}', 'x') as file:
                file.write(name)
            has_seen_mount = True
            written = time.monotonic()
            print(name, file=log)
    except OSError:
        pass
    time.sleep(0.02)
