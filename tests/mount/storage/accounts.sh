#!/bin/bash
# gabion df says where the space is, and its lines add up to what the data directories hold.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_SHARDS=2

# put NAME MIB [OPTION OF DD...]
put() {
    dd if=/dev/urandom of="$mnt/$1" bs=1M count="$2" conv=fsync,notrunc status=none "${@:3}"
}

# has_accounts NAME=MIB...: and all lines are within 2 % of the directories
has_accounts() {
    local held
    held=$(du -scB1 "$work"/cluster/node*/data | tail -1 | cut -f1)
    gabion df --json | python3 -c 'import json, sys
sizes = json.load(sys.stdin)["accounts"]
held = int(sys.argv[1])
lines = sum(size for name, size in sizes.items() if name not in ("total", "preallocated", "is_estimate"))
wanted = [argument.split("=") for argument in sys.argv[2:]]
sys.exit(lines != sizes["total"] or abs(lines - held) > held / 50 or
         any(abs(sizes[name] / 2**20 - float(size)) > 0.1 for name, size in wanted))' "$held" "$@"
}

await_accounts() {
    wait_until 120 has_accounts "$@" ||
        fail "not $*: $(gabion df; du -scm "$work"/cluster/node*/data)"
}

mounts_need dir_placement=spread
up_and_mount
wait_healthy "at the start"
mkdir "$mnt"/{a,b,c,d}

echo "clones count once, and overwritten bytes are dead"
put a/file 16
for dir in a b c d; do
    cp "$mnt/a/file" "$mnt/$dir/clone"
done
put a/other 16
put a/other 1 seek=3
fallocate -l 8M "$mnt/a/preallocated"
await_accounts data=32 parity=16 dead=1.5 preallocated=12 snapshots=0
gabion policy "$mnt/a/preallocated" copies:3
await_accounts preallocated=24

echo "snapshots keep only what no clone has"
gabion snapshot create / first >/dev/null
rm "$mnt"/a/{file,clone,preallocated}
put a/other 2
await_accounts data=32 snapshots=3 preallocated=0
rm "$mnt"/{b,c,d}/clone
await_accounts data=16 parity=8 snapshots=27

echo "the trash, also together with a snapshot"
gabion trash set / --keep 1d >/dev/null
rm "$mnt/a/other"
await_accounts data=0 snapshots=27 trash=3 snapshots_and_trash=21
gabion df | contains -E '27.* only in snapshots .*gabion snapshot delete' || fail "$(gabion df)"
gabion snapshot delete /@first >/dev/null
await_accounts snapshots=0 trash=24 snapshots_and_trash=0

echo "the trash keeps reservations, and small files on each of five replicas"
gabion trash empty / >/dev/null
fallocate -l 8M "$mnt/preallocated"
for i in {1..32}; do
    dd if=/dev/urandom of="$mnt/d/$i" bs=16K count=1 conv=fsync status=none
done
gabion snapshot create / second >/dev/null
rm "$mnt"/preallocated "$mnt"/d/{1..16}
await_accounts preallocated=12 snapshots_and_trash=1.25
gabion snapshot delete /@second >/dev/null
rm "$mnt"/d/*
await_accounts trash=2.5 snapshots_and_trash=0

echo "what a backup holds too is not freed by emptying the trash"
gabion trash empty / >/dev/null
put held 4
gabion backup "$work/first" >/dev/null
put newer 2
rm "$mnt"/{held,newer}
await_accounts trash=3 snapshots_and_trash=6 backup=0 preallocated=0
gabion backup --release >/dev/null
await_accounts trash=9 snapshots_and_trash=0

echo "a backup's hold, and a removed file that is open"
gabion trash empty / >/dev/null
gabion trash set / --off >/dev/null
await_accounts data=0 trash=0 removed=0 dead=0 # or the backup would hold that too
put held 4
put open 2
gabion backup "$work/backup" >/dev/null
exec 3<"$mnt/open"
rm "$mnt"/{held,open}
await_accounts data=0 backup=6 removed=3
exec 3<&-
gabion backup --release >/dev/null
await_accounts backup=0 removed=0

echo "an outage"
cluster kill 5
cluster kill 6
gabion df --json | jq -e .accounts.is_estimate >/dev/null || fail "no accounts during an election"
put narrow 8
await_accounts data=8 parity=4 narrow=4
gabion df | contains "(estimated)" || fail "$(gabion df)"
start_nodes 5 6
await_accounts data=8 parity=4 narrow=0
