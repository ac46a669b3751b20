#!/bin/bash
# `gabion disk` for nodes that run as services: a second disk becomes a mirror, and a change that is
# killed at any step is completed by running it again. A script plays systemctl.
[ -n "${has_own_mounts:-}" ] || has_own_mounts=yes exec unshare --mount "$0" "$@"
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"

mkdir -p "$work"/{etc/changes,etc/work,bin,disk1,disk2}
if ! mount -t overlay -o "lowerdir=/etc,upperdir=$work/etc/changes,workdir=$work/etc/work" overlay /etc ||
    ! mount -t tmpfs tmpfs /run; then
    echo "SKIP: needs to mount over /etc and /run"
    exit 77
fi
mkdir -p /run/systemd/system
export PATH=$work/bin:$build/storaged:$PATH work

# After the action that the file `fatal` names, it kills its caller.
cat >"$work/bin/systemctl" <<'SCRIPT'
#!/bin/bash
action=$2
for unit in "${@:3}"; do
    file=$work/pid${unit#*@}
    if [[ $action =~ stop|restart ]] && [ -e "$file" ]; then
        kill "$(<"$file")"
        tail -s 0.05 --pid="$(<"$file")" -f /dev/null
        rm "$file"
    fi
    if [[ $action =~ start ]]; then
        : >"$work/log${unit#*@}"
        gabion-storaged --config "/etc/gabion/storaged-${unit#*@}.conf" >>"$work/log${unit#*@}" 2>&1 </dev/null &
        echo $! >"$file"
        until grep -q ' ready ' "$work/log${unit#*@}"; do kill -0 $! && sleep 0.05 || exit 1; done
    fi
done
if [ "$action" = "$(cat "$work/fatal" 2>/dev/null)" ]; then
    rm "$work/fatal"
    kill -9 $PPID
fi
SCRIPT
chmod +x "$work/bin/systemctl"
stop_services() {
    local rc=$?
    cat "$work"/pid? | xargs -r kill -9
    umount -l /etc
    (exit $rc) || cleanup
    cleanup
}
trap stop_services EXIT

gabion() {
    "$build/ctl/gabion" "$@" </dev/null
}

with_mount() {
    "$build/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$mnt" -o identity=/etc/gabion/admin.pem
    "$@"
    umount "$mnt"
}

gabion cluster create /etc/gabion --data "$work/disk1" "127.0.0.1:$((port + 1))" >/dev/null
wait_until 120 status_shows 's["shards"] and all(shard["leader"] for shard in s["shards"])' 2>/dev/null || fail "no cluster"
head -c 3M /dev/urandom >"$work/film"
with_mount dd if="$work/film" of="$mnt/film" bs=1M conv=fsync status=none

old=$work/disk1
for action in stop restart; do
    echo "the command is killed after systemctl $action"
    new=$work/after-$action
    mkdir "$new"
    echo $action >"$work/fatal"
    ! gabion disk replace "$old" "$new" >/dev/null 2>&1 || fail "the command was not killed"
    gabion disk replace "$old" "$new" | contains 'now has all its data' || fail "the copy is not completed"
    [ ! -e "$old/superblock" ] || fail "the node could run on its old disk"
    with_mount cmp "$work/film" "$mnt/film"
    old=$new
done

echo "a disk that is not mounted is refused, and so is a second command"
echo "/dev/new $work/disk2 ext4 defaults" >/etc/fstab
expect_error 'is not mounted' gabion disk add "$work/disk2"
expect_error 'is not mounted' gabion disk replace 1 "$work/disk2"
: >/etc/fstab
expect_error "another 'gabion disk'" flock /etc/gabion "$build/ctl/gabion" disk add "$work/disk2"

echo "a second disk is a mirror, although the command is killed"
echo restart >"$work/fatal"
! gabion disk add "$work/disk2" >"$work/said" 2>&1 || fail "the command was not killed"
grep -q 'and after it 1 disk' "$work/said" || fail "no mirror is promised: $(cat "$work/said")"
gabion disk add "$work/disk2" | contains 'Both disks get a copy' || fail "the mirror is not completed"
expect_error 'node 2 has its data in' gabion disk add "$work/disk2"
gabion repair >/dev/null
await_status 'code == 0 and s["policy"]["m"] == 1'
