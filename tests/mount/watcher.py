"""inotifywait as a list of events."""
import subprocess
import threading
import time

KINDS = "create,modify,close_write,attrib,move,delete,move_self,delete_self"
PATIENCE_S = 120


class Watcher:
    """`events` has lines like "CREATE,ISDIR a/b", and `times` when each first came."""

    def __init__(self, directory, *arguments):
        self.events = []
        self.times = {}
        self.n_taken = 0
        self.changed = threading.Condition()
        self.prefix = f"{directory}/"
        paths = [self.prefix + name for name in arguments] or ["-r", self.prefix]
        self.process = subprocess.Popen(
            ["inotifywait", "-m", "-e", KINDS, "--format", "%e %w%f", *paths],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert "Watches established.\n" in self.process.stdout
        threading.Thread(target=self.read, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def read(self):
        for line in self.process.stdout:
            event = line.rstrip("\n").replace(self.prefix, "").replace(",CLOSE", "")
            with self.changed:
                if event.split(" ")[0].isupper():
                    self.events.append(event)
                    self.times.setdefault(event, time.monotonic())
                    self.changed.notify()

    def wait(self, event):
        """Return when the event first came."""
        with self.changed:
            assert self.changed.wait_for(lambda: event in self.times, PATIENCE_S), (
                f"no {event}, after {self.events[-20:]}")
            return self.times[event]

    def take(self, *wanted):
        """Wait for these events in this order. Return all new events up to the last of them."""
        first = self.n_taken
        with self.changed:
            for event in wanted:
                assert self.changed.wait_for(
                    lambda: event in self.events[self.n_taken:], PATIENCE_S), (
                    f"no {event} in {self.events[first:][-40:]}")
                self.n_taken = self.events.index(event, self.n_taken) + 1
            return self.events[first:self.n_taken]

    def expect(self, *wanted):
        """The next events are exactly these."""
        found = self.take(*wanted)
        assert found == list(wanted), f"{found} instead of {wanted}"
