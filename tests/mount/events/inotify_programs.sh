#!/bin/bash
# Syncthing, lsyncd and a systemd path unit notice the changes of another mount. The directories are spread
# over the shards, and the listening client is in a pid namespace that does not have the programs.
[ -n "${GABION_OWN_MOUNTS:-}" ] || GABION_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
# This namespace must not keep the mounts of other tests alive.
findmnt -rno TARGET -t fuse.gabion,fuseblk.gabion | xargs -r umount --lazy --internal-only --no-canonicalize
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread
listener=$work/shared/listener

# For a program without a network. All its processes end when `unshare` is killed.
isolated=(unshare --net --pid --fork --kill-child --mount-proc)

syncthing_get() {
    curl -fs --noproxy '*' --unix-socket "$work/syncthing/socket" -H 'X-API-Key: key' "http://localhost/rest/$1"
}

# is_indexed FILE PATTERN
is_indexed() {
    syncthing_get "db/file?folder=test&file=$1" | contains "$2"
}

await_index() {
    wait_until 120 is_indexed "$@" || fail "Syncthing does not have $*: $(tail "$work/syncthing/log")"
}

# is_watched PATH
is_watched() {
    grep -qs "^inotify .* ino:$(printf '%x sdev:%x' "$(stat -c %i "$1")" "$(stat -c %Ld "$1")") " /proc/[0-9]*/fdinfo/*
}

# It scans only at its start, and when it gets events.
check_syncthing() {
    mkdir "$work/syncthing"
    cat >"$work/syncthing/config.xml" <<END
<configuration version="36">
  <folder id="test" path="$listener/folder" rescanIntervalS="0" fsWatcherEnabled="true" fsWatcherDelayS="1"/>
  <gui enabled="true"><address>$work/syncthing/socket</address><apikey>key</apikey></gui>
  <options>
    <listenAddress></listenAddress><globalAnnounceEnabled>false</globalAnnounceEnabled>
    <localAnnounceEnabled>false</localAnnounceEnabled><relaysEnabled>false</relaysEnabled>
    <natEnabled>false</natEnabled><urAccepted>-1</urAccepted><autoUpgradeIntervalH>0</autoUpgradeIntervalH>
    <crashReportingEnabled>false</crashReportingEnabled><setLowPriority>false</setLowPriority>
  </options>
</configuration>
END
    HOME=$work "${isolated[@]}" syncthing serve --home "$work/syncthing" --no-browser --no-upgrade \
        >"$work/syncthing/log" 2>&1 &
    loads+=($!)
    await_index old '"size": 4'
    wait_until 60 is_watched "$listener/folder" || fail "Syncthing does not watch"
    mkdir -p "$mnt/folder/a/b"
    echo hello >"$mnt/folder/a/b/new"
    await_index a/b/new '"size": 6'
    echo again >>"$mnt/folder/a/b/new"
    mv "$mnt/folder/old" "$mnt/folder/a/moved"
    await_index a/b/new '"size": 12'
    await_index a/moved '"size": 4'
    await_index old '"deleted": true'
}

# Both mounts make random changes, as in events.py.
write_on_both() {
    PYTHONPATH=$here:$helpers python3 - "$mnt" "$listener" "$(sized 300 10000)" <<'PYTHON'
import sys
from pathlib import Path
from event_changes import Changes
Changes("folder/a", [Path(path) for path in sys.argv[1:3]]).run(int(sys.argv[3]))
PYTHON
}

# Syncthing's index has exactly the files and directories that exist, with their sizes.
has_true_index() {
    syncthing_get "db/browse?folder=test" | python3 -c '
import json, sys
def walk(entries, prefix):
    for entry in entries:
        is_directory = entry["type"].endswith("DIRECTORY")
        print(prefix + entry["name"], "" if is_directory else entry["size"])
        walk(entry.get("children", []), prefix + entry["name"] + "/")
walk(json.load(sys.stdin), "")' | sort >"$work/index"
    find "$mnt/folder" -mindepth 1 -name .stfolder -prune -o -type d -printf '%P \n' -o -printf '%P %s\n' |
        sort | diff - "$work/index" >"$work/differences"
}

has_true_copy() {
    diff -r "$mnt/folder" "$work/lsyncd" >"$work/differences"
}

check_copies() {
    mkdir "$work/lsyncd"
    cat >"$work/lsyncd.conf" <<END
settings { nodaemon = true, insist = true }
sync { default.rsync, source = "$listener/folder", target = "$work/lsyncd", delay = 1, rsync = { checksum = true } }
END
    "${isolated[@]}" lsyncd "$work/lsyncd.conf" >"$work/lsyncd.log" 2>&1 &
    loads+=($!)
    wait_until 60 grep -q "Startup.*finished" "$work/lsyncd.log" || fail "lsyncd: $(cat "$work/lsyncd.log")"
    write_on_both
    wait_until 120 has_true_copy || fail "lsyncd's copy differs: $(head "$work/differences")"
    wait_until 120 has_true_index || fail "Syncthing's index differs: $(head "$work/differences")"
}

# A user's instance, with no other units, and with a control group and a /run of its own.
start_systemd() {
    mkdir "$work/units" "$group"
    printf '[Unit]\nWants=copy.path\n' >"$work/units/default.target"
    printf '[Unit]\nDefaultDependencies=no\n[Path]\nPathChanged=%s\n' "$listener/etc/config" >"$work/units/copy.path"
    printf '[Unit]\nDefaultDependencies=no\nStartLimitIntervalSec=0\n[Service]\nType=oneshot\nExecStart=/bin/cp %s %s\n' \
        "$listener/etc/config" "$work/copy" >"$work/units/copy.service"
    (
        echo $BASHPID >"$group/cgroup.procs"
        exec env -i PATH="$PATH" HOME="$work" XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH="$work/units" \
            SYSTEMD_GENERATOR_PATH=/run/none SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/none "${isolated[@]}" --cgroup bash -ec '
            mount -t tmpfs tmpfs /run
            mkdir -p /run/systemd/system
            mount -t tmpfs tmpfs /sys/fs
            mkdir /sys/fs/cgroup
            mount -t cgroup2 cgroup2 /sys/fs/cgroup
            /lib/systemd/systemd --user --log-target=null &
            wait'
    ) >"$work/systemd.log" 2>&1 &
    systemd=$!
    loads+=("$systemd")
}

# The unit does not watch while its service runs.
is_waiting() {
    if [ -e "$listener/etc/config" ]; then is_watched "$listener/etc/config"; else is_watched "$listener/etc"; fi
}

# triggers TEXT COMMAND...
triggers() {
    wait_until 60 is_waiting && "${@:2}" <<<"$1" >/dev/null && wait_until 60 grep -qsx "$1" "$work/copy"
}

replace_config() {
    cat >"$mnt/etc/new"
    mv "$mnt/etc/new" "$mnt/etc/config"
}

check_systemd() {
    local group systemd rc=0
    group=$(findmnt -nro TARGET -t cgroup2 | head -n 1)/gabion-test-$$
    start_systemd
    triggers created replace_config && triggers appended tee -a "$mnt/etc/config" &&
        triggers replaced replace_config || rc=$?
    kill -9 "$systemd" || true
    unset 'loads[-1]'
    wait_until 30 find "$group" -depth -type d -delete 2>/dev/null
    [ $rc -eq 0 ] || fail "the path unit has missed a change; its copy has '$(cat "$work/copy")' $(tail -n 30 "$work/systemd.log")"
}

up_and_mount
mkdir "$mnt/folder" "$mnt/etc" "$work/shared"
echo old >"$mnt/folder/old"
sync "$mnt/folder/old"
mount --make-shared -t tmpfs tmpfs "$work/shared"
mkdir "$listener"
unshare --pid --fork --kill-child --mount-proc --propagation unchanged \
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$listener" -f \
    -o "$own_client,inotify,log_file=$work/cluster/mount.log" &
loads+=($!)
wait_until 60 test -e "$listener/folder" || fail "the listener is not mounted"
check_systemd
check_syncthing
check_copies
