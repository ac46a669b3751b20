/* What umount.fuse.gabion asks of a mount before it unmounts it.
 *
 * getxattr(2) of this name, on the root of the mount, has everything saved that
 * programs have written. The value is then SAVED_ANSWER: the process that
 * serves the mount, and the inode of the PID namespace where it has this id. Or
 * else it tells a person what could not be saved, and why. */
#pragma once

/* With "system." the kernel does not ask for the root's attributes first, for
 * which an idle mount would have to wait when the cluster is gone. */
#define SAVED_XATTR "system.gabion.saved"

/* For printf(3) and scanf(3). */
#define SAVED_ANSWER "saved by %d of %llu"
