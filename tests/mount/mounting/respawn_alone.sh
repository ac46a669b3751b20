#!/bin/bash
# The successor of a crashed client needs no node, no file and little memory, and works within the
# limits of ulimit and of a control group.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3 N_SHARDS=1
other=$work/other
log=$work/said
pid_file=$work/cluster/mounts/${mnt//\//%2F}

n_served() { grep -c "serving again" "$log" || true; }
has_served() { [ "$(n_served)" -gt "$1" ]; }

crash() {
    local n
    n=$(n_served)
    kill -9 "$(cat "$pid_file")"
    wait_until 60 has_served "$n" || fail "no successor serves: $(tail -n 3 "$log")"
}

# mount_job OPTIONS: with an identity whose file is then removed
mount_job() {
    cp "$work/job.pem" "$work/copy.pem"
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" \
        -o "nosharecache,identity=$work/copy.pem,log_file=$log,pid_file=$pid_file,$1"
    rm "$work/copy.pem"
}

start_cluster
cluster mount "$other" >/dev/null
gabion client add job "$work/job.pem" --authority "$work/cluster/identities/authority.pem" >/dev/null
mkdir "$other/secret" "$other/home"
gabion policy /secret default,encrypted >/dev/null
gabion trash set /home --keep 1d >/dev/null
head -c 36M /dev/urandom >"$work/film"

echo "a crash during an outage that outlasts timeout=, under ulimit -v and -f"
(ulimit -v $((8 << 20)) -f 2048 && mount_job timeout=2s,retry=60s,writeback_time=1min,syncfs=no)
mkfifo "$work/turn" "$work/ready"
python3 - "$mnt/secret" "$work" <<'PROGRAM' &
import ctypes, errno, mmap, os, sys, time
os.chdir(sys.argv[1])
def pause():
    open(sys.argv[2] + "/ready", "w").close()
    open(sys.argv[2] + "/turn").read()
with open("array", "w+b") as file:
    file.write(b"o" * 40960)
    file.flush()
    os.fsync(file)
    view = mmap.mmap(file.fileno(), 0)
assert view[:] == b"o" * 40960
with open("film", "wb", buffering=0) as film:
    film.write(open(sys.argv[2] + "/film", "rb").read())
    with open("note", "w") as note:
        note.write("closed")
    pause()
    view[:] = b"n" * 40960
    pause()
    view.close()
    pause()
    for n_left in range(120, -1, -1):  # The nodes have only just started.
        try:
            os.fsync(film)
            break
        except OSError as error:
            if n_left == 0 or error.errno not in (errno.ETIMEDOUT, errno.EHOSTUNREACH):
                raise
            time.sleep(0.5)
PROGRAM
program=$!
loads+=("$program")
cat "$work/ready"
for node in $(node_ids); do cluster kill "$node"; done
: >"$work/turn"
cat "$work/ready"
crash
grep "serving again" "$log" | contains "unsaved_files=[1-9]" || fail "nothing was pending"
anonymous=$(awk '/^RssAnon/ {print $2}' "/proc/$(cat "$pid_file")/status")
[ "$anonymous" -lt $((30 << 10)) ] || fail "the successor has copied its data, and has $anonymous KiB"
: >"$work/turn"
[ "$(stat -f -c %b "$mnt")" -gt 0 ] || fail "the mount has no size before it has noticed the outage"
wait_until 60 grep -q "not connected, waiting" "$log" || fail "the outage is not noticed"
[ "$(stat -c %a "$mnt")" = 755 ] || fail "the mount point has no attributes"
[ "$(stat -f -c %b "$mnt")" -gt 0 ] || fail "the mount has no size"
crash
start_cluster
cat "$work/ready"
: >"$work/turn"
wait "$program" || fail "the program has failed"
cmp "$work/film" "$other/secret/film"
[ "$(cat "$other/secret/note")" = closed ] || fail "a closed file is lost"
[ "$(tr -cd n <"$other/secret/array" | wc -c)" = 40960 ] || fail "mapped pages are lost"

echo "one removal stays one across a crash and an upgrade"
cluster umount "$mnt" # timeout= would also limit the start of the new program
(ulimit -v $((8 << 20)) -f 2048 && mount_job writeback_time=1min,syncfs=no)
mkdir -p "$mnt"/home/tree/{1..3}
touch "$mnt"/home/tree/{1..3}/file
python3 - "$mnt/home/tree" "$work" <<'PROGRAM' &
import shutil, sys
for name in "1", "2":
    shutil.rmtree(f"{sys.argv[1]}/{name}")
    open(sys.argv[2] + "/ready", "w").close()
    open(sys.argv[2] + "/turn").read()
shutil.rmtree(sys.argv[1])
PROGRAM
program=$!
loads+=("$program")
cat "$work/ready"
crash
: >"$work/turn"
cat "$work/ready"
"$build/fusefs/gabion-fusefs" --upgrade "$mnt"
: >"$work/turn"
wait "$program"
sync "$mnt/home"
gabion trash restore /home/tree >/dev/null
[ "$(find "$other/home/tree" -type f | wc -l)" = 3 ] || fail "only a part of the tree is back"

echo "a read beyond a cut that waits during a crash gets no zeros"
for size in 100 100 135268 135268 135268 135268; do
    n=$(n_served)
    python3 - "$mnt/cut" "$other/cut" "$(cat "$pid_file")" "$size" <<'PROGRAM' || fail "a read has returned bytes beyond the end"
import os, signal, sys, threading
here, there, pid, size = *sys.argv[1:3], *map(int, sys.argv[3:])
with open(there, "wb") as file:
    file.write(b"x" * 200000)
fd = os.open(here, os.O_RDONLY)
if size > 135168:  # The READ is for the last page alone, and cannot be refused.
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
os.pread(fd, 1, 0)
os.truncate(there, size)
os.kill(pid, signal.SIGSTOP)
threading.Timer(0.1, os.kill, (pid, signal.SIGKILL)).start()
assert os.sendfile(os.pipe()[1], fd, 135168, 500) == max(size - 135168, 0)
PROGRAM
    wait_until 60 has_served "$n" || fail "no successor serves"
done
cluster umount "$mnt"

echo "the caches fit a control group"
new_memory_group 160M
(join_memory_group && mount_job rw)
copies=()
for n in {1..8}; do
    cp "$work/film" "$mnt/$n" &
    copies+=($!)
done
for n in {1..8}; do
    wait "${copies[n - 1]}"
    cmp "$work/film" "$other/$n"
done
[ -z "$memory_group" ] || [ "$(n_memory_kills)" = 0 ] || fail "the client has run out of memory"

echo "no page of a mapping is charged to the client, which would wait for it in reclaim"
[ -z "$memory_group" ] || python3 - "$mnt/log" "$other/log" "$memory_group" <<'PROGRAM' || fail "the client has the last page"
import ctypes, mmap, os, sys
def entry(path, index):
    with open(path, "rb", buffering=0) as table:
        return int.from_bytes(os.pread(table.fileno(), 8, 8 * index), sys.byteorder)
def append(text):
    with open(sys.argv[2], "ab") as there:
        there.write(text * 100)
append(b"a")
with open(sys.argv[1], "r+b", buffering=0) as here:
    assert here.read() == b"a" * 100
    append(b"b")
    view = mmap.mmap(here.fileno(), 0)
view[199:200] = b"c"
address = ctypes.addressof(ctypes.c_char.from_buffer(view))
frame = entry("/proc/self/pagemap", address // mmap.PAGESIZE) % 2**55
assert frame == 0 or entry("/proc/kpagecgroup", frame) != os.stat(sys.argv[3]).st_ino
PROGRAM
cluster umount "$mnt"
