#!/bin/bash
# Run a command in a mount namespace of its own.
#
#   private_mounts.sh COMMAND...
#
# Any process that creates a mount namespace copies all mounts that it can see, and the copies keep
# their filesystems alive. A disk of the fault tests would then still be shut down after a remount,
# and a FUSE client would not exit after an unmount.
set -eu

if [ "${1:-}" != --inside ]; then
    exec unshare --mount --propagation private "$0" --inside "$@"
fi
shift
# For the same reason, release this namespace's copies of the mounts of other tests.
findmnt -rno TARGET,FSTYPE,SOURCE |
    awk '$1 ~ /gabion/ && ($2 ~ /^fuse/ || $3 ~ /^\/dev\/loop/) { print $1 }' |
    xargs -r umount --internal-only --no-canonicalize --lazy 2>/dev/null || true
exec "$@"
