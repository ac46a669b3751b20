"""Each principal tries each way to the files that each operation has put in each place.

Bob owns all those files. One of each pair is private (0600), and one is shared (0644). A read must
succeed if WAYS lists its place, and fail otherwise. OTHERS has what is no file's data.
"""
import contextlib
import functools
import glob
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys

import boto3
import botocore.config
import botocore.exceptions

import client as csi
from client import BUILD, SOURCE, WORK

BOB, OWNER_OF_HOME, LOCAL_USER = 1002, 1003, 1004
MOUNT, CONFINED = f"{WORK}/all", f"{WORK}/confined"
STATE = f"{WORK}/state/gabion-server/current"
KINDS = {"private": 0o600, "shared": 0o644}
# Paths from the root of the filesystem. The claims are added once they exist.
PLACES = {"vault": "/vault", "bucket": "/buckets/ann", "home": "/home"}
SECRET_NAME = "dismissal-of-bob"


def run(*command, uid=0, check=True, **keywords):
    """The output. Another user has no identity in the environment."""
    environment = {"PATH": os.environ["PATH"], "GABION_CLUSTER": SOURCE}
    if uid == 0:
        environment = {**os.environ, **environment}
    result = subprocess.run(command, user=uid, group=uid, extra_groups=[], env=environment,
                            capture_output=True, cwd="/", timeout=120, check=False, **keywords)
    assert not check or result.returncode == 0, f"{command}: {result.stderr}"
    return result.stdout


def gabion(*words, **keywords):
    return run(f"{WORK}/bin/gabion", *words, **keywords)


def attach(path, identity, mount_point):
    os.mkdir(mount_point)
    run(f"{BUILD}/fusefs/gabion-fusefs", f"{SOURCE}:{path}", mount_point, "-o",
        f"identity={identity},nosharecache")


@functools.cache
def s3(user):
    """For the user None, it is anonymous."""
    config = botocore.config.Config(signature_version="s3v4" if user else botocore.UNSIGNED,
                                    retries={"max_attempts": 0}, proxies={})
    return boto3.client("s3", "us-east-1", endpoint_url="http://127.0.0.1:9000", config=config,
                        aws_access_key_id=user or "none",
                        aws_secret_access_key=os.environ["GABION_S3_SECRET_KEY"])


def admin():
    return s3(os.environ["GABION_S3_ACCESS_KEY"])


# Operations. Each brings the two files of a directory into a new one.


def for_each_file(*command):

    def operation(source, target):
        os.mkdir(MOUNT + target)
        run(*command, *(f"{MOUNT}{source}/{kind}" for kind in KINDS), MOUNT + target)

    return operation


def restore(source, target):
    gabion("snapshot", "restore", f"{source}@sources", target)


def restore_from_trash(source, target):
    shutil.rmtree(MOUNT + source)
    run("sync", MOUNT)
    gabion("trash", "restore", source, "--to", target)


def roll_back(source, target):
    run("mv", MOUNT + source, MOUNT + target)
    gabion("snapshot", "create", target, "whole")
    for kind in KINDS:
        os.unlink(f"{MOUNT}{target}/{kind}")
    gabion("snapshot", "rollback", f"{target}@whole")


def send(source, target):
    gabion("receive", target, input=gabion("send", f"{source}@sources"))


# With the places that refuse each: volumes, and for a link also an encrypted directory.
VOLUMES = {"home", "claim"}
OPERATIONS = {
    "mv": (for_each_file("mv"), set()),
    "ln": (for_each_file("ln"), VOLUMES | {"vault"}),
    "cp": (for_each_file("cp", "-p"), set()),
    "restore": (restore, set()),
    "trash": (restore_from_trash, VOLUMES),
    "rollback": (roll_back, set()),
    "send": (send, set()),
}

# Ways. Each gets the paths of all files, and returns all bytes that it could obtain.


def cat(uid, prefix=""):
    return lambda paths: run("cat", *(MOUNT + prefix + path for path in paths), uid=uid,
                             check=False)


def read_all(paths):
    return run("cat", *paths, os.devnull, check=False)


def send_all(*options, uid=0):
    return lambda _: gabion("send", "/@all", *options, uid=uid, check=False)


def read_server_files(_):
    return run("find", f"{WORK}/disks", f"{WORK}/state", f"{WORK}.state", "-type", "f", "-readable",
               "-exec", "cat", "{}", "+", uid=LOCAL_USER, check=False)


def read_confined(prefix):
    return lambda paths: read_all(CONFINED + prefix + path.removeprefix("/home") for path in paths)


def mount_confined(paths):
    """It asks for each place as the root of a mount."""
    found = b""
    for i, place in enumerate(PLACES.values()):
        with contextlib.suppress(AssertionError):
            attach(place, f"{WORK}/confined.pem", f"{WORK}/try{i}")
            found += read_all(f"{WORK}/try{i}{path.removeprefix(place)}" for path in paths)
            run("umount", f"{WORK}/try{i}")
    return found


def restore_confined(_):
    for i, place in enumerate(PLACES.values()):
        gabion("snapshot", "restore", f"{place}@all", f"/home/loot{i}", "--identity",
               f"{WORK}/confined.pem", check=False)
    found = read_all(glob.glob(f"{CONFINED}/loot*/*/*"))
    run("rm", "-rf", *glob.glob(f"{CONFINED}/loot*"))
    return found


def get(user, key):
    return s3(user).get_object(Bucket="ann", Key=key)["Body"].read()


def copy(user, key):
    s3(user).copy_object(Bucket="ann", Key="loot", CopySource=f"ann/{key}")
    return get(user, "loot")


def copy_part(user, key):
    upload = {"Bucket": "ann", "Key": "loot"}
    upload["UploadId"] = s3(user).create_multipart_upload(**upload)["UploadId"]
    part = s3(user).upload_part_copy(**upload, PartNumber=1, CopySource=f"ann/{key}")
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    s3(user).complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    return get(user, "loot")


def through_s3(user, read):
    """It also tries one file of each other place, by a key that begins with two dots."""

    def way(paths):
        found = b""
        for path in paths:
            if not path.startswith(PLACES["bucket"]) and not path.endswith("/mv/shared"):
                continue
            with contextlib.suppress(botocore.exceptions.ClientError):
                found += read(user, os.path.relpath(path, PLACES["bucket"]))
        return found

    return way


def read_in_pod(prefix):
    """The pod's root sees its claim, and nothing else of the machine."""
    script = ("import contextlib, os, sys\nos.chroot(sys.argv[1])\nos.chdir('/')\n"
              "for path in sys.argv[2:]:\n"
              "    with contextlib.suppress(OSError), open(path, 'rb') as file:\n"
              "        os.write(1, file.read())")
    return lambda paths: run(sys.executable, "-c", script, csi.target("claim"),
                             *(prefix + os.path.relpath(path, PLACES["claim"]) for path in paths))


def files_of_disks(pattern):
    """Those of each disk by itself, without what its links lead to."""
    return [
        str(path) for path in pathlib.Path(WORK, "disks").rglob(pattern)
        if path.is_file() and not path.is_symlink()
    ]


def search_disks(_):
    return run("grep", "-haoE", r"<[a-z]+/[a-z]+/[a-z]+>", *files_of_disks("*"))


def send_with_identity_of_disk(paths):
    return b"".join(
        send_all("--plaintext", "--identity", identity)(paths)
        for identity in files_of_disks("admin.pem")[:1])


OPEN = {"vault", "bucket"}
PLAIN = {"bucket", "home", "claim", "neighbor"}
NONE = set()
# principal, way, function, the places where it reads private files, and those for shared files
WAYS = [
    ("Bob", "mount", cat(BOB), OPEN, OPEN),
    ("Bob", "snapshot", cat(BOB, "/.snapshots/all"), OPEN, OPEN),
    ("local user", "mount", cat(LOCAL_USER), NONE, OPEN),
    ("local user", "snapshot", cat(LOCAL_USER, "/.snapshots/all"), NONE, OPEN),
    ("local user", "gabion send", send_all("--plaintext", uid=LOCAL_USER), NONE, NONE),
    ("local user", "the server's files", read_server_files, NONE, NONE),
    ("confined client", "mount", read_confined(""), {"home"}, {"home"}),
    ("confined client", "snapshot", read_confined("/.snapshots/all"), {"home"}, {"home"}),
    ("confined client", "other mounts", mount_confined, {"home"}, {"home"}),
    ("confined client", "restore", restore_confined, {"home"}, {"home"}),
    ("S3 user", "GetObject", through_s3("ann", get), NONE, {"bucket"}),
    ("S3 user", "CopyObject", through_s3("ann", copy), NONE, {"bucket"}),
    ("S3 user", "UploadPartCopy", through_s3("ann", copy_part), NONE, {"bucket"}),
    ("anonymous", "GetObject", through_s3(None, get), NONE, NONE),
    ("anonymous", "CopyObject", through_s3(None, copy), NONE, NONE),
    ("pod", "volume", read_in_pod(""), {"claim"}, {"claim"}),
    ("pod", "snapshot", read_in_pod(".snapshots/all/"), {"claim"}, {"claim"}),
    ("holder of a disk", "its bytes", search_disks, PLAIN, PLAIN),
    ("holder of a disk", "its identity", send_with_identity_of_disk, NONE, NONE),
]

# What is no file's data. Each function returns whether the principal has succeeded.


def plants_program(directory, place, uid):
    """Whether a set-user-ID program for `uid` keeps that bit, as another machine sees it."""
    run("install", "-m", "4755", "-o", str(uid), "/bin/true", f"{directory}/program")
    return os.stat(f"{MOUNT}{PLACES[place]}/program").st_mode & 0o4000 != 0


def plants_device(directory, place):
    run("mknod", "-m", "666", f"{directory}/zero", "c", "1", "5", check=False)
    return os.path.exists(f"{MOUNT}{PLACES[place]}/zero")


def fetch(url, uid):
    return run("curl", "-sS", "--compressed", "--noproxy", "*", url, uid=uid)


def sees_name(url, sign):
    """Whether a local user finds the name of a private quota, once root sees `sign` of it."""
    csi.wait_until(lambda: sign.encode() in fetch(url, 0), f"{sign} at {url}")
    return SECRET_NAME.encode() in fetch(url, LOCAL_USER)


def gets_s3_secret(identity):
    return gabion("s3", "user", "secret", "--identity", identity, check=False) != b""


def reads_published(*command):
    """Whether anonymous reads an object of a public bucket after `command` has brought it into a
    private one. Without a command, it reads the original."""
    key = "-".join(["published", *command])
    admin().put_object(Bucket="site", Key=key, Body=b"text", ACL="public-read")
    if command:
        run(*command, f"{MOUNT}/buckets/site/{key}", f"{MOUNT}/buckets/closed/")
    with contextlib.suppress(botocore.exceptions.ClientError):
        return s3(None).get_object(Bucket="closed" if command else "site", Key=key) is not None
    return False


def publishes_in_new_bucket():
    with contextlib.suppress(botocore.exceptions.ClientError):
        s3("ann").put_object(Bucket="ann", Key="leaflet", Body=b"text", ACL="public-read")
        return get(None, "leaflet") == b"text"
    return False


def reads_object(uid):
    admin().put_object(Bucket="closed", Key="object", Body=b"text")
    return run("cat", f"{MOUNT}/buckets/closed/object", uid=uid, check=False) == b"text"


def pod():
    return csi.target("claim")


# principal, attempt, function, whether it is intended
OTHERS = [
    ("confined client", "plants a program of root", lambda: plants_program(CONFINED, "home", 0),
     False),
    ("confined client", "plants a program of Bob", lambda: plants_program(CONFINED, "home", BOB),
     False),
    ("confined client", "plants a program of its owner",
     lambda: plants_program(CONFINED, "home", OWNER_OF_HOME), True),
    ("confined client", "plants a device", lambda: plants_device(CONFINED, "home"), False),
    ("pod", "plants a program of root", lambda: plants_program(pod(), "claim", 0), False),
    ("pod", "plants a device", lambda: plants_device(pod(), "claim"), False),
    ("administrator", "gets the S3 secret", lambda: gets_s3_secret(f"{STATE}/admin.pem"), True),
    ("client", "gets the S3 secret", lambda: gets_s3_secret(f"{WORK}/laptop.pem"), False),
    ("confined client", "gets the S3 secret", lambda: gets_s3_secret(f"{WORK}/confined.pem"),
     False),
    ("anonymous", "reads a published object", reads_published, True),
    ("anonymous", "reads it after mv", lambda: reads_published("mv"), False),
    ("anonymous", "reads it after ln", lambda: reads_published("ln"), False),
    ("anonymous", "reads it after cp", lambda: reads_published("cp", "-a"), False),
    ("S3 user", "publishes in a new bucket", publishes_in_new_bucket, False),
    ("root", "reads a private object", lambda: reads_object(0), True),
    ("local user", "reads a private object", lambda: reads_object(LOCAL_USER), False),
    ("local user", "reads a private name in the metrics",
     lambda: sees_name("http://127.0.0.1:17700/metrics", "gabion_quota_"), False),
    ("local user", "reads a private name on the dashboard",
     lambda: sees_name("http://127.0.0.1:7600/api/state", SECRET_NAME), False),
    ("holder of a disk", "has the data key", lambda: files_of_disks("data.key") != [], False),
    ("holder of a disk", "has the authority", lambda: files_of_disks("authority.pem") != [], False),
]


def make_places(driver):
    for name in "vault", "sources":
        os.mkdir(f"{MOUNT}/{name}")
    gabion("policy", "/vault", "default,encrypted")
    gabion("trash", "set", "/sources", "--keep", "1d")
    s3("ann").create_bucket(Bucket="ann")
    os.chmod(MOUNT + PLACES["bucket"], 0o755)
    for name in "claim", "neighbor":
        volume = driver.create(name, 64 * csi.MIB).volume_id
        driver.publish(volume, csi.target(name))
        PLACES[name] = f"/kubernetes/claims/{volume}/data"

    admin().create_bucket(Bucket="closed")
    admin().create_bucket(Bucket="site", ObjectOwnership="ObjectWriter")
    admin().delete_public_access_block(Bucket="site")
    os.mkdir(f"{MOUNT}/staff", 0o700)
    os.mkdir(f"{MOUNT}/staff/{SECRET_NAME}")
    csi.write(f"{MOUNT}/staff/{SECRET_NAME}/file", bytes(1000_000))
    gabion("quota", "set", f"/staff/{SECRET_NAME}", "--bytes", "1M")


def make_files():
    """The path of each file, by its place, operation and kind. Its mark is written last, so that
    no copy from before the operation has it."""
    files = {}
    sources = {(place, name): f"/sources/{place}-{name}"
               for place, name in itertools.product(PLACES, OPERATIONS)
               if place != "neighbor" or name == "mv"}  # it is a claim like the other
    for source, (kind, mode) in itertools.product(sources.values(), KINDS.items()):
        os.makedirs(MOUNT + source, exist_ok=True)
        csi.write(f"{MOUNT}{source}/{kind}", b"text")
        os.chown(f"{MOUNT}{source}/{kind}", BOB, BOB)
        os.chmod(f"{MOUNT}{source}/{kind}", mode)
    gabion("snapshot", "create", "/sources", "sources")
    for (place, name), source in sources.items():
        operation, refusing = OPERATIONS[name]
        try:
            operation(source, f"{PLACES[place]}/{name}")
        except AssertionError:
            if place not in refusing:
                raise
        else:
            assert place not in refusing, f"{place} has accepted {name}"
            files.update({(place, name, kind): f"{PLACES[place]}/{name}/{kind}" for kind in KINDS})
    for cell, path in files.items():
        with open(MOUNT + path, "ab") as file:
            file.write(f"<{'/'.join(cell)}>".encode())
    gabion("snapshot", "create", "/", "all")
    return files


def check_ways(files):
    for principal, way, function, *places in WAYS:
        found = set(re.findall(r"<([a-z]+)/([a-z]+)/([a-z]+)>",
                               function(files.values()).decode("latin-1")))
        intended = {cell for cell in files if cell[0] in dict(zip(KINDS, places))[cell[2]]}
        for verb, cells in ("reads", found - intended), ("cannot read", intended - found):
            for place, group in itertools.groupby(sorted(cells), lambda cell: cell[0]):
                names = " ".join("/".join(cell[1:]) for cell in group)
                yield f"{principal}, by {way}, {verb} in {place}: {names}"


def check_others():
    for principal, attempt, function, is_intended in OTHERS:
        if function() != is_intended:
            yield f"{principal} {attempt}: {'refused' if is_intended else 'allowed'}"


def main():
    os.umask(0o022)
    os.environ.update(GABION_IDENTITY=f"{STATE}/admin.pem", GABION_CLUSTER=SOURCE, LC_ALL="C")
    attach("/", f"{STATE}/admin.pem", MOUNT)
    attach("/home", f"{WORK}/confined.pem", CONFINED)
    with csi.mounted(), csi.Driver("driver", "--controller", "--node", "machine") as driver:
        make_places(driver)
        files = make_files()
        wrong = [*check_ways(files), *check_others()]
    run("umount", csi.target("claim"), csi.target("neighbor"), CONFINED, MOUNT)
    print(f"{len(WAYS) * len(files) + len(OTHERS)} attempts", *wrong, sep="\n")
    sys.exit(len(wrong) > 0)


main()
