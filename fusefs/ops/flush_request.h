/* The flush request that umount.fuse.gabion sends to a mount before unmounting.
 *
 * getxattr(2) of FLUSH_REQUEST_XATTR on the root of the mount flushes
 * everything that applications have written. On success the value has the
 * format FLUSH_REPLY_FORMAT: the id of the process that serves the mount, and
 * the inode number of the PID namespace in which that id is valid. On failure
 * the value is a human-readable description of what could not be saved, and
 * why. */
#pragma once

/* With the "system." prefix the kernel does not request the root's attributes
 * first. That request would block an idle mount while the cluster is
 * unreachable. */
#define FLUSH_REQUEST_XATTR "system.gabion.saved"

/* For printf(3) and scanf(3). */
#define FLUSH_REPLY_FORMAT "saved by %d of %llu"
