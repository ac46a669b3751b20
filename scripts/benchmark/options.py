"""The command-line options that the benchmarks share."""
import argparse
from pathlib import Path


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"'{text}' is not a positive number")
    return int(text)


def build_folder(text: str) -> Path:
    if not Path(text, "storaged/gabion-storaged").exists():
        raise argparse.ArgumentTypeError(f"{text} is not a build folder of Gabion")
    return Path(text).resolve()


def add_common_options(parser: argparse.ArgumentParser, workloads: list[str], size_mib: int,
                       seconds: int) -> None:
    add = parser.add_argument
    add("--only", nargs="+", choices=workloads, default=workloads, metavar="WORKLOAD",
        help="workloads to run: %(choices)s")
    add("--baseline", type=build_folder, metavar="BUILD",
        help="also measure this build folder of Gabion")
    add("--rounds", type=positive, default=3, help="default: %(default)s")
    add("--size", type=positive, default=size_mib, metavar="MIB",
        help="size of the large file; default: %(default)s")
    add("--seconds", type=positive, default=seconds,
        help="length of a row that runs for a fixed time; default: %(default)s")
    add("--dir", type=Path, default=Path("/var/tmp"),
        help="a directory on the disk to use; default: %(default)s")
