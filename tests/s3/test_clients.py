"""Unmodified clients, and what they and a mount see of each other's files."""
import base64
import hashlib
import os
import random
import shutil
import subprocess
import time

import boto3.s3.transfer

import s3test
from s3test import MIB, run


def write_random(path, size):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb") as file:
        for offset in range(0, size, MIB):
            file.write(random.randbytes(min(MIB, size - offset)))
    return path


class ClientTestCase(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.home = self.temporary_directory()
        self.tree = self.home / "tree"
        self.restored = self.home / "restored"
        self.environment = dict(os.environ, HOME=str(self.home), LC_ALL="C.UTF-8",
                                XDG_CACHE_HOME=str(self.home), XDG_CONFIG_HOME=str(self.home),
                                AWS_ACCESS_KEY_ID=self.user.access_key,
                                AWS_SECRET_ACCESS_KEY=self.user.secret_key,
                                AWS_DEFAULT_REGION=s3test.REGION)

    def make_tree(self):
        """The large file takes several parts with every client's settings."""
        sizes = {"empty": 0, "a.txt": 1, "a/b/c": 20000, "a b/+&=%20.\u00e4": 300,
                 "large": s3test.sized(9, 100) * MIB}
        sizes |= {f"many/{i}": i for i in range(s3test.sized(10, 1500))}
        for name, size in sizes.items():
            write_random(self.tree / name, size)

    def change_tree(self):
        (self.tree / "a/b/c").unlink()
        (self.tree / "a/b").rmdir()
        (self.tree / "a").rmdir()
        write_random(self.tree / "a.txt", 2)

    def assertHoldsTree(self, directory):
        run("diff", "--recursive", "--exclude=.gabion-s3", self.tree, directory)

    def rclone(self, *arguments):
        return run("rclone", "--retries=1", "--low-level-retries=1", "--s3-provider=Other",
                   "--s3-env-auth", f"--s3-endpoint={s3test.ENDPOINT}",
                   "--s3-upload-cutoff=5M", *arguments, env=self.environment)

    def s3cmd(self, *arguments):
        host = s3test.ENDPOINT.removeprefix("http://")
        return run("/usr/bin/s3cmd", "--config", os.devnull, "--no-ssl", f"--host={host}",
                   f"--host-bucket={host}", "--multipart-chunk-size-mb=5", *arguments,
                   env=self.environment)

    def curl(self, *arguments):
        """Return the HTTP status."""
        return int(run("curl", "--disable", "--silent", "--show-error", "--output",
                       self.home / "response", "--write-out", "%{http_code}", *arguments))


class Boto3(ClientTestCase):
    def test_a_multipart_upload_is_the_same_file_on_the_mount(self):
        source = write_random(self.home / "source", s3test.sized(22, 1024) * MIB)
        config = boto3.s3.transfer.TransferConfig(
            multipart_threshold=25600, multipart_chunksize=25600, max_concurrency=10)
        self.s3.upload_file(str(source), self.bucket, "a/b", Config=config)
        run("cmp", source, self.directory / "a/b")
        self.second.download_file(self.bucket, "a/b", str(self.restored))
        run("cmp", source, self.restored)


class Curl(ClientTestCase):
    def presign(self, version, operation, seconds=3600):
        client = s3test.client(self.user, signature_version=version)
        return client.generate_presigned_url(operation, {"Bucket": self.bucket, "Key": "a b"},
                                             ExpiresIn=seconds)

    def test_presigned_urls_upload_and_download(self):
        for version in "s3", "s3v4":
            with self.subTest(version):
                source = write_random(self.home / "source", 2 * MIB)
                self.assertEqual(self.curl("-T", source, self.presign(version, "put_object")), 200)
                run("cmp", source, self.directory / "a b")
                self.assertEqual(self.curl(self.presign(version, "get_object")), 200)
                run("cmp", source, self.home / "response")

    def test_expired_and_altered_urls_are_refused(self):
        source = write_random(self.home / "source", 100)
        urls = []
        for version in "s3", "s3v4":
            urls += [self.presign(version, "put_object", seconds=1),
                     self.presign(version, "put_object").replace("/a%20b?", "/other?"),
                     self.presign(version, "put_object").replace("Expires=", "Expires=1"),
                     self.presign(version, "get_object")]
        time.sleep(2.1)
        for url in urls:
            self.assertEqual(self.curl("-T", source, url), 403, url)
        self.assertEqual(self.keys(), [])


class Tools(ClientTestCase):
    def setUp(self):
        super().setUp()
        self.make_tree()

    def test_aws_cli_syncs_both_ways(self):
        def sync(source, target):
            return run("/usr/bin/aws", "--endpoint-url", s3test.ENDPOINT, "s3", "sync",
                       "--delete", "--no-progress", source, target, env=self.environment)

        sync(self.tree, f"s3://{self.bucket}")
        self.assertHoldsTree(self.directory)
        self.change_tree()
        self.assertEqual(len(sync(self.tree, f"s3://{self.bucket}").splitlines()), 2)
        sync(f"s3://{self.bucket}", self.restored)
        self.assertHoldsTree(self.restored)

    def test_rclone_syncs_by_checksum(self):
        remote = f":s3:{self.bucket}"
        self.rclone("sync", "--checksum", self.tree, remote)
        self.assertHoldsTree(self.directory)
        self.change_tree()
        write_random(self.tree / "many/9", 9)
        self.rclone("sync", "--checksum", self.tree, remote)
        self.assertHoldsTree(self.directory)
        self.assertEqual(sorted(self.rclone("md5sum", remote).splitlines()),
                         sorted(self.rclone("md5sum", self.tree).splitlines()))
        for directory in self.tree, self.directory:
            write_random(directory / "from-the-mount", 0)
        self.rclone("check", self.tree, remote)
        self.rclone("copy", remote, self.restored)
        self.assertHoldsTree(self.restored)

    def test_s3cmd_syncs_and_publishes(self):
        self.s3cmd("sync", f"{self.tree}/", f"s3://{self.bucket}/")
        self.assertHoldsTree(self.directory)
        self.s3cmd("sync", f"s3://{self.bucket}/", f"{self.restored}/")
        self.assertHoldsTree(self.restored)
        self.allow_public()
        self.s3cmd("setacl", "--acl-public", f"s3://{self.bucket}/a.txt")
        self.assertEqual(self.curl(f"{s3test.ENDPOINT}/{self.bucket}/a.txt"), 200)
        self.s3cmd("rb", "--recursive", "--force", f"s3://{self.bucket}")
        self.assertFalse(self.directory.exists())

    def test_restic_backs_up_and_restores(self):
        def restic(*arguments):
            run("restic", "--no-cache", "--repo", f"s3:{s3test.ENDPOINT}/{self.bucket}",
                *arguments, env=self.environment | {"RESTIC_PASSWORD": "secret"}, cwd=self.tree)

        restic("init")
        restic("backup", ".")
        restic("check", "--read-data")
        restic("restore", "latest", "--target", self.restored)
        self.assertHoldsTree(self.restored)


class RcloneAfterMount(ClientTestCase):
    """A mount copies a tree into the bucket, and rclone keeps it current."""

    def test_only_changed_files_are_uploaded(self):
        site = self.directory / "www"
        for name in "same", "changed":
            os.utime(write_random(self.tree / name, 10), ns=(0, 1714979289012345678))
        run("cp", "-a", self.tree, site)
        run("setfacl", "-R", "-m", "u:33:rX,d:u:33:rX,d:o::-", self.directory)
        inode = (site / "same").stat().st_ino
        os.utime(write_random(self.tree / "changed", 10), ns=(0, 1714979289012345679))
        self.rclone("sync", self.tree, f":s3:{self.bucket}/www")
        self.assertHoldsTree(site)
        self.assertEqual((site / "same").stat().st_ino, inode)
        self.assertRegex(run("getfacl", "-cnpe", site / "changed"), r"user:33:\S+\s+#effective:r")

    def test_files_and_directories_change_places(self):
        self.enable_versioning()
        for name in "a", "b/c/file", "b/d/file", "old":
            write_random(self.tree / name, 1)
        run("cp", "-a", self.tree, self.directory / "www")
        shutil.rmtree(self.tree)
        for name in "a/file", "b":
            write_random(self.tree / name, 2)
            with self.assertRaisesRegex(Exception, "KeyConflict.*--delete-before"):
                self.put(f"www/{name}")
        self.rclone("sync", "--checksum", "--delete-before", self.tree, f":s3:{self.bucket}/www")
        self.assertHoldsTree(self.directory / "www")
        self.assertEqual(len(self.s3.list_object_versions(Bucket=self.bucket)["Versions"]), 6)


class Md5OfMountedFiles(ClientTestCase):
    def md5(self, key, endpoint=s3test.ENDPOINT, agent="rclone/v1"):
        """What a HEAD shows to that client, or None."""
        response = s3test.request("HEAD", f"/{self.bucket}/{key}", {"User-Agent": agent},
                                  user=self.user, endpoint=endpoint)
        self.assertEqual(response.status, 200)
        text = response.headers["x-amz-meta-md5chksum"]
        return text and base64.b64decode(text)

    def assertShowsMd5(self, key):
        for endpoint in s3test.ENDPOINT, s3test.SECOND_ENDPOINT:
            self.assertEqual(self.md5(key, endpoint),
                             hashlib.md5((self.directory / key).read_bytes()).digest())

    def is_annotated(self, key):
        return "trusted.gabion.s3" in os.listxattr(self.directory / key)

    def test_sync_tools_notice_a_change_of_equal_size(self):
        remote = f":s3:{self.bucket}"
        for name, size in ("empty", 0), ("same", MIB), ("small", 10), ("large", MIB):
            write_random(self.tree / name, size)
        run("cp", "-a", f"{self.tree}/.", self.directory)
        inode = (self.directory / "same").stat().st_ino
        self.rclone("check", self.tree, remote)
        for sync in (lambda: self.rclone("sync", "--checksum", self.tree, remote),
                     lambda: self.s3cmd("sync", f"{self.tree}/", f"s3://{self.bucket}/")):
            for name in "small", "large":
                with (self.directory / name).open("r+b") as file:
                    file.write(random.randbytes(10))
            with self.assertRaisesRegex(AssertionError, "2 differences found"):
                self.rclone("check", self.tree, remote)
            sync()
            self.assertHoldsTree(self.directory)
            self.assertEqual((self.directory / "same").stat().st_ino, inode)

    def test_the_md5_follows_a_file_that_is_still_open(self):
        with write_random(self.directory / "k", MIB).open("r+b", buffering=0) as file:
            for finish in os.fsync, os.fstat, os.fsync:
                file.write(random.randbytes(8192))
                finish(file.fileno())
                self.assertShowsMd5("k")

    def test_only_a_sync_tool_has_a_file_read_and_no_encrypted_one_keeps_its_md5(self):
        (self.directory / "secret").mkdir()
        s3test.encrypt(self.directory / "secret")
        keys = ["plain", "secret/k"]
        for key in keys:
            write_random(self.directory / key, MIB)
            self.assertIsNone(self.md5(key, agent="s3fs/1"))
        self.assertEqual(self.keys(), keys)
        self.assertFalse(self.is_annotated("plain"))
        for key in keys:
            self.assertShowsMd5(key)
        s3test.wait_until(lambda: self.is_annotated("plain"), "the MD5 is stored")
        self.assertFalse(self.is_annotated("secret/k"))

    def test_a_stored_md5_is_no_change(self):
        def describe():
            head = self.second.head_object(Bucket=self.bucket, Key="k")
            return head["ETag"], head["VersionId"], head["Metadata"], path.stat().st_ctime_ns

        def send(name, *options):
            s3test.gabion("snapshot", "create", self.directory, name)
            self.addCleanup(s3test.gabion, "snapshot", "delete", f"{self.directory}@{name}")
            stream = subprocess.check_output(
                [gabion, "send", f"{self.directory}@{name}", "--plaintext", *options])
            subprocess.check_output([gabion, "receive", copy], input=stream)

        def delete_snapshots_of_copy():
            for name in os.listdir(copy / ".snapshots"):
                s3test.gabion("snapshot", "delete", f"{copy}@{name}")

        gabion = s3test.BUILD / "ctl/gabion"
        copy = self.directory.with_name(s3test.unique("copy"))
        self.enable_versioning()
        path = write_random(self.directory / "k", MIB)
        before = describe()
        send("a")
        self.addCleanup(delete_snapshots_of_copy)
        self.assertShowsMd5("k")
        self.assertEqual(describe(), before)
        self.bucket, original = copy.name, self.bucket
        self.assertShowsMd5("k")
        send("b", "--since", "a")
        self.assertEqual(
            s3test.gabion("snapshot", "diff", f"{self.directory}@a", f"{self.directory}@b"), "")
        self.assertEqual(s3test.request("PUT", f"/{original}/k", {"If-Match": before[0]},
                                        user=self.user).status, 200)


class Https(ClientTestCase):
    def test_clients_verify_the_certificate(self):
        certificate, key = self.home / "certificate.pem", self.home / "key.pem"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
            "-nodes", "-subj", "/CN=gateway", "-addext", "subjectAltName=IP:127.0.0.1",
            "-keyout", key, "-out", certificate)
        key.write_text(key.read_text(), encoding="utf-16", newline="\r\n")  # as PowerShell saves it
        body = random.randbytes(3 * MIB)
        with s3test.Gateway("--tls-certificate", certificate, "--tls-key", key) as gateway:
            client = s3test.client(self.user, gateway.endpoint, verify=str(certificate))
            # Over TLS, boto3 sends the checksum in the trailer of an aws-chunked body.
            client.put_object(Bucket=self.bucket, Key="a", Body=body, ChecksumAlgorithm="CRC32")
            url = client.generate_presigned_url("get_object", {"Bucket": self.bucket, "Key": "a"})
            self.assertEqual(self.curl("--cacert", certificate, url), 200)
            client.close()
        self.assertTrue((self.home / "response").read_bytes() == body)
        self.assertTrue((self.directory / "a").read_bytes() == body)


class Mount(s3test.TestCase):
    """Nothing here waits: each change must be visible as soon as it has returned."""

    def etag(self, key):
        return self.second.head_object(Bucket=self.bucket, Key=key)["ETag"]

    def test_the_mount_sees_what_s3_has_acknowledged(self):
        path = self.directory / "a/b"
        for size in 1, 100000, 100000, 0:
            body = random.randbytes(size)
            self.put("a/b", body)
            self.assertEqual((path.stat().st_size, path.read_bytes()), (size, body))
        self.s3.delete_object(Bucket=self.bucket, Key="a/b")
        self.assertFalse(path.exists())
        self.assertEqual(os.listdir(self.directory), [])

    def test_s3_sees_what_the_mount_has_closed(self):
        (self.directory / "a").mkdir()
        path = self.directory / "a/b"
        etags = set()
        for size in 1, 100000, 100000, 0:
            body = random.randbytes(size)
            path.write_bytes(body)
            self.assertEqual((self.keys(), self.get("a/b")), (["a/b"], body))
            etags.add(self.etag("a/b"))
        self.assertEqual(len(etags), 4)
        path.rename(self.directory / "c")
        self.assertEqual(self.keys(), ["c"])
        (self.directory / "c").unlink()
        self.assertEqual(self.keys(), [])

    def test_an_open_file_keeps_its_bytes_when_s3_replaces_it(self):
        self.put("a", b"old")
        with (self.directory / "a").open("rb") as file:
            self.put("a", b"newer")
            self.assertEqual(file.read(), b"old")
        self.assertEqual(self.etag("a"), f'"{hashlib.md5(b"newer").hexdigest()}"')


if __name__ == "__main__":
    s3test.main()
