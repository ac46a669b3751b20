"""The timing of a row."""
import sys
import time

from benchmark.workloads import Row


class Stopwatch:
    """Starts when it is created."""

    def __init__(self) -> None:
        self.start = time.monotonic()
        self.cpu_start = time.process_time()

    def row(self, name: str, unit: str, amount: float) -> Row:
        """`amount` per second. Warns if the client may have been the bottleneck."""
        seconds = time.monotonic() - self.start
        load = (time.process_time() - self.cpu_start) / seconds
        if load > 0.8:
            print(f"bench-s3: {name}: the client used {load:.0%} of a core and may limit the rate",
                  file=sys.stderr)
        return Row(name, unit, amount / seconds)
