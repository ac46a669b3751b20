"""Headless Chromium, driven through chromedriver by the W3C WebDriver protocol."""
import base64
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

TIMEOUT_S = 120
TAB, END = "\ue004", "\ue010"
# The browser must not contact anything but the page under test.
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
         "--disable-background-networking", "--disable-component-update", "--disable-sync",
         "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
         "--disable-dev-shm-usage", "--hide-scrollbars", "--window-size=1280,1000"]


class Browser:
    def __init__(self, port, profile):
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        self.url = f"http://127.0.0.1:{port}/session"
        flags = [*FLAGS, f"--user-data-dir={profile}"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")
        wanted = {"goog:chromeOptions": {"binary": shutil.which("chromium"), "args": flags},
                  "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.url += "/" + self.call("", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]

    def call(self, path, body=None, method=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, method=method)
        try:
            with self.opener.open(request, timeout=TIMEOUT_S) as reply:
                return json.load(reply)["value"]
        except urllib.error.HTTPError as error:
            raise AssertionError(f"WebDriver {path}: {error.read().decode()[:1000]}") from None

    def open(self, url):
        self.call("/url", {"url": url})

    def evaluate(self, expression, *arguments):
        return self.call("/execute/sync", {"script": f"return {expression}", "args": arguments})

    def text(self, selector):
        """The visible text of all matching elements, on one line."""
        texts = self.evaluate("[...document.querySelectorAll(arguments[0])]"
                              ".filter((e) => e.checkVisibility()).map((e) => e.innerText)",
                              selector)
        return " ".join(" ".join(texts).split())

    def wait_for(self, selector, pattern):
        deadline = time.monotonic() + TIMEOUT_S
        while not re.search(pattern, text := self.text(selector)):
            assert time.monotonic() < deadline, f"{selector} is {text!r}, not {pattern!r}"
            time.sleep(0.3)

    def press(self, key):
        """`key` is a character, or WebDriver's code of a key."""
        strokes = [{"type": kind, "value": key} for kind in ("keyDown", "keyUp")]
        self.call("/actions", {"actions": [{"type": "key", "id": "keys", "actions": strokes}]})

    def errors(self):
        """The console's errors since the last call."""
        return [entry["message"] for entry in self.call("/se/log", {"type": "browser"})]

    def devtools(self, command, **parameters):
        return self.call("/goog/cdp/execute", {"cmd": command, "params": parameters})

    def save_screenshot(self, path):
        """Of the whole page."""
        size = self.devtools("Page.getLayoutMetrics")["cssContentSize"]
        image = self.devtools("Page.captureScreenshot", captureBeyondViewport=True,
                              clip={**size, "scale": 1})
        with open(path, "wb") as file:
            file.write(base64.b64decode(image["data"]))


@contextlib.contextmanager
def start():
    """A browser, all of whose processes end with the context."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home, subprocess.Popen(
            ["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True,
            env={**os.environ, "HOME": home}, start_new_session=True) as driver:
        try:
            ports = (re.search(r"successfully on port (\d+)", line) for line in driver.stdout)
            browser = Browser(next(filter(None, ports))[1], f"{home}/profile")
            yield browser
            browser.call("", method="DELETE")
        finally:
            os.killpg(driver.pid, signal.SIGKILL)
