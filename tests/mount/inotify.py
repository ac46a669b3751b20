"""Changes on one mount, and their events on another that has the option inotify.

    inotify.py WRITER LISTENER PID-FILE PROGRAM CASE...
"""
import collections
import contextlib
import ctypes
import os
import random
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import crashes
from forms import sized
from watcher import PATIENCE_S, Watcher

writer, listener, pid_file, program = map(Path, sys.argv[1:5])
libc = ctypes.CDLL(None, use_errno=True)


def run(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def wait_until(condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (result := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.01)
    return result


def client():
    return int(wait_until(pid_file.read_text))


def echo_process():
    return int(wait_until(lambda: subprocess.run(
        ["pgrep", "-P", str(client()), "-r", "RSDT", "gabion-inotify"],
        stdout=subprocess.PIPE).stdout))


@contextlib.contextmanager
def stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def settle():
    """Wait until the changes so far have been echoed. The test has them in one shard."""
    with Watcher(listener, "marks") as watcher:
        run("sync", writer)
        for _ in range(2):  # closes follow in batches, within which they have no order
            descriptor, path = tempfile.mkstemp(dir=writer / "marks")
            os.close(descriptor)
            watcher.wait(f"CLOSE_WRITE marks/{Path(path).name}")


def watch(directory, *names):
    settle()
    return Watcher(directory, *names)


def written(name):
    return f"CREATE {name}", f"MODIFY {name}", f"CLOSE_WRITE {name}"


def is_watched(watcher, path):
    return subprocess.run(["grep", "-rqs", f" ino:{path.stat().st_ino:x} ",
                           f"/proc/{watcher.process.pid}/fdinfo"]).returncode == 0


def name_of(file):
    return os.readlink(f"/proc/self/fd/{file.fileno()}")


def kinds(there, here):
    (there / "in").mkdir()
    with watch(here / "in") as watcher:
        os.chdir(there / "in")
        Path("a").write_text("one")
        watcher.expect(*written("a"))
        assert (here / "in/a").read_text() == "one"
        os.chmod("a", 0o444)
        watcher.expect("ATTRIB a")
        os.setxattr("a", "user.x", b"1")
        watcher.expect("ATTRIB a")
        os.mkdir("d")
        watcher.expect("CREATE,ISDIR d")
        wait_until(lambda: is_watched(watcher, here / "in/d"))
        os.rename("a", "d/b")
        watcher.expect("MOVED_FROM a", "MOVED_TO d/b")
        os.rename("d", "e")
        watcher.expect("MOVED_FROM,ISDIR d", "MOVED_TO,ISDIR e", "MOVE_SELF e/")
        os.chmod("e", 0o775)
        watcher.expect("ATTRIB,ISDIR e", "ATTRIB,ISDIR e/")
        os.rename("e/b", "../out")
        watcher.expect("MOVED_FROM e/b")
        os.rename("../out", "c")
        watcher.expect("MOVED_TO c")
        os.symlink("c", "link")
        os.mkfifo("fifo")
        watcher.expect("CREATE link", "CREATE fifo")
        os.unlink("c")
        watcher.expect("DELETE c")
        os.rmdir("e")
        watcher.wait("DELETE,ISDIR e")
        watcher.wait("DELETE_SELF e/")
    assert sorted(os.listdir(here / "in")) == ["fifo", "link"]


def tree(there, here):
    """It has more directories than the echo keeps open."""
    paths = ["/".join([top] * depth) for top in "ab" for depth in range(1, 40)]
    for path in paths:
        (there / path).mkdir()
        (there / path / "file").touch()
    with watch(here) as watcher:
        os.rename(there / paths[38] / "file", there / paths[-1] / "moved")
        watcher.expect(f"MOVED_FROM {paths[38]}/file", f"MOVED_TO {paths[-1]}/moved")
        (there / paths[38] / "file").touch()
        run("rm", "-r", there / "a", there / "b")
        for path in paths:
            for event in f"DELETE {path}/file", f"DELETE,ISDIR {path}", f"DELETE_SELF {path}/":
                watcher.wait(event)


def listing(there, here):
    """Events that wait for the listing of a new directory keep their order, also in an upgrade."""
    with watch(here, "") as parent:
        (there / "new").mkdir()
        parent.expect("CREATE,ISDIR new")
    with Watcher(here / "new", "") as watcher, subprocess.Popen(
            [sys.executable, "-uc", "import os; d = os.open('.', 0); print()\n"
             "while True: os.statvfs(d)"], cwd=here / "new", stdout=subprocess.PIPE) as lister:
        try:
            lister.stdout.readline()
            os.mkfifo(there / "new/a")
            run("sync", there)
            os.rename(there / "new/a", there / "new/b")
            settle()
            run(program, "--upgrade", listener)
            os.unlink(there / "new/b")
            watcher.expect("CREATE a", "MOVED_FROM a", "MOVED_TO b", "DELETE b")
        finally:
            lister.kill()


def mounted_file(there, here):
    (there / "file").touch()
    settle()
    run("mount", "--bind", "/dev/null", here / "file")
    with watch(here):
        (there / "file").write_text("hidden")
        settle()
    run("umount", here / "file")


@contextlib.contextmanager
def container(covered):
    """A process in a mount namespace of its own, with /dev/null mounted on that file."""
    script = 'mount --bind /dev/null "$0" && echo && read -r _'
    with subprocess.Popen(["unshare", "--mount", "sh", "-c", script, covered],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process


def is_covered(namespace, path):
    return subprocess.run(["nsenter", f"--mount={namespace}", "test", "-c", path]).returncode == 0


def unseen_container(there, here):
    """/proc does not show the namespace, as for a client that is in a container itself."""
    (there / "file").touch()
    with watch(here) as watcher:
        with container(here / "file") as process:
            namespace = os.open(f"/proc/{process.pid}/ns/mnt", os.O_RDONLY)
        (there / "file").write_text("hidden")
        watcher.take("MODIFY file", "CLOSE_WRITE file")
    assert is_covered(f"/proc/{os.getpid()}/fd/{namespace}", here / "file")
    os.close(namespace)


def early_container(there, here):
    """It covers a file whose creation has not been echoed yet."""
    with watch(here) as watcher:
        with contextlib.ExitStack() as stack:
            with stopped(echo_process()):
                (there / "file").touch()
                process = stack.enter_context(container(here / "file"))
            settle()
            assert is_covered(f"/proc/{process.pid}/ns/mnt", here / "file")
        watcher.wait("CREATE file")


def own_changes(there, here):
    with watch(here) as watcher:
        os.mkfifo(here / "own")
        os.mkfifo(there / "other")
        watcher.expect("CREATE own", "CREATE other")


def one_file(there, here):
    for name in "file", "config", "new":
        (there / name).write_text("1")
    with watch(here, "file", "config") as watcher:
        with open(here / "file") as reader, open(there / "file", "ab", 0) as log:
            log.write(b"2")
            watcher.expect("MODIFY file")
            assert reader.read() == "12"
            os.rename(there / "file", there / "moved")
            watcher.expect("MOVE_SELF file")
            assert name_of(reader) == str(here / "moved")
        watcher.expect("CLOSE_WRITE file")
        os.link(there / "moved", there / "second")
        os.unlink(there / "moved")
        settle()
        assert (here / "second").stat().st_nlink == 1
        os.rename(there / "new", there / "config")
        assert "DELETE_SELF file" not in watcher.take("ATTRIB config", "DELETE_SELF config")
        os.unlink(there / "second")
        watcher.take("ATTRIB file", "DELETE_SELF file")


def forgotten_parents(there, here):
    """A watch does not keep the directories above it in the kernel."""
    def shrink_cache():
        run("env", "LIBMOUNT_FORCE_MOUNT2=always", "mount", "-i", "-o", "remount", listener)

    (there / "a/b/c").mkdir(parents=True)
    with watch(here / "a/b/c") as watcher:
        shrink_cache()
        os.mkfifo(there / "a/b/c/fifo")
        watcher.expect("CREATE fifo")
        settle()
        with stopped(echo_process()):
            shrink_cache()
            shutil.rmtree(there / "a")
            run("sync", there)
        watcher.expect("DELETE fifo", "DELETE_SELF ")


def behind(there, here):
    """Programs use new names before the echo has come to them."""
    with watch(here, "") as watcher:
        with stopped(echo_process()):
            for name in "working", "holder":
                (there / name).mkdir()
                run("sync", there)
                (there / name).rmdir()
                (there / name / "below").mkdir(parents=True)
            (there / "holder/below/victim").touch()
            (there / "open").write_text("data")
            run("sync", there)
            (there / "holder/below/victim").unlink()
            run("mount", "-t", "tmpfs", "tmpfs", here / "holder/below")
            (here / "holder/below/victim").touch()
            os.chdir(here / "working")
            file = open(here / "open")
        deadline = time.monotonic() + PATIENCE_S
        while "CLOSE_WRITE open" not in watcher.times:
            assert (os.getcwd(), name_of(file)) == (str(here / "working"), str(here / "open"))
            assert time.monotonic() < deadline
        settle()
        assert (os.getcwd(), name_of(file)) == (str(here / "working"), str(here / "open"))
        watcher.take("ATTRIB,ISDIR holder", "ATTRIB,ISDIR ")  # the second reports the gap
        Path("not-dead").touch()
        os.rename(there / "holder", there / "moved")
        watcher.take("MOVED_TO,ISDIR moved")
        assert (here / "moved/below/victim").exists()
        run("umount", here / "moved/below")
        run(program, "--upgrade", listener)
        assert file.read() == "data"
        file.close()
        os.chdir("/")
        watcher.wait("CREATE open")
        watcher.wait("CREATE,ISDIR working")


def unused(there, here):
    """Only cached names keep a new directory in the kernel."""
    with watch(here, "") as watcher:
        with stopped(echo_process()):
            (there / "new/below").mkdir(parents=True)
            assert (here / "new/below").is_dir() and not (here / "new/missing").exists()
        watcher.wait("CREATE,ISDIR new")


def moved_while_watched(there, here):
    """A lookup moves the entry of a directory, whose watch keeps the inode in the kernel."""
    (there / "old").mkdir()
    (there / "old/file").touch()
    with watch(here, "", "old") as watcher:
        with stopped(echo_process()):
            os.rename(there / "old", there / "new")
            assert (here / "new/file").exists()
        watcher.wait("MOVED_TO,ISDIR new")


def working_directory(there, here):
    """Programs enter a directory as soon as it has its name."""
    for n in range(sized(15, 300)):
        (there / f"{n}.new").mkdir()
        (there / f"{n}.new/input").touch()
        with stopped(echo_process()):
            os.rename(there / f"{n}.new", there / str(n))
            job = os.open(here / str(n), os.O_PATH)
        for _ in range(2000):
            assert os.readlink(f"/proc/self/fd/{job}") == str(here / str(n))
        os.close(job)


def followed(there, here):
    """A program opens each new file at once, and keeps it open."""
    with watch(here, "") as watcher, contextlib.ExitStack() as files:
        for n in range(10):
            (there / str(n)).write_text("first line")
            files.enter_context(open(here / str(n)))
        wait_until(lambda: "ATTRIB,ISDIR " in watcher.times or
                   all(f"CREATE {n}" in watcher.times for n in range(10)))
        assert any(f"CREATE {n}" in watcher.times for n in range(10)), watcher.events


def overtaken(there, here):
    """Local changes come before the echo of those on which they depend."""
    for name in "draft", "renewed":
        (there / name).touch()
    with watch(here, "") as watcher:
        with stopped(echo_process()):
            os.rename(there / "draft", there / "ready")
            os.rename(here / "ready", here / "done")
            (there / "lock").mkdir()
            (here / "lock").rmdir()
            (there / "renewed").unlink()
            (here / "renewed").touch()
        settle()
        os.mkfifo(there / "last")
        names = {"draft", "renewed"}
        for kind, name in (event.split(" ") for event in watcher.take("CREATE last")):
            if kind.startswith(("CREATE", "MOVED_TO")):
                names.add(name)
            elif kind.startswith(("DELETE", "MOVED_FROM")):
                names.discard(name)
    assert names == {"done", "renewed", "last"}, watcher.events


def closes(there, here):
    """A close comes with the last writer, also after touch(1), and not with a new name."""
    (there / "file").write_text("1")
    with watch(here, "") as watcher:
        run("touch", there / "file")
        watcher.expect("ATTRIB file", "CLOSE_WRITE file")
        with open(there / "file", "ab", 0) as last:
            last.write(b"2")
            with open(there / "file", "ab", 0) as first:
                first.write(b"3")
            os.link(there / "file", there / "link")
            draft = os.open(there, os.O_TMPFILE | os.O_WRONLY)
            os.write(draft, b"half")
            os.link(f"/proc/self/fd/{draft}", there / "draft", src_dir_fd=draft)
            settle()
            os.mkfifo(there / "mark")
            assert not [event for event in watcher.take("CREATE mark") if "CLOSE" in event]
        watcher.take("CLOSE_WRITE file")
        os.close(draft)
        watcher.take("CLOSE_WRITE draft")


def rewritten(there, here):
    """Another mount's close does not come while a local program writes the file."""
    (there / "file").write_text("1")
    with watch(here, "") as watcher:
        with stopped(echo_process()):
            (there / "file").write_text("2")
            local = open(here / "file", "wb", 0)
        with local:
            settle()
            os.mkfifo(there / "mark")
            assert "CLOSE_WRITE file" not in watcher.take("CREATE mark")
        watcher.take("CLOSE_WRITE file")


def converted(there, here):
    """Watches below a converted directory are told of the gap."""
    (there / "volume/below").mkdir(parents=True)
    with watch(here / "volume/below", "") as watcher:
        run(os.environ["GABION"], "volume", "convert", there / "volume", "--yes")
        watcher.take("ATTRIB,ISDIR ")


def covered(there, here):
    (there / "victim").touch()
    with watch(here) as watcher:
        run("mount", "-t", "tmpfs", "tmpfs", listener)
        here.mkdir(parents=True)
        (here / "victim").touch()
        os.kill(echo_process(), signal.SIGKILL)
        (there / "victim").unlink()
        wait_until(lambda: "hidden by another" in pid_file.with_name("log").read_text())
        assert os.listdir(here) == ["victim"]
        run("umount", listener)
        watcher.expect("DELETE victim")


def check_rescan(there, here, interruption):
    for name in "changed", "removed":
        (there / name).touch()
    with watch(here, "", "removed") as watcher, open(there / "unfinished", "wb", 0) as upload:
        upload.write(b"first half")
        with interruption:
            (there / "removed").unlink()
            (there / "changed").write_text("new")
            (there / "added").mkdir()
            run("sync", there / "changed", there)
        for event in "DELETE removed", "ATTRIB,ISDIR ", "MODIFY changed", "CREATE,ISDIR added":
            watcher.wait(event)
        settle()
        assert "CLOSE_WRITE unfinished" not in watcher.times
        upload.close()
        watcher.wait("CLOSE_WRITE unfinished")


def refused(there, here):
    @contextlib.contextmanager
    def read_only():
        remount = ["env", "LIBMOUNT_FORCE_MOUNT2=always", "mount", "-i", listener, "-o"]
        run(*remount, "remount,ro")
        yield
        wait_until(lambda: "missed an event" in pid_file.with_name("log").read_text())
        run(*remount, "remount,rw")

    check_rescan(there, here, read_only())


def gap(there, here):
    def has_no_records():
        uri = f"file:{os.environ['SHARD']}?mode=ro"
        with contextlib.closing(sqlite3.connect(uri, uri=True)) as db:
            return not db.execute("SELECT 1 FROM feed LIMIT 1").fetchall()

    @contextlib.contextmanager
    def absence():
        with stopped(client()):
            wait_until(has_no_records)  # the shards record for a minute after their last reply
            yield

    check_rescan(there, here, absence())


def upload(there, here):
    key = f"{os.environ['AWS_ENDPOINT_URL']}/{writer.name}/{there.relative_to(writer)}/object"
    curl = ["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", key, "-u",
            "{AWS_ACCESS_KEY_ID}:{AWS_SECRET_ACCESS_KEY}".format_map(os.environ),
            "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-X"]
    there.chmod(0o777)
    with watch(here) as watcher:
        for text in "first", "x" * 100000:
            run(*curl, "PUT", "-H", "Content-Type: text/plain", "--data-binary", text)
            watcher.take(*written("object"))
            assert (here / "object").read_text() == text
        run(*curl, "DELETE")
        watcher.take("DELETE object")


@contextlib.contextmanager
def load(there, at_least=0):
    """Each name is removed and created again, so an echo that is applied leaves a trace."""
    names = []
    is_over = threading.Event()

    def write():
        while not is_over.is_set() or len(names) < at_least:
            path = there / str(len(names))
            os.mkfifo(path)
            path.unlink()
            path.write_text(path.name)
            names.append(path.name)
            is_over.wait(0.005)

    with ThreadPoolExecutor() as pool:
        done = pool.submit(write)
        try:
            yield names
        finally:
            is_over.set()
        done.result()


def check_files(there, names):
    assert sorted(os.listdir(there), key=int) == names
    assert all((there / name).read_text() == name for name in names)


def await_progress(watcher, names):
    watcher.wait(f"CLOSE_WRITE {len(names) + 10}")


def upgrade(there, here):
    """No event is lost or repeated. The long form has 100,000."""
    with watch(here) as watcher:
        with load(there, sized(300, 20000)) as names:
            for _ in range(2):
                await_progress(watcher, names)
                run(program, "--upgrade", listener)
        for name in names:
            watcher.wait(f"CLOSE_WRITE {name}")
        found = collections.Counter(watcher.events)
    wanted = collections.Counter(
        event for name in names for event in (f"CREATE {name}", f"DELETE {name}", *written(name)))
    assert found == wanted, (list(found - wanted)[:20], list(wanted - found)[:20])
    check_files(there, names)


def stop_during_call():
    """Stop the client while the echo's process waits for it."""
    pid, call = client(), Path(f"/proc/{echo_process()}/wchan")

    def attempt():
        os.kill(pid, signal.SIGSTOP)
        time.sleep(0.005)
        return "request" in call.read_text() or os.kill(pid, signal.SIGCONT)

    wait_until(attempt)
    return pid


def crash(there, here):
    with watch(here) as watcher:
        with load(there) as names:
            for _ in range(sized(3, 30)):
                await_progress(watcher, names)
                os.kill(stop_during_call(), signal.SIGKILL)
        for name in names:
            for event in f"DELETE {name}", *written(name):
                watcher.wait(event)
    settle()
    check_files(there, names)


def churn(there, here):
    """Both mounts change and read a few names, and always agree with a local directory."""
    def outcome(action, root, paths):
        try:
            return action(*(root / path for path in paths))
        except OSError as error:
            return error.errno

    def describe(path, _):
        if path.is_dir():
            return sorted(os.listdir(path))
        return path.read_text(), path.stat().st_nlink

    actions = [os.rename, os.rename, os.link, describe, describe, lambda a, _: a.mkdir(),
               lambda a, _: a.rmdir(), lambda a, _: a.unlink(), lambda a, b: a.write_text(b.name)]
    chance = random.Random(os.environ.get("SEED", 1))
    with tempfile.TemporaryDirectory() as model, watch(here):
        for step in range(sized(1000, 10000)):
            action, root = chance.choice(actions), chance.choice([there, here])
            paths = ["/".join(chance.choices("abc", k=chance.randint(1, 2))) for _ in range(2)]
            found, wanted = outcome(action, root, paths), outcome(action, Path(model), paths)
            assert found == wanted, (step, actions.index(action), root, paths, found, wanted)
        settle()
        run("diff", "-r", model, here)


def has_ended(pid):
    try:
        return "State:\tZ" in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True


def end_under_load(there, here, end):
    with watch(here) as watcher, load(there) as names:
        await_progress(watcher, names)
        pids = client(), echo_process()
        end()
        wait_until(lambda: all(map(has_ended, pids)))
    check_files(there, names)


def unmount(there, here):
    """By the system call alone, of which the client gets no notice."""
    def end():
        assert libc.umount2(bytes(listener), 0) == 0, os.strerror(ctypes.get_errno())

    end_under_load(there, here, end)


def terminate(there, here):
    end_under_load(there, here, lambda: os.kill(client(), signal.SIGTERM))


def kill(there, here):
    end_under_load(there, here, lambda: crashes.crash_machine(stop_during_call()))
    run("umount", "-i", listener)


(writer / "marks").mkdir(exist_ok=True)
for case in sys.argv[5:]:
    print(case, flush=True)
    # Not beside that of the last case, whose watcher the echo would expect here too.
    directory = Path(tempfile.mkdtemp(dir=writer / "cases"), case)
    directory.parent.chmod(0o755)
    directory.mkdir()
    globals()[case](directory, listener / directory.relative_to(writer))
    os.chdir("/")
