"""Pausing processes, like pause_processes in lib.sh."""
import glob
import os
import signal
import time


def is_stopped(status):
    try:
        with open(status, encoding="utf-8") as file:
            return "State:\tT" in file.read()
    except (FileNotFoundError, ProcessLookupError):
        return True


def pause(pids):
    """Wait for the threads, which go on until one of them has taken the signal."""
    end = time.monotonic() + 5
    for pid in pids:
        os.kill(int(pid), signal.SIGSTOP)
    for pid in pids:
        statuses = glob.glob(f"/proc/{pid}/task/*/status")
        while not all(map(is_stopped, statuses)) and time.monotonic() < end:
            time.sleep(0.001)
