"""What the tests of event notifications share: a webhook on loopback, and a base class."""
import http.server
import json
import re
import threading
import urllib.parse

import s3test

ALL = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        hook = self.server
        size = int(self.headers["Content-Length"] or 0)
        body = self.rfile.read(size)
        if len(body) < size:  # the gateway has cancelled the request
            return
        status = 503 if hook.refused and hook.refused in body else hook.status
        hook.requests.append((self.path, self.headers))
        if status is None:
            self.rfile.read()
            return
        if status == 200:
            message = json.loads(body)
            hook.records.extend(message["Records"])
            hook.n_gaps += message.get("Event") == "gabion:EventsLost"
        elif status == 503:
            hook.last_refused = json.loads(body)
        self.send_response(status)
        self.send_header("Location", "/elsewhere")
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_POST

    def log_message(self, *arguments):
        pass


class Webhook(http.server.ThreadingHTTPServer):
    """Responds with `status`, or hangs if that is None. `records` has what it has accepted.
    A message that contains the bytes `refused` gets 503."""

    def __init__(self, tls=None, **settings):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.name = s3test.unique("hook")
        self.arn = f"arn:gabion:sqs:::{self.name}"
        url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}/events?key=sesame"
        self.settings = {"url": url, "timeout": "10m", "quiet": "1h"} | settings
        self.status, self.requests, self.records = 200, [], []
        self.refused, self.last_refused, self.n_gaps = None, None, 0
        threading.Thread(target=self.serve_forever, args=[0.1], daemon=True).start()

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()

    def section(self):
        return f"[webhook {self.name}]\n" + "".join(f"{key} = {value}\n"
                                                    for key, value in self.settings.items())

    def rule(self, events=ALL, **filters):
        rules = [{"Name": name, "Value": value} for name, value in filters.items()]
        return {"QueueArn": self.arn, "Events": events,
                **({"Filter": {"Key": {"FilterRules": rules}}} if rules else {})}

    def events(self):
        """The records as "TYPE KEY [VERSION]"."""
        return [" ".join([record["eventName"].partition(":")[2],
                          urllib.parse.unquote_plus(record["s3"]["object"]["key"]),
                          record["s3"]["object"].get("versionId", "")]).strip()
                for record in self.records]

    def wait_for(self, *events):
        try:
            s3test.wait_until(lambda: set(events) <= set(self.events()), "the events arrive")
        except AssertionError:
            missing = set(events) - set(self.events())
            raise AssertionError(f"missing {missing}, got {self.n_gaps} gaps and "
                                 f"{self.events()}") from None


def metric(gateway, name, hook):
    port = re.search(r"serving metrics .*port=(\d+)", gateway.log())[1]
    page = s3test.request("GET", f"http://127.0.0.1:{port}/metrics").body.decode()
    return float(re.search(rf'gabion_s3_{name}{{webhook="{hook.name}"}} (\S+)', page)[1])


class TestCase(s3test.TestCase):
    """Only the gateways of a test know its webhooks. The objects pass through the shared ones."""

    def webhook(self, **settings):
        return self.enterContext(Webhook(**settings))

    def gateway(self, *hooks, prefix=()):
        config = self.temporary_directory() / "s3.conf"
        config.write_text("".join(hook.section() for hook in hooks))
        return s3test.Gateway("--config", config, "--metrics", "127.0.0.1:0", prefix=prefix)

    def configure(self, gateway, *rules, **others):
        s3test.client(self.user, gateway.endpoint).put_bucket_notification_configuration(
            Bucket=self.bucket, NotificationConfiguration={"QueueConfigurations": rules, **others})

    def delete(self, key, **arguments):
        return self.s3.delete_object(Bucket=self.bucket, Key=key, **arguments).get("VersionId")
