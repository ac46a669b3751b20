#!/usr/bin/python3
"""Check that the simulation finds real faults.

Each patch in this folder undoes the fix of one. The patched files are compiled apart from the
working tree, and linked into another image, on which ordinary seeds run. A failure counts only if
its seed passes without the patch. If the patch has lines "Check: NAME", it must also be of one of
those checks, because any change of timing may bring out another fault.

At least eight in ten faults must be found.
"""

import argparse
import json
import random
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = HERE.parents[3]
IMAGE = "tests/sim/cluster/libimage.so"
SHARE_MIN = 0.8


def apply(name: str, scratch: Path) -> list[str]:
    """Patch copies of the files, and return their names."""
    patch = HERE / f"{name}.patch"
    files = re.findall(r"^\+\+\+ b/(\S+)", patch.read_text(), re.M)
    if not files or not all(file.endswith(".c") for file in files):
        sys.exit(f"{patch} must change .c files only")
    for file in files:
        (scratch / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(TOP / file, scratch / file)
    if subprocess.run(["patch", "-sf", "-F1", "-p1", "-i", patch], cwd=scratch).returncode != 0:
        sys.exit(f"{patch} no longer applies: adapt it to the code")
    return files


def compile_file(build: Path, file: str, scratch: Path) -> str:
    entry = next(entry for entry in json.loads((build / "compile_commands.json").read_text())
                 if (build / entry["file"]).resolve() == TOP / file and ".a.p/" in entry["output"])
    words = shlex.split(entry["command"])
    output = f"{scratch / file}.o"
    subprocess.run([*words[:words.index("-MD")], "-w", "-o", output, "-c", scratch / file],
                   cwd=build, check=True)
    return output


def link_image(build: Path, name: str) -> Path:
    """The patched objects precede the libraries, whose own versions are then not needed."""
    image = build / "undone" / f"{name}.so"
    image.parent.mkdir(exist_ok=True)
    words = shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", IMAGE],
                                                cwd=build, text=True))
    at = words.index("-o") + 1
    with tempfile.TemporaryDirectory() as scratch:
        objects = [compile_file(build, file, Path(scratch)) for file in apply(name, Path(scratch))]
        subprocess.run([*words[:at], image, *objects, *words[at + 1:]], cwd=build, check=True)
    return image


def simulate(options: list[str]) -> tuple[int, list[tuple[str, str]]]:
    """Return the number of runs, and the seed and the message of each failure."""
    output = subprocess.run([TOP / "scripts/simulate", "--no-reduce", "--counts", *options],
                            stdout=subprocess.PIPE, text=True).stdout
    totals = re.search(r"^(\d+) passed, (\d+) failed$", output, re.M)
    if totals is None:
        sys.exit("scripts/simulate has failed")
    return int(totals[1]) + int(totals[2]), re.findall(r"^FAIL: seed (\d+): (.*)", output, re.M)


def is_found(args: argparse.Namespace, name: str, options: list[str]) -> bool:
    image = f"--image={link_image(args.build.resolve(), name)}"
    checks = tuple(re.findall(r"^Check: (.*)", (HERE / f"{name}.patch").read_text(), re.M))
    start = time.monotonic()
    n_seeds = 0
    while (left := int(start + args.seconds - time.monotonic())) > 0:
        n, failures = simulate([*options, image, f"--seconds={left}", "--failures=1",
                                f"{args.first + n_seeds}-{10**17}"])
        n_seeds += n
        seconds = time.monotonic() - start
        for seed, message in failures:
            if checks and not message.startswith(checks):
                print(f"{name}: seed {seed} fails in another way: {message}", flush=True)
            elif others := simulate([*options, seed])[1]:
                print(f"{name}: seed {seed} also fails without the patch: {others[0][1]}",
                      flush=True)
            elif seconds <= args.seconds:
                print(f"{name}: found after {seconds:.0f} s and {n_seeds} seeds: {message}\n"
                      f"    scripts/simulate {seed} {shlex.join([*options, image])}", flush=True)
                return True
    print(f"{name}: NOT found in {args.seconds} s and {n_seeds} seeds", flush=True)
    return False


def main() -> bool:
    known = sorted(path.stem for path in HERE.glob("*.patch"))
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False,
                                     epilog="Any other --OPTION=VALUE goes to scripts/simulate.")
    add = parser.add_argument
    add("names", nargs="*", default=known, metavar="PATCH", help=f"default: {' '.join(known)}")
    add("--build", type=Path, default=TOP / "build", help="the build folder; default: build")
    add("--seconds", type=int, default=600, help="for each patch; default: 600")
    add("--first", type=int, default=random.randrange(10**6, 10**12), metavar="SEED")
    add("--apply-only", action="store_true", help="check only that the patches still apply")
    args, options = parser.parse_known_args()
    for name in args.names:
        if name not in known:
            parser.error(f"there is no patch '{name}'")
        with tempfile.TemporaryDirectory() as scratch:
            apply(name, Path(scratch))
    if args.apply_only:
        return True
    if subprocess.run(["ninja", "-C", args.build, "--quiet", "simulate"]).returncode != 0:
        return False
    n_found = sum(is_found(args, name, [f"--build={args.build}", *options]) for name in args.names)
    print(f"{n_found} of {len(args.names)} faults were found")
    return n_found >= SHARE_MIN * len(args.names)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
