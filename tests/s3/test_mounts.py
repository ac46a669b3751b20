"""Objects and directories that a mount changes or shares."""
import errno
import json
import mmap
import os
import random
import shutil
import subprocess
import time
import unittest

import s3test
from s3test import MIB, run


class Edits(s3test.TestCase):
    def bodies(self, key):
        """Of all versions, newest first, listed one per page."""
        pages = self.second.get_paginator("list_object_versions").paginate(
            Bucket=self.bucket, Prefix=key, MaxKeys=1, PaginationConfig={"MaxItems": 10})
        return [self.get(key, VersionId=entry["VersionId"])
                for page in pages for entry in page.get("Versions", [])]

    def test_an_edit_ends_the_metadata_of_the_old_bytes(self):
        self.put("k", b"old", Metadata={"md5": "old"}, ContentEncoding="gzip",
                 ContentType="a/b", Tagging="t=1")
        os.truncate(self.directory / "k", 2)
        self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=f"{self.bucket}/k")
        for key in "k", "copy":
            reply = self.second.get_object(Bucket=self.bucket, Key=key)
            self.assertEqual([reply["Metadata"], reply.get("ContentEncoding"),
                              reply["ContentType"], reply["TagCount"]],
                             [s3test.mount_metadata(self.directory / "k"), None, "a/b", 1])

    def test_only_bytes_from_a_mount_show_their_mtime(self):
        def metadata(key, **version):
            return self.second.head_object(Bucket=self.bucket, Key=key, **version)["Metadata"]

        self.enable_versioning()
        self.put("edited", Metadata={"mtime": "7"})
        for key, time_ns, text in [("edited", 1714979289000000001, "1714979289.000000001"),
                                   ("created", -250000000, "-0.250000000")]:
            (self.directory / key).write_bytes(b"mount")
            os.utime(self.directory / key, ns=(0, time_ns))
            self.assertEqual(metadata(key), {"mtime": text})
            for directive, expected in ("COPY", {"mtime": text}), ("REPLACE", {}):
                reply = self.s3.copy_object(Bucket=self.bucket, Key="copy",
                                            CopySource=f"{self.bucket}/{key}",
                                            MetadataDirective=directive)
                self.assertEqual(metadata("copy"), expected)
            self.put(key)
            self.assertEqual(metadata(key), {})
            self.assertEqual(metadata(key, VersionId=reply["CopySourceVersionId"]), {"mtime": text})

    def test_the_null_version_never_gives_other_bytes(self):
        for key in "edited", "kept", "source":
            self.put(key, key.encode())
        self.enable_versioning()
        (self.directory / "edited").write_bytes(b"new")
        self.assertEqual(self.get("edited", VersionId="null"), b"edited")
        self.put("kept")
        (self.directory / "source").rename(self.directory / "kept")
        self.assertEqual(self.get("kept", VersionId="null"), b"kept")
        self.put("kept", b"last")
        self.assertEqual(self.bodies("kept"), [b"last", b"source", b"", b"kept"])

    def test_an_old_version_that_a_mount_brings_back_is_the_newest(self):
        self.enable_versioning()
        first = self.put("k", b"1")["VersionId"]
        os.link(self.directory / "k", self.directory / "saved")
        for body in b"2", b"3", b"replaced":
            self.put("k", body)
        (self.directory / "saved").rename(self.directory / "k")
        self.assertEqual(self.bodies("k"), [b"1", b"replaced", b"3", b"2"])
        last = self.put("k", b"4")["VersionId"]
        self.assertEqual(self.bodies("k"), [b"4", b"1", b"replaced", b"3", b"2"])
        for version, uncovered in (last, b"1"), (first, b"replaced"):
            self.s3.delete_object(Bucket=self.bucket, Key="k", VersionId=version)
            self.assertEqual(self.get("k"), uncovered)

    def test_every_way_to_replace_a_version_keeps_it_once(self):
        def store(path):
            with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as pages:
                pages[:3] = b"new"

        def write_in_steps(path):
            with path.open("r+b", buffering=0) as file:
                for size in 1, 2:
                    file.write(b"new")
                    os.fsync(file.fileno())
                    file.truncate(size)

        def copy_range(path):
            with source.open("rb") as origin, path.open("r+b") as file:
                os.copy_file_range(origin.fileno(), file.fileno(), 3)

        def save_as_editor(path):
            backup = path.rename(f"{path}~")
            path.write_bytes(b"new")
            backup.unlink()

        def command(*words):
            return lambda path: run(*words, path)

        source = self.directory / "source"
        source.write_bytes(b"new")
        ways = {"trunc": lambda path: path.write_bytes(b"new"), "mmap": store,
                "steps": write_in_steps, "range": copy_range, "editor": save_as_editor,
                "append": command("sh", "-c", 'echo new >>"$0"'),
                "truncate": lambda path: os.truncate(path, 1),
                "punch": command("fallocate", "-p", "-l", "4096"),
                "cp": command("cp", source), "install": command("install", source),
                "rsync": command("rsync", "-a", source), "sed": command("sed", "-i", "1d"),
                "inplace": command("rsync", "-a", "--inplace", source),
                "k" * 250: lambda path: path.write_bytes(b"new")}
        self.enable_versioning()
        body = b"line\n" + random.randbytes(70_000)
        for name, replace in ways.items():
            for key in f"uploaded/{name}/k", f"written/{name}/k":
                with self.subTest(key):
                    if key.startswith("uploaded"):
                        self.put(key, body, Metadata={"a": "b"}, Tagging="t=1")
                    else:
                        (self.directory / key).parent.mkdir(parents=True)
                        (self.directory / key).write_bytes(body)
                    old = self.second.head_object(Bucket=self.bucket, Key=key)
                    replace(self.directory / key)
                    kept = self.second.head_object(Bucket=self.bucket, Key=key,
                                                   VersionId=old["VersionId"])
                    self.assertEqual(kept | {"ResponseMetadata": 0}, old | {"ResponseMetadata": 0})
                    self.assertTrue(self.bodies(key) == [(self.directory / key).read_bytes(), body])

    def test_an_open_adds_no_version_and_protects_the_one_that_it_has_found(self):
        self.enable_versioning()
        self.put("k", b"1")
        with (self.directory / "k").open("r+b", buffering=0) as file:
            self.assertEqual(self.bodies("k"), [b"1"])
            self.put("k", b"2")
            file.write(b"late")
        self.assertEqual(self.bodies("k"), [b"2", b"1"])

    def test_a_removal_keeps_the_version_but_not_the_bucket(self):
        self.enable_versioning()
        for key in "a", "z/z":
            self.put(key, b"1")
        (self.directory / "a").unlink()
        self.assertEqual([self.keys(), self.bodies("a")], [["z/z"], [b"1"]])
        run("rm", "-r", self.directory)

    def test_a_removal_begins_a_missing_history(self):
        self.enable_versioning()
        outside = s3test.MOUNTED_BUCKETS.parent / self.bucket
        for key, remove in ("a", os.unlink), ("b", lambda path: path.rename(outside)):
            self.put(key, b"1")
            run("rm", "-r", self.directory / ".gabion-s3")
            remove(self.directory / key)
            self.assertEqual(self.bodies(key), [b"1"])
        outside.unlink()
        self.put("c", b"1")
        run("rm", "-r", self.directory / ".gabion-s3", self.directory)

    def test_a_file_that_stays_under_a_temporary_name_is_kept(self):
        self.enable_versioning()
        path = self.directory / "notes~"
        path.write_bytes(b"passing")
        path.unlink()
        path.write_bytes(b"staying")
        s3test.wait_until(lambda: time.time() > path.stat().st_ctime + 11, "the file is old")
        path.unlink()
        self.assertEqual(self.bodies("notes~"), [b"staying"])

    def test_rsync_prunes_a_bucket_but_not_its_history(self):
        self.enable_versioning()
        for key, body in ("k", b"1"), ("k", b"2"), ("a/gone", b"1"):
            self.put(key, body)
        upload = self.s3.create_multipart_upload(Bucket=self.bucket, Key="parts")["UploadId"]
        source, shell = self.temporary_directory(), self.temporary_directory() / "shell"
        shell.write_text('#!/bin/sh\nshift\nexec "$@"\n')
        shell.chmod(0o755)
        bodies = [b"2", b"1"]
        for sender, receiver in ("", ""), ("host:", ""), ("", "host:"):
            bodies.insert(0, bodies[0] + b"x")
            (source / "k").write_bytes(bodies[0])
            copy = self.temporary_directory()
            for start, end in (source, self.directory), (self.directory, copy):
                run("rsync", "-a", "--delete", "-e", shell,
                    f"{sender}{start}/", f"{receiver}{end}/")
            self.assertEqual([self.keys(), self.bodies("k"), self.bodies("a/gone")],
                             [["k"], bodies, [b"1"]])
            run("diff", "-r", self.directory, copy)
        self.s3.abort_multipart_upload(Bucket=self.bucket, Key="parts", UploadId=upload)

    def test_no_program_erases_the_history_in_passing(self):
        def fails(command):
            return subprocess.run(command, shell=True, cwd=self.directory, capture_output=True,
                                  timeout=s3test.TIMEOUT).returncode != 0

        self.enable_versioning()
        other = self.temporary_directory()
        (other / ".gabion-s3/versions").mkdir(parents=True)
        key, bodies = "k" * 250, []
        for command in ["find . -mindepth 1 -delete", "find . -type f -exec rm -f {} +",
                        f"rsync -a --delete {other}/ .",
                        "find . -type f -name '* *' -exec mv {} moved ';' && test -e moved"]:
            bodies.insert(0, command.encode())
            self.put(key, bodies[0])
            self.assertTrue(fails(command), command)
            self.assertEqual(self.bodies(key), bodies)
        self.assertRaises(PermissionError, shutil.rmtree, self.directory)
        run("mv", self.directory, other / "bucket")
        self.assertFalse(self.directory.exists())

    def test_an_older_version_gets_no_other_bytes(self):
        self.enable_versioning()
        for body in b"1", b"2":
            self.put("k", body)
        entry, = (self.directory / ".gabion-s3/versions").iterdir()
        other = self.directory / "other"
        other.write_bytes(b"other")
        for change in (lambda: shutil.copyfile(other, entry), lambda: entry.open("ab"),
                       lambda: os.truncate(entry, 0), lambda: other.rename(entry)):
            self.assertRaises(PermissionError, change)
        self.assertEqual(self.bodies("k"), [b"2", b"1"])

    def test_a_write_through_another_link_keeps_the_version(self):
        self.enable_versioning()
        outside = s3test.MOUNTED_BUCKETS.parent / self.bucket
        outside.mkdir()
        for key in "uploaded", "noncurrent", "a/first":
            self.put(key, b"1")
        (self.directory / "written").write_bytes(b"1")
        (outside / "brought").write_bytes(b"1")
        os.link(outside / "brought", self.directory / "brought")
        os.link(self.directory / "a/first", self.directory / "a/second")
        for key in "uploaded", "noncurrent", "written", "a/second":
            os.link(self.directory / key, outside / os.path.basename(key))
        self.put("noncurrent", b"new")
        for body in b"2", b"3":
            for path in outside.iterdir():
                path.write_bytes(body)
        for key in "uploaded", "written", "brought", "a/first", "a/second":
            self.assertEqual(self.bodies(key), [b"3", b"2", b"1"], key)
        self.assertEqual(self.bodies("noncurrent"), [b"new", b"1"])

    def test_a_renamed_directory_leaves_its_versions(self):
        self.enable_versioning()
        outside = s3test.MOUNTED_BUCKETS.parent / self.bucket
        for name in "within", "out":
            self.put(f"{name}/sub/uploaded", b"1")
        for key in "out/written", "file", "sediments":
            (self.directory / key).write_bytes(b"1")
        (self.directory / "within").rename(self.directory / "other")
        (self.directory / "out").rename(outside)
        (self.directory / "file").rename(outside / "file")
        (self.directory / "sediments").unlink()
        shutil.rmtree(outside)
        for key in "within/sub/uploaded", "out/sub/uploaded", "out/written", "file", "sediments":
            self.assertEqual(self.bodies(key), [b"1"], key)

    def test_suspended_versioning_keeps_only_versions_with_an_id(self):
        self.enable_versioning()
        self.put("k", b"1")
        self.s3.put_bucket_versioning(Bucket=self.bucket,
                                      VersioningConfiguration={"Status": "Suspended"})
        self.put("null", b"1")
        for key in "k", "null":
            for body in b"2", b"3":
                (self.directory / key).write_bytes(body)
        self.assertEqual([self.bodies("k"), self.bodies("null")], [[b"3", b"1"], [b"3"]])

    def test_a_version_that_exceeds_the_quota_is_not_edited(self):
        self.enable_versioning()
        self.put("k", bytes(MIB))
        s3test.gabion("quota", "set", self.directory, "--bytes", "1500K")
        self.addCleanup(s3test.gabion, "quota", "remove", self.directory)

        def is_refused():
            try:
                with (self.directory / "k").open("r+b") as file:
                    file.write(b"x")
            except OSError as error:
                return error.errno == errno.EDQUOT

        s3test.wait_until(is_refused, "the mount knows the quota")
        (self.directory / "k").unlink()
        self.assertTrue(self.bodies("k")[-1] == bytes(MIB))


class Directories(s3test.TestCase):
    def test_only_prefixes_with_keys_are_listed(self):
        for name in "empty", "nested/a/b", "link", "deep/a", "deep/b/c":
            (self.directory / name).mkdir(parents=True)
        (self.directory / "link/k").symlink_to("x")
        (self.directory / "deep/b/c/k").touch()
        self.put("folder/")
        self.put("put/k")
        for operation in "list_objects", "list_objects_v2", "list_object_versions":
            pages = self.second.get_paginator(operation).paginate(
                Bucket=self.bucket, Delimiter="/", MaxKeys=1)
            self.assertEqual(list(pages.search("CommonPrefixes[].Prefix")),
                             ["deep/", "folder/", "put/"])

    def test_a_directory_with_its_own_protection_outlasts_its_keys(self):
        changes = {"mode": ["chmod", "700"], "acl": ["setfacl", "-dm", "g:2000:r"],
                   "xattr": ["setfattr", "-n", "user.a"], "touched": ["touch"]}
        if os.getuid() == 0:
            changes["owner"] = ["chown", "2001"]
        for name, command in changes.items():
            self.put(f"{name}/k")
            run(*command, self.directory / name)
            self.s3.delete_object(Bucket=self.bucket, Key=f"{name}/k")
        self.assertEqual(set(os.listdir(self.directory)), changes.keys() - {"touched"})
        listing = self.s3.list_objects_v2(Bucket=self.bucket, Delimiter="/")
        self.assertNotIn("CommonPrefixes", listing)
        self.s3.delete_bucket(Bucket=self.bucket)

    def test_a_put_replaces_a_tree_only_if_nothing_in_it_is_used(self):
        uses = {"file": lambda path: (path / "k").touch(),
                "link": lambda path: (path / "k").symlink_to("x"),
                "folder": lambda path: self.put("top/folder/z/"),
                "mode": lambda path: path.chmod(0o711),
                "setgid": lambda path: path.chmod(0o2755),
                "acl": lambda path: run("setfacl", "-dm", "g:2000:r", path),
                "encrypted": s3test.encrypt}
        if os.getuid() == 0:
            uses["owner"] = lambda path: os.chown(path, 2001, -1)
        top = self.directory / "top"
        for name in *uses, "unused":
            for child in "a", "z":
                (top / name / child).mkdir(parents=True)
        run("chmod", "-R", "775", top)
        for name, use in uses.items():
            use(top / name / "z")
            with self.subTest(name), self.assertFails(409, "KeyConflict"):
                self.put(f"top/{name}")
            self.assertEqual(sorted(os.listdir(top / name)), ["a", "z"])
        self.put("top/unused", b"1")
        self.assertEqual((top / "unused").read_bytes(), b"1")

    def test_the_policy_follows_a_renamed_bucket(self):
        self.allow_public()
        self.put("k", b"1")
        self.s3.put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": [
            {"Effect": effect, "Principal": "*", "Action": action,
             "Resource": f"arn:aws:s3:::{self.bucket}{keys}"}
            for effect, action, keys in [("Allow", "s3:GetObject", "/k"),
                                         ("Deny", "s3:DeleteObject", "*")]]}))
        self.bucket = s3test.unique("renamed")
        self.directory.rename(s3test.MOUNTED_BUCKETS / self.bucket)
        self.put("private")
        self.assertEqual([s3test.request("GET", f"/{self.bucket}/{key}").status
                          for key in self.keys()], [200, 403])
        with self.assertFails(403):
            self.s3.delete_object(Bucket=self.bucket, Key="k")

    def upload_in_every_way(self):
        self.put("empty")
        self.put("a/b/small", b"1")
        self.put("a/large", bytes(2 * MIB))
        self.put_parts("a/parts", [b"1"])
        self.s3.copy_object(Bucket=self.bucket, Key="copy", CopySource=f"{self.bucket}/a/large")
        return ["empty", "a/b/small", "a/large", "a/parts", "copy"]

    def permissions(self, name):
        path = self.directory / name
        return oct(path.stat().st_mode), path.stat().st_gid, run("getfacl", "-cnp", path)

    @unittest.skipUnless(os.getuid() == 0, "needs root")
    def test_uploads_are_shared_with_a_setgid_group(self):
        os.chown(self.directory, -1, 2000)
        self.directory.chmod(0o2770)
        for key in self.upload_in_every_way():
            self.assertEqual(self.permissions(key)[:2], ("0o100660", 2000), key)
        self.assertEqual(self.permissions("a/b")[:2], ("0o42775", 2000))

    def test_the_group_keeps_what_was_public_for_a_while(self):
        self.allow_public()
        (self.directory / "acl").mkdir()
        run("setfacl", "-dm", "g:2000:r,o::-", self.directory / "acl")
        self.directory.chmod(0o2750)
        keys = ["k", "acl/k"]
        for key in keys:
            self.put(key)
        before = [self.permissions(name) for name in keys + ["."]]
        for acl in "public-read-write", "private":
            self.s3.put_bucket_acl(Bucket=self.bucket, ACL=acl)
            for key in keys:
                self.s3.put_object_acl(Bucket=self.bucket, Key=key, ACL=acl)
        self.assertEqual([self.permissions(name) for name in keys + ["."]], before)

    def test_uploads_inherit_a_default_acl_as_files_of_a_mount_do(self):
        for acl in "g::rx", "g:2000:rwx", "u:2001:r,g:2000:-":
            run("setfacl", "-dm", acl, self.directory)
            (self.directory / "file").touch()
            (self.directory / "directory").mkdir()
            keys = self.upload_in_every_way()
            self.assertEqual(self.permissions("a/b"), self.permissions("directory"))
            for key in keys + ["file"]:
                self.assertEqual(self.permissions(key), self.permissions("file"), key)
                self.s3.delete_object(Bucket=self.bucket, Key=key)
            (self.directory / "directory").rmdir()
            self.assertEqual(os.listdir(self.directory), [])


if __name__ == "__main__":
    s3test.main()
