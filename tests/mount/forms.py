"""The short and the long form of a test, as in lib.sh."""
import os
import time


def sized(short, long):
    """The value for the form that is running."""
    return long if os.environ.get("GABION_TEST_LONG") else short


def pace(seconds):
    """Slow a background load down in the short form, where tests share the processors."""
    time.sleep(sized(seconds, 0))
