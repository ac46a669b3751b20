#!/usr/bin/python3
"""Check that the simulation finds real faults.

Each patch in this folder undoes the fix of one. The patched files are compiled apart from the
working tree, and linked into another image, on which ordinary seeds run. A failure counts only if
its seed passes without the patch. If the patch has lines "Check: NAME", it must also be of one of
those checks, because any change of timing may bring out another fault. A line "Set: NAME=NUMBER"
selects the scenario that can find it.

At least eight in ten faults must be found.
"""

import argparse
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
SHARE_MIN = 0.8

sys.dont_write_bytecode = True
sys.path.insert(0, str(HERE.parents[3] / "scripts"))
from variants.image import TOP, Build, BuildError  # noqa: E402
from variants.search import is_found  # noqa: E402


def apply(name: str) -> dict[str, str]:
    """Return the patched text of each file."""
    patch = HERE / f"{name}.patch"
    files = re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.M)
    if not files or not all(file.endswith(".c") for file in files):
        sys.exit(f"{patch} must change .c files only")
    with tempfile.TemporaryDirectory() as scratch:
        for file in files:
            Path(scratch, file).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(TOP / file, Path(scratch, file))
        if subprocess.run(["patch", "-sf", "-F1", "-p1", "-i", patch], cwd=scratch).returncode != 0:
            sys.exit(f"{patch} no longer applies: adapt it to the code")
        return {file: Path(scratch, file).read_text() for file in files}


def main() -> bool:
    known = sorted(path.stem for path in HERE.glob("*.patch"))
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("names", nargs="*", default=known, metavar="PATCH", help=f"default: {' '.join(known)}")
    add("--build", type=Path, default=TOP / "build", help="the build folder; default: build")
    add("--seconds", type=int, default=600, help="of CPU time for each patch; default: 600")
    add("--first", type=int, default=random.randrange(10**6, 10**12), metavar="SEED")
    add("--set", action="append", default=[], metavar="NAME=NUMBER", help="override a choice")
    add("--jobs", "-j", type=int, default=len(os.sched_getaffinity(0)), help="patches at a time")
    add("--apply-only", action="store_true", help="check only that the patches still apply")
    args = parser.parse_args()
    for name in args.names:
        if name not in known:
            parser.error(f"there is no patch '{name}'")
    texts = {name: apply(name) for name in args.names}
    if args.apply_only:
        return True
    build = Build(args.build)

    def search(name: str) -> bool:
        patch = (HERE / f"{name}.patch").read_text()
        checks = re.findall(r"^Check: (.*)", patch, re.M)
        choices = re.findall(r"^Set: (.*)", patch, re.M) + args.set
        return is_found(build, build.make_image(f"undone/{name}", texts[name]), args.first,
                        args.seconds, [f"--set={choice}" for choice in choices], checks)

    with ThreadPoolExecutor(args.jobs) as pool:
        n_found = sum(pool.map(search, texts))
    print(f"{n_found} of {len(texts)} faults were found")
    return n_found >= SHARE_MIN * len(texts)


if __name__ == "__main__":
    try:
        sys.exit(0 if main() else 1)
    except BuildError as error:
        sys.exit(str(error))
