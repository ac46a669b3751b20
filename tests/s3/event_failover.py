"""Events while each node is killed in turn, and then the gateway that delivers them.
event_failover.sh runs it."""
import os
import pathlib
import shutil
import tempfile

import s3test
import webhooks
from webhooks import metric

DEV_CLUSTER = pathlib.Path(__file__).parents[2] / "scripts/dev-cluster"


def cluster(*arguments):
    s3test.run(DEV_CLUSTER, "--build", s3test.BUILD, "--dir", os.environ["GABION_S3_DISKS"],
               *arguments)


class Failover(webhooks.TestCase):
    def change(self, prefix):
        for key in (f"{prefix}/{number}" for number in range(10)):
            self.wanted.append(f"Put {key} {self.put(key)['VersionId']}")
            self.wanted.append(f"DeleteMarkerCreated {key} {self.delete(key)}")

    def test_the_trash_restores_no_queue(self):
        hook = self.webhook()
        hook.status = 503
        queue = s3test.MOUNTED_BUCKETS / ".gabion-s3/queues" / hook.name
        s3test.gabion("trash", "set", s3test.BUCKETS, "--keep", "1d")
        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
            self.put("a")
            self.delete("a")
            s3test.wait_until(lambda: list(queue.glob("*")), "the events are stored")
            hook.status = 200
            s3test.wait_until(lambda: not os.listdir(queue), "they are sent")
        s3test.gabion("trash", "restore", s3test.BUCKETS)
        self.assertEqual((self.keys(), os.listdir(queue)), (["a"], []))

    def test_a_rollback_of_the_queue_loses_no_event(self):
        hook = self.webhook()
        progress = s3test.MOUNTED_BUCKETS / ".gabion-s3/webhooks" / hook.name

        def is_saved_as_open(key):
            return f"open-{key}".encode() in os.getxattr(progress, *os.listxattr(progress))

        def put_and_await_save(key):
            with open(self.directory / f"open-{key}", "wb", buffering=0) as file:
                file.write(b"1")
                os.fsync(file.fileno())
                self.put(key)
                s3test.wait_until(lambda: is_saved_as_open(key), "a save")

        with self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
            put_and_await_save("a")
            hook.wait_for("Put open-a")
            hook.status = 503
            s3test.gabion("snapshot", "create", "/", "early")
            put_and_await_save("b")
            # That save adds a file to the queue, whose directory the rollback must remove.
            s3test.wait_until(lambda: not is_saved_as_open("b"), "the save of the close")
            undo = s3test.gabion("snapshot", "rollback", f"{s3test.BUCKETS}@early").split()[-1]
            put_and_await_save("c")
        for snapshot in undo, "/@early":
            s3test.gabion("snapshot", "delete", snapshot)
        hook.status = 200
        with self.gateway(hook):
            hook.wait_for("Delete b")
        self.assertTrue("Put b" in hook.events() or hook.n_gaps, hook.events())

    def test_no_event_is_lost(self):
        hook, self.wanted = self.webhook(), []
        first = self.gateway(hook)
        self.enable_versioning()
        self.configure(first, hook.rule())
        self.change("start")
        hook.wait_for(*self.wanted)
        with self.gateway(hook) as second:
            self.change("both")
            hook.wait_for(*self.wanted)
            self.assertEqual(hook.events(), self.wanted)
            for node in 1, 2, 3:
                hook.status = 500 if node > 1 else 200
                cluster("kill", node)
                self.change(node)
                cluster("start", node)
            self.assertEqual(metric(first, "event_gaps_total", hook), 0)
            first.process.kill()
            first.process.wait()
            hook.status = 200
            hook.wait_for(*self.wanted)
            self.assertEqual(set(hook.events()), set(self.wanted))
            self.assertEqual(metric(second, "event_gaps_total", hook), 0)

    def test_with_full_disks_no_change_lacks_its_event(self):
        hook, disk = self.webhook(), os.environ["GABION_METADATA_DISK"]

        def is_full():
            ballast.write(bytes(max(shutil.disk_usage(disk).free - 24 * s3test.MIB, 0)))
            return all(s3test.request("PUT", f"/{bucket}/probe", user=self.user).status == 507
                       for bucket in buckets)

        buckets = [self.bucket, *(self.new_bucket() for _ in range(8))]
        with tempfile.TemporaryFile(dir=disk) as ballast, self.gateway(hook) as gateway:
            self.configure(gateway, hook.rule())
            self.put("folder/")
            self.put("a")
            hook.wait_for("Put a")
            s3test.wait_until(is_full, "all shards have found the disk full")
            with self.subTest("folder"), self.assertFails(507):
                self.delete("folder/")
            self.delete("a")
            hook.wait_for("Delete a")
            with self.assertFails(507):
                self.configure(gateway)


if __name__ == "__main__":
    s3test.main()
