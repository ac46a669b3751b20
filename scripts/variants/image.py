"""Link an image of the simulation in which some source files have another text.

The files are compiled apart from the working tree. Their objects precede the libraries, whose own
versions are then not needed.
"""

import json
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
IMAGE = "tests/sim/cluster/libimage.so"


class BuildError(Exception):
    """The argument is the output of the compiler or linker."""


class Build:
    """A build folder, in which the simulation is brought up to date."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.program = self.folder / "tests/sim/cluster/simulation"
        self.image = self.folder / IMAGE
        if not (self.folder / "build.ninja").exists():
            raise BuildError(f"{folder} is not a build folder: run scripts/build")
        self._run(["ninja", "--quiet", "simulate"])
        self._linker = shlex.split(self._run(["ninja", "-t", "commands", "-s", IMAGE]))
        self._compilers: dict[str, str] = {}
        for entry in json.loads((self.folder / "compile_commands.json").read_text()):
            source = (self.folder / entry["file"]).resolve()
            if ".a.p/" in entry["output"] and source.is_relative_to(TOP):
                self._compilers.setdefault(str(source.relative_to(TOP)), entry["command"])

    def _run(self, words: Sequence[str | Path], text: str = "") -> str:
        process = subprocess.run(words, cwd=self.folder, input=text, text=True, capture_output=True)
        if process.returncode == -signal.SIGINT:
            raise KeyboardInterrupt  # also in threads other than the main one
        if process.returncode != 0:
            raise BuildError(process.stdout + process.stderr)
        return process.stdout

    def files(self) -> list[str]:
        """The source files of all libraries, relative to the top of the repository."""
        return sorted(self._compilers)

    def compile(self, file: str, text: str, output: Path, options: Sequence[str] = ()) -> None:
        words = shlex.split(self._compilers[file])
        self._run([*words[:words.index("-MD")], "-w", *options, "-o", output, "-c", "-xc", "-"],
                  f'#line 1 "{words[-1]}"\n{text}')

    def link(self, objects: Sequence[Path], image: Path) -> None:
        at = self._linker.index("-o") + 1
        image.parent.mkdir(parents=True, exist_ok=True)
        partial = image.with_suffix(".partial")
        self._run([*self._linker[:at], partial, *objects, *self._linker[at + 1:]])
        partial.replace(image)

    def make_image(self, name: str, texts: Mapping[str, str]) -> Path:
        """Return the image NAME.so in the build folder. `texts` has the text of each .c file."""
        image = self.folder / f"{name}.so"
        with tempfile.TemporaryDirectory() as scratch:
            objects = [Path(scratch, f"{i}.o") for i in range(len(texts))]
            for (file, text), output in zip(texts.items(), objects):
                self.compile(file, text, output)
            self.link(objects, image)
        return image
