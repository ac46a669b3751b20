"""Random S3 and mount operations on one versioned, partly encrypted bucket, against a model.

The variable SEED selects the sequence. A failure prints the seed and the last operations.
"""
import copy
import dataclasses
import hashlib
import os
import random

import s3test

SEED = int(os.environ.get("SEED", "1"))
STEPS = s3test.sized(100, 4000)
KEYS = ["k", "open/a", "open/sub/b", "secret/a", "secret/sub/b", "realm/a", "realm/b"]
SIZES = [0, 100, 100, 100, 20_000, 300_000, s3test.MIB + 1]


def is_protected(key):
    return key.startswith(("secret/", "realm/"))


def is_confined(key):
    return key.startswith("realm/")


def md5(data):
    return hashlib.md5(data).hexdigest()


@dataclasses.dataclass
class File:
    """An inode. Its data is None in a delete marker. Its id and ETag are None until seen."""
    data: bytes
    is_encrypted: bool = False
    is_recorded: bool = False  # a gateway has stored its id
    id: str = None
    etag: str = None
    metadata: dict = dataclasses.field(default_factory=dict)
    tags: list = dataclasses.field(default_factory=list)


class Model(s3test.TestCase):
    def setUp(self):
        super().setUp()
        self.random = random.Random(SEED)
        self.secret, self.public = (s3test.unique(word).encode() for word in ("secret", "public"))
        self.current = {}
        self.history = {key: [] for key in KEYS}  # newest first; may contain the current file
        self.ids = {key: set() for key in KEYS}  # all that the key has had
        self.meanings = {}  # of all ids and ETags so far: the MD5 of their bytes
        self.put("secret/a")
        s3test.new_user("--path", f"{s3test.BUCKETS}/{self.bucket}/realm")
        s3test.encrypt(self.directory / "secret")
        s3test.encrypt(self.directory / "realm")
        self.s3.delete_object(Bucket=self.bucket, Key="secret/a")
        self.enable_versioning()

    # The model

    def new_data(self, is_secret):
        unit = (self.secret if is_secret else self.public) + self.random.randbytes(8)
        size = self.random.choice(SIZES)
        return (unit * (size // len(unit) + 1))[:size]

    def versions(self, key):
        current = self.current.get(key)
        if current is None:
            return self.history[key]
        return [current] + [file for file in self.history[key] if file.id != current.id]

    def link(self, key, file):
        """What the file becomes when it enters or leaves the history."""
        file.is_encrypted |= is_protected(key)
        file.is_recorded = True
        return copy.copy(file) if is_confined(key) else file

    def archive(self, key):
        if key in self.current:
            current, *older = self.versions(key)
            self.history[key] = [self.link(key, current), *older]
            del self.current[key]

    def add_version(self, key, file, reply):
        self.assertNotIn(reply["VersionId"], self.meanings)
        self.assertEqual("ServerSideEncryption" in reply, file.is_encrypted)
        self.archive(key)
        file.id, file.is_recorded = reply["VersionId"], True
        self.current[key] = file

    def choose_encryption(self, key, is_needed=False):
        """The arguments of a request, and whether its object will be encrypted."""
        if self.random.random() < 0.25 or (is_needed and not is_protected(key)):
            return {"ServerSideEncryption": "AES256"}, True
        return {}, is_protected(key)

    # Operations through S3

    def upload(self, key):
        arguments, is_encrypted = self.choose_encryption(key)
        file = File(self.new_data(is_encrypted), is_encrypted)
        file.metadata = arguments["Metadata"] = {"md5": md5(file.data)}
        if self.random.random() < 0.75:
            file.etag = f'"{md5(file.data)}"'
            self.add_version(key, file, self.put(key, file.data, **arguments))
        else:
            file.etag = f'"{md5(hashlib.md5(file.data).digest())}-1"'
            self.add_version(key, file, self.put_parts(key, [file.data], **arguments))

    def copy_version(self, key):
        sources = [(name, file) for name in KEYS for file in self.versions(name) if file.data]
        if not sources:
            return
        name, source = self.random.choice(sources)
        arguments, is_encrypted = self.choose_encryption(key, self.secret in source.data)
        reply = self.s3.copy_object(Bucket=self.bucket, Key=key, **arguments, CopySource={
            "Bucket": self.bucket, "Key": name, "VersionId": source.id})
        etag = source.etag if source.metadata else reply["CopyObjectResult"]["ETag"]
        file = dataclasses.replace(source, is_encrypted=is_encrypted, etag=etag)
        self.add_version(key, file, reply)

    def delete_key(self, key):
        reply = self.s3.delete_object(Bucket=self.bucket, Key=key)
        self.archive(key)
        self.history[key].insert(0, File(None, id=reply["VersionId"]))

    def delete_version(self, key):
        if not (versions := self.versions(key)):
            return
        victim = self.random.choice([versions[0], self.random.choice(versions)])
        self.s3.delete_object(Bucket=self.bucket, Key=key, VersionId=victim.id)
        rest = self.history[key] = [file for file in self.history[key] if file.id != victim.id]
        if victim is versions[0] and (self.current.pop(key, None) or victim.data is None):
            if rest and rest[0].data is not None:
                self.current[key] = self.link(key, rest[0])

    def tag(self, key):
        if file := self.current.get(key):
            file.tags = [{"Key": "n", "Value": str(self.random.random())}]
            file.is_recorded |= not file.data
            self.s3.put_object_tagging(Bucket=self.bucket, Key=key, Tagging={"TagSet": file.tags})

    # Operations on the mount

    def make_path(self, key):
        path = self.directory / key
        path.parent.mkdir(parents=True, exist_ok=True)
        return path

    def keep(self, key, is_moved=False):
        file = self.current.get(key)
        if file and (file.is_recorded or (file.data and not is_moved)):
            self.history[key] = [self.link(key, copy.copy(file)), *self.versions(key)[1:]]

    def replace(self, key):
        self.keep(key)
        file = self.current[key] = File(self.new_data(is_protected(key)), is_protected(key))
        path = self.make_path(key)
        path.with_suffix(".new").write_bytes(file.data)
        path.with_suffix(".new").rename(path)

    def edit(self, key):
        if not (file := self.current.get(key)):
            return
        data = self.new_data(file.is_encrypted) + b"!"
        self.keep(key)
        mode = self.random.choice(["wb", "ab", "r+b"])
        with open(self.directory / key, mode) as stream:
            stream.write(data)
        file.data = {"wb": data, "ab": file.data + data, "r+b": data + file.data[len(data):]}[mode]
        file.id, file.etag, file.metadata, file.is_recorded = None, None, {}, False

    def move(self, key):
        """A file that returns from behind a delete marker undoes it; the model omits that."""
        sources = [name for name, file in self.current.items()
                   if is_confined(name) == is_confined(key)
                   and (file.is_encrypted or not is_protected(key))
                   and all(file.id != other.id for other in self.versions(key))]
        if sources:
            source = self.random.choice(sources)
            self.keep(source, is_moved=True)
            self.keep(key)
            (self.directory / source).rename(self.make_path(key))
            self.current[key] = self.current.pop(source)

    def remove(self, key):
        self.keep(key)
        if self.current.pop(key, None):
            (self.directory / key).unlink()

    def touch(self, key):
        if key in self.current:
            os.utime(self.directory / key, (1, 1))

    # Checks

    def check_file(self, key, file, **version):
        reply = self.second.get_object(Bucket=self.bucket, Key=key, **version)
        file.id = file.id or reply["VersionId"]
        file.etag = file.etag or reply["ETag"]
        digest = md5(file.data)
        if not file.metadata:  # a mount has written the bytes
            self.assertRegex(reply["Metadata"].pop("mtime"), r"^\d+\.\d{9}$")
        self.assertEqual(
            [md5(reply["Body"].read()), reply["VersionId"], reply["ETag"], reply["Metadata"],
             reply.get("TagCount", 0), "ServerSideEncryption" in reply],
            [digest, file.id, file.etag, file.metadata, len(file.tags), file.is_encrypted])
        self.ids[key].add(file.id)
        for name in file.id, file.etag:
            self.assertEqual(self.meanings.setdefault(name, digest), digest)

    def check_key(self, key):
        path = self.directory / key
        if file := self.current.get(key):
            self.check_file(key, file)
            self.assertEqual(md5(path.read_bytes()), md5(file.data))
        else:
            self.assertFalse(path.exists())
        listed = {file.id: file for file in self.versions(key)}
        for version in self.ids[key] - listed.keys():
            with self.assertFails(404, "NoSuchVersion"):
                self.get(key, VersionId=version)
        self.ids[key] &= listed.keys()

    def check_versions(self, keys, **arguments):
        paginator = self.second.get_paginator("list_object_versions")
        pages = list(paginator.paginate(Bucket=self.bucket, **arguments))
        for kind in "Versions", "DeleteMarkers":
            self.assertEqual(
                [(entry["Key"], entry["VersionId"], entry.get("ETag"), entry["IsLatest"])
                 for page in pages for entry in page.get(kind, [])],
                [(key, file.id, file.etag, i == 0 and (key in self.current or file.data is None))
                 for key in sorted(keys) for i, file in enumerate(self.versions(key))
                 if (file.data is None) == (kind == "DeleteMarkers")])

    def check_listings(self):
        self.assertEqual(self.keys(), sorted(self.current))
        for prefix in "", "open/", "secret/":
            rests = [key[len(prefix):] for key in self.current if key.startswith(prefix)]
            reply = self.second.list_objects_v2(Bucket=self.bucket, Prefix=prefix, Delimiter="/")
            self.assertEqual({entry["Prefix"] for entry in reply.get("CommonPrefixes", [])},
                             {prefix + rest.split("/")[0] + "/" for rest in rests if "/" in rest})

    def test_both_protocols_agree_with_the_model(self):
        operations = 3 * [self.upload, self.delete_version] + 2 * [self.edit, self.move] + [
            self.copy_version, self.delete_key, self.tag, self.replace, self.remove, self.touch]
        log = []
        try:
            for step in range(STEPS):
                operation, key = self.random.choice(operations), self.random.choice(KEYS)
                log.append(f"{step}: {operation.__name__} {key}")
                operation(key)
                self.check_key(key)
                self.check_versions([key], Prefix=key)
                if step % 10 == 0:
                    self.check_listings()
            self.check_versions(KEYS, MaxKeys=3)
            for key in KEYS:
                self.check_key(key)
                for file in self.versions(key):
                    if file.data is not None:
                        self.check_file(key, file, VersionId=file.id)
        except Exception:
            print(f"SEED={SEED}", *log[-40:], sep="\n")
            raise
        self.assertTrue(s3test.files_containing(self.public))
        self.assertEqual(s3test.files_containing(self.secret), [], f"SEED={SEED}")


if __name__ == "__main__":
    s3test.main()
