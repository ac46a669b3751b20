"""Runs named checks that each take two mounts, and reports all that fail."""
import sys
import time
import traceback


def eventually(condition, what):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, what
        time.sleep(0.005)


def run(checks, first, second):
    """Each check gets the paths of a file of its own on both mounts."""
    n_failed = 0
    for check in checks:
        try:
            check(f"{first}/{check.__name__}", f"{second}/{check.__name__}")
        except (AssertionError, OSError):
            print(f"FAIL: {check.__name__}\n{traceback.format_exc(-1)}", file=sys.stderr)
            n_failed += 1
    sys.exit(n_failed > 0)
