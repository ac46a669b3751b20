"""One damaged byte in a chain of backups never gives wrong bytes, and costs only a few files.

    damaged_backup.py GABION SEED ROUNDS ORIGINAL STORE [OPTION...]
"""
import json
import random
import re
import shutil
import subprocess
import sys
from pathlib import Path

GABION, SEED, ROUNDS, ORIGINAL, STORE, *OPTIONS = sys.argv[1:]
COPY = Path(f"{STORE}.copy")
rng = random.Random(SEED + Path(STORE).name)


def contents(root):
    return {str(path.relative_to(root)): path.read_bytes()
            for path in Path(root).rglob("*") if not path.is_dir()}


def run(*arguments):
    return subprocess.run([GABION, *arguments, "--json", *OPTIONS],
                          capture_output=True, text=True, timeout=240)


def choose_place(number):
    """Every other place is near an end of a file, where the manifests, heads and names are."""
    files = sorted(path for path in Path(STORE).glob("0*/*")) + sorted(Path(STORE).glob("0*.*"))
    if number % 2 == 0:
        path, = rng.choices(files, [path.stat().st_size for path in files])
        return path, rng.randrange(path.stat().st_size)
    path = rng.choice(files)
    return path, rng.choice([1, -1]) * int(2 ** rng.uniform(0, 11)) % path.stat().st_size


def flip(path, offset, bits):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte, = file.read(1)
        file.seek(offset)
        file.write(bytes([byte ^ bits]))


def check(is_part):
    restore = run("receive", "--local", COPY, "--from", STORE)
    assert COPY.exists(), restore.stderr
    found = contents(COPY)
    shutil.rmtree(COPY)
    assert not [name for name in found if found[name] != original[name]], "wrong bytes"
    lost = original.keys() - found.keys()
    assert lost == set(re.findall("cannot restore the file (.*)", restore.stderr)), restore.stderr
    assert restore.returncode == ("cannot restore" in restore.stderr), restore.stderr
    assert sum(len(original[name]) for name in lost) <= 8 << 20, lost

    verify = run("verify", STORE)
    assert verify.returncode == 1 or not is_part, verify.stdout
    named = json.loads(verify.stdout)["backups"][-1]["lost"]
    assert lost == {entry["path"] for entry in named if not entry["only_attributes"]}, named

    name = rng.choice(sorted(original))
    single = run("receive", "--local", COPY, "--from", STORE, "--path", name)
    assert (single.returncode == 0) == COPY.exists() == (name in found), (name, single.stderr)
    if name in found:
        assert COPY.read_bytes() == original[name], name
        COPY.unlink()
    return len(lost)


original = contents(ORIGINAL)
for number in range(int(ROUNDS)):
    path, offset = choose_place(number)
    bits = rng.randrange(1, 256)
    print(path.relative_to(STORE), offset, bits, end=": ", flush=True)
    flip(path, offset, bits)
    print(check(is_part=not path.suffix), "of", len(original), "files lost")
    flip(path, offset, bits)
