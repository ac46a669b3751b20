#!/bin/bash
# The share of docs/clients.md re-exports a mount: smbclient and a second mount see each
# other's changes, locks hold between them, and snapshots are Previous Versions.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 3 1
PATH=$PATH:/usr/sbin
command -v smbd smbclient >/dev/null && [ "$(id -u)" -eq 0 ] || {
    echo "SKIP: needs root, smbd and smbclient"
    exit 77
}
smb=$work/samba
smb_port=$((port + 30))
other=$work/other/office
user=nobody

smb() {
    smbclient //127.0.0.1/office -s "$smb/smb.conf" -p $smb_port -U "$user%secret" -c "$1" >"$work/said" 2>&1 &&
        ! grep -q NT_STATUS "$work/said"
}

must() {
    smb "$1" || fail "smbclient -c '$1': $(cat "$work/said" "$smb"/log*)"
}

up_and_mount
cluster mount "$work/other" >/dev/null
install -d -o $user "$mnt/office"
mkdir "$smb"
{
    printf '[global]\ninterfaces = 127.0.0.1\nbind interfaces only = yes\nsmb ports = %d\n' $smb_port
    printf 'load printers = no\ndisable spoolss = yes\nlog file = %s\n' "$smb/log"
    printf "%s = $smb\n" "private dir" {lock,state,cache,pid}" directory"
    printf 'ncalrpc dir = %s\n' "$smb/rpc"
    sed -n '/^    \[office\]/,/^$/p; /^    vfs objects/,/^$/p' "$top/docs/clients.md" | sed "s,/mnt/gabion,$mnt,"
} >"$smb/smb.conf"
printf 'secret\nsecret\n' | smbpasswd -c "$smb/smb.conf" -s -a $user >/dev/null
# Its children end with it, and it signals its whole process group.
setsid smbd --foreground --no-process-group -s "$smb/smb.conf" </dev/null &
loads+=($!)
wait_until 60 smb ls || fail "smbd does not serve: $(cat "$work/said" "$smb"/log*)"

head -c 5M /dev/urandom >"$work/large"
must "mkdir reports; put $work/large reports/draft; rename reports/draft reports/final; setmode reports/final +h"
cmp "$work/large" "$other/reports/final" || fail "another mount reads other bytes than SMB wrote"
[ "$(stat -c %U "$other/reports/final")" = $user ] || fail "the file does not belong to the SMB user"
getfattr -n user.DOSATTRIB "$other/reports/final" >/dev/null 2>&1 || fail "the DOS attributes are not stored"

echo changed >"$other/reports/final"
must "get REPORTS/FINAL $work/back"
[ "$(cat "$work/back")" = changed ] || fail "SMB reads old data after another mount's change"

# Samba checks for fcntl locks before it reads.
python3 -c 'import fcntl, sys, time
file = open(sys.argv[1], "r+")
fcntl.lockf(file, fcntl.LOCK_EX)
print(flush=True)
time.sleep(600)' "$other/reports/final" >"$work/locked" &
loads+=($!)
wait_until 60 test -s "$work/locked" || fail "another mount gets no lock"
! smb "get reports/final $work/back" && grep -q NT_STATUS_FILE_LOCK_CONFLICT "$work/said" ||
    fail "SMB ignores another mount's lock: $(cat "$work/said")"
kill "${loads[1]}"
unset 'loads[1]'
wait_until 60 smb "get reports/final $work/back" || fail "the lock is not released: $(cat "$work/said")"

# Previous Versions
gabion snapshot create "$mnt/office" >/dev/null
echo latest >"$other/reports/final"
must "allinfo reports/final"
version=$(grep -m1 '^@GMT-' "$work/said") || fail "SMB lists no previous version: $(cat "$work/said")"
must "get $version/reports/final $work/back"
[ "$(cat "$work/back")" = changed ] || fail "the previous version has other bytes"

must "setmode reports/final -h; del reports/final; rmdir reports"
[ -z "$(ls -A "$other")" ] || fail "what SMB has deleted is still there"
kill "${loads[0]}"
wait_until 60 has_ended "${loads[0]}" || fail "smbd does not end"
loads=()
