"""The S3 servers under test, as context managers that yield a bucket yet to be created.

Each keeps its state in one directory and runs in the namespaces that scripts/bench-s3 creates.
"""
import secrets
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmark.s3.bucket import Bucket
from benchmark.s3.connection import HOST, Connection, Failure
from benchmark.systems import Gabion

MINIO_PORT = 9100
MINIO_START_SECONDS = 120


@contextmanager
def gabion(build: Path, directory: Path, port: int = 7700) -> Iterator[Bucket]:
    """One gateway in front of six nodes with the default 4+2 policy, without TLS."""
    system = Gabion("Gabion", directory, build, port)
    try:
        system.start()
        exports = system.cluster("s3").splitlines()
        settings = dict(line.removeprefix("export ").split("=", 1) for line in exports)
        s3_port = int(settings["AWS_ENDPOINT_URL"].rpartition(":")[2])
        yield Bucket(s3_port, settings["AWS_ACCESS_KEY_ID"], settings["AWS_SECRET_ACCESS_KEY"])
    finally:
        system.stop()


def minio_accepts_writes() -> bool:
    try:
        with Connection(MINIO_PORT) as connection:
            connection.call(f"GET /minio/health/cluster HTTP/1.1\r\nhost: {HOST}\r\n\r\n".encode())
    except (OSError, Failure):
        return False
    return True


@contextmanager
def minio(program: Path, directory: Path) -> Iterator[Bucket]:
    """One MinIO process with 4+2 erasure coding over six directories, without TLS."""
    bucket = Bucket(MINIO_PORT, "bench", secrets.token_hex(16))
    for i in range(1, 7):
        (directory / f"drive{i}").mkdir()
    environment = {
        "HOME": str(directory),
        "MINIO_ROOT_USER": bucket.access_key,
        "MINIO_ROOT_PASSWORD": bucket.secret_key,
        "MINIO_STORAGE_CLASS_STANDARD": "EC:2",
        "MINIO_ROOTDRIVE_THRESHOLD_SIZE": "1MiB",  # accept directories on the root filesystem
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
        "MINIO_CALLHOME_ENABLE": "off",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    command = [str(program), "server", "--quiet", "--address", f"{HOST}:{MINIO_PORT}",
               f"{directory}/drive{{1...6}}"]
    log = directory / "log"
    with log.open("wb") as output:
        server = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL,
                                  stdout=output, stderr=output)
    try:
        deadline = time.monotonic() + MINIO_START_SECONDS
        while not minio_accepts_writes():
            if server.poll() is not None or time.monotonic() > deadline:
                raise Failure(f"{program} did not start; its output: {log.read_text()[-1000:]!r}")
            time.sleep(0.2)
        yield bucket
    finally:
        server.kill()  # its data is discarded
        server.wait()
