"""du_check.py DIR: compare the JSON of `gabion du` on standard input with a walk of DIR, whose
files have no holes and no names elsewhere."""
import json
import os
import stat
import sys

sizes = {}
for parent, directories, files in os.walk(sys.argv[1]):
    for name in directories + files:
        found = os.lstat(os.path.join(parent, name))
        sizes[found.st_ino] = found.st_size if stat.S_ISREG(found.st_mode) else 0
du = json.load(sys.stdin)
if (du["complete"], du["bytes"], du["files"]) != (True, sum(sizes.values()), len(sizes)):
    sys.exit(f"a walk finds {sum(sizes.values())} bytes in {len(sizes)} files, but du says {du}")
