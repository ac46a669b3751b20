/* Keeps data off the system disk while the disk that is meant for it is not
 * mounted. */
#pragma once

#include "common/err.h"

/* Check that every mount point of /etc/fstab at or above `path` is mounted. The
 * path need not exist. Errors: -ENODEV, described in `msg` */
MUST_CHECK int fstab_check_mounted(const char *path, struct errmsg *msg);
