#!/bin/bash
# Rollbacks on full disks: of a removed volume, and of more small files than the reserve holds at once,
# with a node down. A conversion is refused before it changes anything.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
N_NODES=3
N_SHARDS=1
[ "$(id -u)" -eq 0 ] || exit 77 # needs small filesystems

cluster init --set-node reserve=16M
for id in $(node_ids); do
    mkdir "$work/disk$id"
    mount -t tmpfs -o size=100m,mode=755 gabion-test "$work/disk$id"
    mkdir "$work/disk$id/data"
    sed -i "s,^data = .*,data = $work/disk$id/data," "$work/cluster/node$id/storaged.conf"
done
up_and_mount

gabion volume create /volume
gabion volume create /volume/inner
mkdir "$mnt/small"
head -c 2M /dev/urandom | tee "$mnt/volume/file" >"$mnt/volume/inner/file"
head -c 3000k /dev/urandom | split -a3 -b3k - "$mnt/small/"
gabion snapshot create / good
rm -r "$mnt/volume"
head -c 3000k /dev/urandom | split -a3 -b3k - "$mnt/small/"
sync -f "$mnt"
# A follower that still has to apply these writes would use up the space that the ballast leaves.
is_checkpointed() { [ -z "$(find "$work"/disk? -name shard-0.db-wal -size +256k)" ]; }
wait_until 60 is_checkpointed || fail "the replicas do not come to rest"
# The disks stay of one size: their free space differs only until the next checkpoints.
free=$(df --output=avail -B1 "$work"/disk? | tail -n +2 | sort -n | sed -n 1p)
for id in $(node_ids); do
    fallocate -l $((free - (7 << 20))) "$work/disk$id/ballast"
done

refusal=$(gabion volume convert /small --yes 2>&1) && fail "a conversion succeeds without space"
[[ $refusal == *"its copy needs"*"are free" ]] || fail "the conversion has begun: $refusal"

cluster kill 3
gabion snapshot rollback /small@good
! grep "disk is full" "$work"/cluster/node*/log || fail "the rollback has filled a disk"
[[ $(gabion snapshot rollback /volume@good) == *cloned ]] || fail "the volume needs a copy"
before=$(stat -c '%i %z' "$mnt/volume/file")
again=$(gabion snapshot rollback /volume@good --json)
[ "$(stat -c '%i %z' "$mnt/volume/file")" = "$before" ] || fail "a repeated rollback writes a file: $again"
diff -r "$mnt" "$mnt/.snapshots/good"
[ "$(gabion volume list)" = $'/volume\n/volume/inner' ] || fail "volumes: $(gabion volume list)"
rm "$work"/disk?/ballast
cluster start 3
wait_healthy "after the rollbacks"

# A file that was deleted returns with another inode number, so only its directory still differs.
rm "$mnt/small/aaa"
gabion snapshot rollback /small@good
again=$(gabion snapshot rollback /small@good)
[[ $again == *" 0 removed, 0 added, 0 renamed, 1 modified, 0 B cloned"* ]] || fail "a repeated rollback reports changes: $again"
check_metadata
