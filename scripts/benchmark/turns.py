"""The order in which systems are measured.

The speed of a shared machine can halve within a minute. Gabion and its baseline therefore run at
the same time, and take turns in each row, so that the two figures of a round can be compared.
"""
import sys
from collections.abc import Iterator

from benchmark.report import Results, baseline_of, rounded
from benchmark.workloads import Row

BASELINE_PORT = 7800


def groups(names: list[str], round_number: int) -> list[list[str]]:
    """Each system with its baseline, if it has one. They change places in every second round."""
    baselines = {baseline_of(name) for name in names}
    pairs = [[name, *(other for other in names if other == baseline_of(name))]
             for name in names if name not in baselines]
    return [pair[::-1] for pair in pairs] if round_number % 2 else pairs


def take_turns(runs: dict[str, Iterator[Row]], results: Results) -> None:
    """Let each system measure its next row, until all have ended."""
    for rows in zip(*runs.values(), strict=True):
        for name, row in zip(runs, rows):
            print(f"{name}: {row.name}: {rounded(row.rate)} {row.unit}", file=sys.stderr)
            results.add(name, row)
