/* Marks a mount as a network mount, for systemd.
 *
 * systemd knows NFS by its type, but Gabion only by the option _netdev. Without
 * that it would stop the network and this machine's nodes while services still
 * write to the mount. It reads the option from libmount's table of the options
 * that the kernel does not keep. */
#pragma once

#include "common/err.h"

/* Add the option to the new mount on this canonical path.
 * Errors: -ENOENT; those of libmount */
MUST_CHECK int netdev_mark(const char *mountpoint);
