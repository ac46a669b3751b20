#!/bin/bash
# Rollbacks on full disks: of a removed volume, and of more small files than the reserve holds at once.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/lib.sh" "$@"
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

gabion snapshot rollback /small@good
! grep "disk is full" "$work"/cluster/node*/log || fail "the rollback has filled a disk"
[[ $(gabion snapshot rollback /volume@good) == *cloned ]] || fail "the volume needs a copy"
diff -r "$mnt" "$mnt/.snapshots/good"
[ "$(gabion volume list)" = $'/volume\n/volume/inner' ] || fail "volumes: $(gabion volume list)"
rm "$work"/disk?/ballast
check_metadata
