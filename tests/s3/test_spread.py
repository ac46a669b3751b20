"""A busy bucket uses all shards, and what that costs in RPCs."""
import collections
import concurrent.futures
import contextlib
import json
import re
import time
from collections.abc import Callable

import s3test

BUSY = 256  # PREFIX_LOAD_BUSY
TOP = "a/b/c/d/"
STALL_SECONDS = 0.99  # ROTATION_QUERY_MS, less its rounding


class Stalled(AssertionError):
    """The spread is uneven, but the gateway may have omitted shards that replied late."""


class Spread(s3test.TestCase):
    def setUp(self) -> None:
        self.gateway = self.enterContext(s3test.Gateway("--metrics", "127.0.0.1:0"))
        self.s3 = s3test.client(self.user, self.gateway.endpoint)
        self.addCleanup(self.s3.close)
        super().setUp()
        self.has_stalled = False
        for operation in "PutObject", "CreateMultipartUpload":
            self.s3.meta.events.register(f"before-call.s3.{operation}", self.begin_write)
            self.s3.meta.events.register(f"after-call.s3.{operation}", self.end_write)
        state = json.loads(s3test.gabion("shards", "--json"))
        self.shards = [slot["shard"] for slot in state["slots"]]
        self.n_shards = state["shards"]
        self.prefixes = [f"{TOP}{i:03}/" for i in range(3 * self.n_shards)]

    def begin_write(self, context: dict, **_: object) -> None:
        context["began"] = time.monotonic()

    def end_write(self, context: dict, **_: object) -> None:
        """A write waits for the query of the shards' sizes, so it shows if that has timed out."""
        if time.monotonic() - context["began"] >= STALL_SECONDS:
            self.has_stalled = True

    def slot(self, key: str) -> int:
        return (self.directory / key).stat().st_ino >> 41

    def shard(self, key: str) -> int:
        return self.shards[self.slot(key)]

    def rpcs(self) -> collections.Counter[str]:
        port = re.search(r"serving metrics .*port=(\d+)", self.gateway.log())[1]
        page = s3test.request("GET", f"http://127.0.0.1:{port}/metrics").body.decode()
        counts = re.findall(r'gabion_rpc_sent_seconds_count{method="(\w+)"} (\d+)', page)
        return collections.Counter({method: int(n) for method, n in counts})

    def assert_cost(self, call: Callable[..., dict], pages: int, queries: int,
                    **arguments: str) -> dict:
        """Retries, expired leases and the gateway's own threads add RPCs, so this repeats."""
        arguments.setdefault("Prefix", TOP + "0")
        deadline = time.monotonic() + s3test.TIMEOUT
        costs = []
        while len(costs) < 10 or time.monotonic() < deadline:
            self.end_leases()
            # The directories that lead to the prefix are usually cached.
            self.s3.list_objects_v2(Bucket=self.bucket, Prefix=arguments["Prefix"] + "~")
            before = self.rpcs()
            reply = call(Bucket=self.bucket, **arguments)
            costs.append(cost := self.rpcs() - before)
            if 0 < cost["ListByName"] <= pages and cost["Inspect"] <= queries:
                return reply
        self.fail(f"too many RPCs: {costs[-10:]}")

    def end_leases(self) -> None:
        """A listing must neither profit from earlier requests nor meet a lease of the mount."""
        for prefix in self.prefixes:
            if (self.directory / prefix).exists():
                (self.directory / prefix).touch()
        self.second.list_objects_v2(Bucket=self.bucket, Prefix=TOP + "0")

    def put_all(self, keys: list[str]) -> None:
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(self.put, keys))

    def assert_even(self, name: str) -> None:
        counts = collections.Counter(self.shard(prefix) for prefix in self.prefixes)
        if max(counts.values()) > len(self.prefixes) // 2:
            raise Stalled(counts) if self.has_stalled else AssertionError(counts)
        for prefix in self.prefixes:
            self.assertEqual(self.slot(prefix + name), self.slot(prefix))

    def test_a_small_bucket_has_one_shard_and_can_be_divided(self) -> None:
        for prefix in self.prefixes:
            self.put(prefix + "key")
        self.assertEqual({self.shard(prefix) for prefix in self.prefixes}, {self.shard("")})
        self.assertGreater(len({self.slot(prefix) for prefix in self.prefixes}), 3)
        self.assertEqual(self.rpcs()["ShardStats"], 0)
        self.assert_cost(self.s3.list_objects_v2, 1, 0, Delimiter="/")
        self.assert_cost(self.s3.list_objects_v2, 1 + len(self.prefixes), 0)

    def test_a_busy_prefix_is_spread(self) -> None:
        for _ in range(5):
            with contextlib.suppress(Stalled):
                return self.check_busy_prefix()
            self.setUp()  # with a new gateway and a new bucket
        return self.check_busy_prefix()

    def check_busy_prefix(self) -> None:
        self.put_all([f"{TOP}first/{i}" for i in range(BUSY)])
        self.enable_versioning()
        self.check_uploads()
        keys = [prefix + "key" for prefix in self.prefixes]
        self.put_all(keys + self.prefixes[:4])
        self.assert_even("key")
        self.check_listings(keys)
        self.check_one_prefix()

        self.prefixes = [f"{TOP}new{i}/" for i in range(len(keys))]
        for i, prefix in enumerate(self.prefixes):
            self.put(prefix + "key", bytes(3 * s3test.MIB if i < 2 else 1))
        self.assert_even("key")
        self.check_repeated_listing()
        for prefix in self.prefixes:
            self.s3.delete_object(Bucket=self.bucket, Key=prefix + "key")
            self.assertFalse((self.directory / prefix).exists())

    def check_uploads(self) -> None:
        """Another gateway, for which the bucket is not busy, completes them."""
        for prefix in self.prefixes:
            self.s3.create_multipart_upload(Bucket=self.bucket, Key=prefix + "key")
        for listed in self.assert_cost(self.s3.list_multipart_uploads, 1, self.n_shards)["Uploads"]:
            upload = dict(Bucket=self.bucket, Key=listed["Key"], UploadId=listed["UploadId"])
            etag = self.second.upload_part(**upload, PartNumber=1, Body=b"old")["ETag"]
            self.second.complete_multipart_upload(
                **upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        self.assert_even("key")

    def check_listings(self, keys: list[str]) -> None:
        n = len(keys)
        reply = self.assert_cost(self.s3.list_objects_v2, 1 + n, 0)
        self.assertEqual([item["Key"] for item in reply["Contents"]],
                         sorted(keys + self.prefixes[:4]))
        reply = self.assert_cost(self.s3.list_object_versions, 2 + n, self.n_shards)
        self.assertEqual([(item["Key"], item["Size"]) for item in reply["Versions"]
                          if not item["IsLatest"]], [(key, 3) for key in keys])
        for call, pages in (self.s3.list_objects_v2, 1), (self.s3.list_object_versions, 2 + n):
            reply = self.assert_cost(call, pages, self.n_shards, Delimiter="/")
            self.assertEqual([item["Prefix"] for item in reply["CommonPrefixes"]], self.prefixes)

    def check_repeated_listing(self) -> None:
        """It costs what it does in one shard, and omits a directory as soon as that is empty."""
        def listed(prefix: str) -> list[str]:
            reply = self.s3.list_objects_v2(Bucket=self.bucket, Prefix=prefix, Delimiter="/")
            return [item["Prefix"] for item in reply.get("CommonPrefixes", [])]

        def takes_one_rpc(prefix: str, expected: list[str]) -> bool:
            before = self.rpcs()
            self.assertEqual(listed(prefix), expected)
            cost = self.rpcs() - before
            return (cost["ListByName"], cost["Inspect"]) == (1, 0)

        def is_entered_without_query() -> bool:
            (self.directory / remote).touch()  # ends the gateway's lease
            return takes_one_rpc(remote, [])

        remote = next(p for p in self.prefixes if self.shard(p) != self.shard(TOP))
        self.end_leases()
        s3test.wait_until(is_entered_without_query, "a changed prefix is listed in one RPC")
        s3test.wait_until(lambda: takes_one_rpc(TOP + "new", sorted(self.prefixes)),
                          "the common prefixes are listed in one RPC")
        (self.directory / remote / "key").unlink()
        self.assertEqual(listed(TOP + "new"), sorted(set(self.prefixes) - {remote}))
        self.put(remote + "key")
        self.assertEqual(listed(TOP + "new"), sorted(self.prefixes))

    def check_one_prefix(self) -> None:
        """Within a prefix in another shard, only noncurrent versions cost a query."""
        prefix = next(p for p in self.prefixes[4:] if self.shard(p) != self.shard(""))
        self.put(f"{prefix}new")
        self.assert_cost(self.s3.list_objects_v2, 1, 0, Prefix=prefix, Delimiter="/")
        self.assert_cost(self.s3.list_object_versions, 2, 0, Prefix=prefix + "new")
        self.assert_cost(self.s3.list_object_versions, 2, 1, Prefix=prefix + "key")


if __name__ == "__main__":
    s3test.main()
